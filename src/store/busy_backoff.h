#pragma once

#include "base/time.h"

namespace rutile::store {

// The backoff that a ServerIsBusy error suggests to clients. A store that is short of disk, engine
// or memory capacity has at least 100 ms of work queued, so an earlier retry would not help.
inline constexpr Duration kBusyBackoff = Milliseconds(100);

}  // namespace rutile::store
