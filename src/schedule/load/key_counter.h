#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/status.h"
#include "base/time.h"
#include "env/env.h"
#include "store/read/read_delegate.h"
#include "store/region/region.h"

namespace rutile::schedule {

// Counts the keys of this node's replicas on demand, for PD's statistics of regions.
//
// Counting reads data, so a result is reused until the replica applies another entry, and each call
// has a deadline. The regions that a call has no time for are estimated from their sizes, with the
// keys per byte of their last count or else of the call's other regions. Regions that were never
// counted go first, so repeated calls reach all of them.
//
// Thread-safe. Count() blocks on the engine.
class KeyCounter {
 public:
  struct Deps {
    const Clock& clock;
    std::function<std::optional<store::LeaseState>(RegionId)> find_replica;
    std::function<std::uint64_t(RegionId)> bytes_of;  // Returns the last reported size.
    std::function<Result<std::uint64_t>(const store::Region&)> count_keys;
  };
  explicit KeyCounter(Deps deps);

  // Leaves out the regions that have no readable replica here, or for which there is no estimate.
  std::map<RegionId, std::uint64_t> Count(std::vector<RegionId> regions, Instant deadline);

 private:
  struct Entry {
    Index applied = {};
    std::uint64_t keys = 0;
    std::uint64_t bytes = 0;
  };

  std::optional<Entry> Find(RegionId region) const;
  void Remember(RegionId region, const Entry& entry);

  const Deps deps_;
  mutable Mutex mutex_;
  std::map<RegionId, Entry> entries_ GUARDED_BY(mutex_);
};

}  // namespace rutile::schedule
