#pragma once

#include "base/status.h"

namespace rutile::cmd {

// A port of the loopback interface that nobody listens on at the moment: `wanted`, or any.
Result<int> FreePort(int wanted = 0);

}  // namespace rutile::cmd
