#pragma once

#include "rpc/services/methods.h"
#include "rpc/services/unsupported_calls.h"

namespace rutile::rpc {

// Registers the unsupported calls whose callers retry every gRPC error forever, UNIMPLEMENTED
// included. Each is answered with the in-band error on which its caller gives up, and is recorded
// in `unsupported`, which outlives the server.
//
// All other unsupported calls get UNIMPLEMENTED from the server. Their callers stop on it, or need
// it to fall back to an older call.
void RegisterRejectedCalls(UnsupportedCalls& unsupported, Methods* methods);

}  // namespace rutile::rpc
