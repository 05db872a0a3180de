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
Result<std::unique_ptr<Server>> StartH2Server(const ServerOptions& options, Methods methods,
                                              const std::vector<posix::EventLoop*>& loops);

}  // namespace rutile::rpc
