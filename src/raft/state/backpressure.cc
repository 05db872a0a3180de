#include "raft/state/backpressure.h"

#include <algorithm>

#include "base/diagnostics/probe.h"

namespace rutile::raft {

std::uint64_t Backpressure::FreeCapacity(std::size_t limit) const {
  const std::size_t held = bytes();
  if (held <= limit / 2) return kUnlimitedCapacity;
  RUTILE_SOMETIMES(held >= limit, "raft: a follower's backlog is full");
  return limit - std::min(limit, held);
}

void Backpressure::OnSubmitted(const LogTail::Write& write) {
  writing_.Add(write.mark.write.value(), write.slice.size_bytes());
}

void Backpressure::OnDispatched(const LogSlice& slice) {
  applying_.Add(slice.last().index.value(), slice.size_bytes());
}

}  // namespace rutile::raft
