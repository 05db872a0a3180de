#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/time.h"
#include "store/read/read_delegate.h"
#include "store/region/region.h"
#include "store/traffic.h"

namespace rutile::schedule {

// A replica whose reads or writes exceeded PD's thresholds during one interval.
struct HotPeer {
  std::uint64_t time_ms = 0;  // The end of the interval, in ms since the Unix epoch.
  std::shared_ptr<const store::Region> region = {};
  PeerId peer = {};
  bool is_leader = false;
  bool is_write = false;
  std::uint32_t degree = 0;  // The number of consecutive intervals in which it has been hot.
  store::Flow per_second = {};
};

// Keeps the recent traffic of this node's replicas, for PD's statistics of regions and hot spots.
//
// The owner adds one interval at a time. The class keeps the intervals of the last minute, and the
// peers that were hot in the last one. A peer enters the bounded history when it becomes hot, and
// again for each minute that it stays so.
//
// Thread-safe, but only one thread may call AddInterval().
class TrafficHistory {
 public:
  using TrafficByRegion = std::map<RegionId, store::Traffic>;
  using FindReplica = std::function<std::optional<store::LeaseState>(RegionId)>;

  static constexpr std::uint64_t kWindowSeconds = 60;
  // Only this many of the hottest readers, and as many writers, count as hot in one interval.
  static constexpr std::size_t kMaxHotPeers = 100;
  static constexpr std::size_t kMaxHistory = 10'000;

  // REQUIRES: `interval` is a whole number of seconds that divides the window.
  explicit TrafficHistory(Duration interval)
      : interval_seconds_(static_cast<std::uint64_t>(interval / Seconds(1))) {}

  void AddInterval(TrafficByRegion traffic, std::uint64_t end_ms, const FindReplica& find_replica);

  store::Traffic LastMinute(RegionId region) const;
  // Returns the peers that were hot in the last interval.
  std::vector<HotPeer> HotPeers() const;
  // Returns the history from `start_ms` through `end_ms`, oldest first.
  std::vector<HotPeer> HotPeersBetween(std::uint64_t start_ms, std::uint64_t end_ms) const;

 private:
  // Returns the hottest readers or writers, without their time and degree.
  std::vector<HotPeer> FindHot(const TrafficByRegion& traffic, bool is_write,
                               const FindReplica& find_replica) const;

  const std::uint64_t interval_seconds_;
  mutable Mutex mutex_;
  std::deque<TrafficByRegion> intervals_ GUARDED_BY(mutex_);  // The oldest is first.
  std::vector<HotPeer> hot_ GUARDED_BY(mutex_);
  std::deque<HotPeer> history_ GUARDED_BY(mutex_);
};

}  // namespace rutile::schedule
