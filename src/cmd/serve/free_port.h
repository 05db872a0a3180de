#pragma once

#include "base/status.h"

namespace rutile::cmd {

// Returns a loopback port that is currently free: `wanted`, or any port if `wanted` is 0. Returns
// kUnavailable if the port cannot be bound.
Result<int> FreePort(int wanted = 0);

}  // namespace rutile::cmd
