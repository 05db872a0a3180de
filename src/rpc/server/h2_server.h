#pragma once

#include <memory>
#include <vector>

#include "base/status.h"
#include "env/posix/event_loop.h"
#include "rpc/dispatch/methods.h"
#include "rpc/server/server.h"

namespace rutile::rpc {

// Starts a gRPC server for `methods` over HTTP/2, with TLS if `options` configure it. Connections
// are assigned round-robin to `loops`, which must outlive the server, and handlers run on their
// connection's loop. Returns kAlreadyExists if the port is in use and kInvalidArgument if the
// address is invalid; the message names the address.
//
// If there are a `heartbeat_loop` and ServerOptions::http, the connections that carry the
// heartbeats of peers move to that loop, so that a slow handler cannot cause an election.
Result<std::unique_ptr<Server>> StartH2Server(const ServerOptions& options, Methods methods,
                                              const std::vector<posix::EventLoop*>& loops,
                                              posix::EventLoop* heartbeat_loop = nullptr);

}  // namespace rutile::rpc
