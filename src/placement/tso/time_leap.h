#pragma once

#include <cstdint>
#include <optional>

#include "placement/command.h"
#include "placement/state.h"

// The cluster time leaps ahead when the clocks jump, and when the cluster starts after a long stop.
// It cannot tell which has happened, so operators get some time to correct wrong clocks before
// anything is destroyed because of them. `now_ms` is the cluster time.
namespace rutile::placement {

// Returns the command that records a leap since the time was last replicated, if there was one.
std::optional<PutValue> RecordOfLeap(const State& state, std::uint64_t now_ms);

// Returns whether the last leap is more recent than its own size, and than an hour.
bool HasTimeLeaptRecently(const State& state, std::uint64_t now_ms);

}  // namespace rutile::placement
