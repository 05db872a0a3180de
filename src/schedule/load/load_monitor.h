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
#include "schedule/region/region_splitter.h"
#include "store/store.h"

namespace rutile::schedule {

// Measures the load of this node and tells all of it, and remembers that of the cluster for an
// hour. Start() and History() from any thread; all else runs on the executor.
class LoadWatch {
 public:
  struct Parts {
    store::Store& store;
    placement::Placement& placement;
    const Histogram& write_time;
    const Histogram& read_time;
    std::function<std::uint64_t()> requests_so_far;
    Executor& executor;
    RegionSplitter& splitter;
  };
  // All outlive it and what it has begun.
  explicit LoadWatch(Parts parts);

  static constexpr Duration kEvery = Seconds(10);

  void Start();
  // Of all nodes together, the oldest first: the sum of requests, and the slowest node's times.
  std::vector<placement::NodeLoad> History() const;
  // The busiest regions of this node in the last ten seconds. Any thread.
  std::vector<HotRange> Hot() const;

 private:
  void Look();
  // What is led here, as work that could be spread.
  void TellRegions(const std::vector<HotRange>& hot);

  const Parts parts_;
  // Requests of the busy regions, over some minutes: a burst is no reason to move anything.
  std::map<RegionId, std::uint32_t> a_second_;
  std::uint64_t requests_ = 0;
  Histogram::Snapshot writes_;
  Histogram::Snapshot reads_;
  HotRanges hot_ranges_;
  mutable Mutex mutex_;
  std::vector<HotRange> hot_ GUARDED_BY(mutex_);
  std::deque<placement::NodeLoad> history_ GUARDED_BY(mutex_);
};

// Below which 99 of 100 values lie that were observed between the two, rounded up to a bucket; zero
// if there were none.
std::uint64_t P99Between(const Histogram::Snapshot& before, const Histogram::Snapshot& after,
                         const Buckets& buckets);

}  // namespace rutile::schedule
