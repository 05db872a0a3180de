#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>

#include "base/ids.h"
#include "base/time.h"

namespace rutile::placement {

// Compares the nodes' wall clocks, based on the times in their store heartbeats.
//
// Each sample is an offset from this node's monotonic clock. Network delay makes a sender seem
// behind, so the highest of a node's last few offsets is used.
//
// Not thread-safe.
class WallClocks {
 public:
  // Two clocks agree if they differ by at most this much.
  static constexpr std::int64_t kMaxSkewMs = 1000;

  // Records the wall clock of `store` from a heartbeat that has just arrived.
  void Record(StoreId store, std::uint64_t wall_ms, Instant now);
  // Returns the median of the wall clocks at `now`, or nullopt if there are no recent samples.
  std::optional<std::uint64_t> MedianTime(Instant now) const;
  // If more than half of the other clocks disagree with that of `store`, returns how far it is
  // ahead of their median (negative if it is behind).
  std::optional<std::int64_t> SkewMs(StoreId store, Instant now) const;

 private:
  struct Sample {
    Instant at = {};
    std::int64_t offset_ms = 0;  // The wall clock minus `at`.
  };

  // Returns the offset of each store that has a recent sample.
  std::map<StoreId, std::int64_t> Offsets(Instant now) const;

  std::map<StoreId, std::deque<Sample>> samples_;
};

}  // namespace rutile::placement
