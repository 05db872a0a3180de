#pragma once

#include <functional>

namespace rutile::cmd {

// Catches SIGINT and SIGTERM, and returns a function that tells whether one has arrived. A repeated
// signal kills the process.
std::function<bool()> CatchStopSignals();

}  // namespace rutile::cmd
