#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <vector>

#include "base/ids.h"
#include "base/time.h"

namespace rutile::placement {

// The times that a majority of all nodes confirms: more than half of their clocks show at least
// `earliest_ms`, and more than half at most `latest_ms`. So the true time is in the range unless
// half of the clocks are wrong. If an odd number of nodes have all reported, both are the median.
struct MajorityTime {
  // Returns whether the range is narrow enough to stand for one time.
  bool IsPrecise() const { return latest_ms - earliest_ms <= 2000; }
  // Returns the time in the range that is closest to `ms`.
  std::uint64_t Closest(std::uint64_t ms) const { return std::clamp(ms, earliest_ms, latest_ms); }
  // Returns how far `ms` is ahead of the range (negative if it is behind).
  std::int64_t Excess(std::uint64_t ms) const {
    return static_cast<std::int64_t>(ms - Closest(ms));
  }

  std::uint64_t earliest_ms = 0;
  std::uint64_t latest_ms = 0;
};

// The wall clocks of the cluster at one instant.
struct ClockReadings {
  // Returns nullopt unless more than half of the nodes have reported.
  std::optional<MajorityTime> Majority() const;

  std::vector<std::uint64_t> wall_ms = {};  // Those of the nodes that reported recently, sorted.
  std::size_t nodes = 0;                    // The number of all nodes.
};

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
  ClockReadings Read(const std::vector<StoreId>& nodes, Instant now) const;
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
