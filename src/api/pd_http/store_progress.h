#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/time.h"
#include "env/env.h"
#include "node/node.h"

namespace rutile::rpc {

// Tracks how far the stores are that are being emptied for a decommission, or filled after joining.
//
// It compares each store's size with earlier samples, which are kept only in memory. So a restarted
// node measures a decommission from the size that it first sees, as a new PD leader does.
//
// Thread-safe.
class StoreProgress {
 public:
  struct Entry {
    StoreId store = {};
    bool is_removing = false;  // Otherwise the store is being filled.
    double fraction = 0;       // The part of the work that is done, from 0 to 1.
    double mib_per_second = 0;
    double seconds_left = 0;  // As in PD, it is the largest double while nothing moves.
  };

  // Takes a sample, and returns the progress of each store that is being emptied or filled.
  std::vector<Entry> Update(const schedule::ClusterInfo& cluster, Instant now);

 private:
  struct Sample {
    Instant at = {};
    double mib = 0;
  };
  struct History {
    bool is_removing = false;
    double peak_mib = 0;
    std::deque<Sample> samples = {};  // They cover the last ten minutes, and the oldest is first.
  };

  Mutex mutex_;
  std::map<StoreId, History> histories_ GUARDED_BY(mutex_);
};

// Updates `progress` periodically on `executor`, which must stop before `node` is destroyed.
void FollowStoreProgress(node::Node& node, std::shared_ptr<StoreProgress> progress,
                         Executor& executor);

}  // namespace rutile::rpc
