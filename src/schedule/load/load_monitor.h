#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <vector>

#include "base/diagnostics/metrics.h"
#include "base/mutex.h"
#include "base/time.h"
#include "env/env.h"
#include "placement/placement.h"
#include "schedule/load/hot_ranges.h"
#include "schedule/load/traffic_history.h"
#include "schedule/region/region_splitter.h"
#include "store/region_access.h"

namespace rutile::store {
class Store;
}

namespace rutile::schedule {

// Measures this node's load every kInterval and reports it in heartbeats. It also triggers
// load-based splits, and keeps the history of the cluster's load for an hour.
//
// The public methods are thread-safe. Everything else runs on the executor.
class LoadMonitor {
 public:
  struct Deps {
    store::Store& store;
    placement::Placement& placement;
    const Histogram& write_time;
    const Histogram& read_time;
    std::function<std::uint64_t()> requests_so_far;
    Executor& executor;
    RegionSplitter& splitter;
  };
  // The references in `deps` must outlive the object and the tasks that it posts.
  explicit LoadMonitor(Deps deps);

  static constexpr Duration kInterval = Seconds(10);

  void Start();
  // Returns the cluster's load in each interval, oldest first. Request rates are summed over the
  // nodes, and latencies are those of the slowest node.
  std::vector<placement::NodeLoad> History() const;
  // Returns this node's hottest regions in the last interval.
  std::vector<HotRange> HotRegions() const;
  const TrafficHistory& traffic() const { return traffic_; }

 private:
  void OnTimer();
  // Reports the load of the regions that are led here, which the planner uses to balance leaders.
  void ReportRegionLoads(const std::vector<HotRange>& hot);

  const Deps deps_;
  // The request rate of each busy region, smoothed over minutes so that a burst moves no leader.
  std::map<RegionId, std::uint32_t> smoothed_qps_;
  // The request counter and the latency histograms at the end of the last interval.
  std::uint64_t requests_ = 0;
  Distribution writes_;
  Distribution reads_;
  HotRanges hot_ranges_;
  TrafficHistory traffic_{kInterval};
  mutable Mutex mutex_;
  std::vector<HotRange> hot_ GUARDED_BY(mutex_);
  std::deque<placement::NodeLoad> history_ GUARDED_BY(mutex_);
};

// Returns the p99 of the values that were observed between two snapshots, rounded up to a bucket's
// bound. Returns zero if there were none.
std::uint64_t P99Between(const Distribution& before, const Distribution& after);

}  // namespace rutile::schedule
