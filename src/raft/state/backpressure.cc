#include "raft/state/backpressure.h"

#include <algorithm>

#include "base/diagnostics/probe.h"

namespace rutile::raft {
namespace {

std::size_t BytesOf(const LogSlice& slice) {
  std::size_t bytes = 0;
  for (const Entry& entry : slice.entries) bytes += entry.size_bytes();
  return bytes;
}

}  // namespace

std::uint64_t Backpressure::FreeCapacity(std::size_t limit) const {
  const std::size_t held = bytes();
  if (held <= limit / 2) return kUnlimitedCapacity;
  RUTILE_SOMETIMES(held >= limit, "raft: a follower's backlog is full");
  return limit - std::min(limit, held);
}

void Backpressure::OnSubmitted(const LogTail::Write& write) {
  writing_.Add(write.mark.write.value(), BytesOf(write.slice));
}

void Backpressure::OnDispatched(const LogSlice& slice) {
  applying_.Add(slice.last().index.value(), BytesOf(slice));
}

}  // namespace rutile::raft
