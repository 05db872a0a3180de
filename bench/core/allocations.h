#pragma once

#include <cstddef>
#include <cstdint>

namespace rutile::bench {

// Heap usage of this process so far. Linking allocations.cc replaces the global operator new and
// operator delete with versions that count. Not thread-safe.
struct Allocations {
  std::uint64_t count = 0;
  // Bytes allocated and not yet freed, including malloc's rounding. It is only updated while
  // CountBytes() is on.
  std::size_t live_bytes = 0;
};
Allocations CountAllocations();
// Turns the tracking of `live_bytes` on or off. It is off by default, because asking malloc for
// each size would slow down the code being measured.
void CountBytes(bool on);

}  // namespace rutile::bench
