#pragma once

#include <memory>

#include "base/status.h"
#include "rpc/dispatch/methods.h"
#include "rpc/server/server.h"

namespace rutile::rpc {

// Serves `methods` with the gRPC library, for interoperability tests. Returns kAlreadyExists if the
// port is in use and kInvalidArgument if the address is invalid; the message names the address.
Result<std::unique_ptr<Server>> StartGrpcServer(const ServerOptions& options, Methods methods);

}  // namespace rutile::rpc
