#pragma once

#include <functional>

#include "rpc/dispatch/methods.h"

namespace rutile::rpc {

// Adds gRPC's health check. It reports SERVING for the whole server and for each service in
// `methods` while `serving` returns true, and NOT_SERVING otherwise. Call it after the other
// services have been added. `serving` may run on any thread and must not block.
void RegisterHealth(Methods& methods, std::function<bool()> serving);

}  // namespace rutile::rpc
