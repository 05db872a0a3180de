#pragma once

#include <cstddef>
#include <optional>
#include <utility>
#include <vector>

#include "base/key_range.h"
#include "base/mutex.h"
#include "base/status.h"
#include "kv/txn/txn_types.h"
#include "store/apply/command.h"
#include "store/region_access.h"

// Helpers for removing a range of transactional keys. Ranges are encoded like region boundaries.
namespace rutile::kv {

// Returns an error unless the whole range lies in the region.
std::optional<store::RegionError> RangeOutside(const store::Region& region, const KeyRange& range);
// Returns the part of the range that lies in the region, if there is one.
std::optional<KeyRange> Overlap(const store::Region& region, const KeyRange& range);
// Returns the command that deletes the range from all three column families.
store::Command RemovalCommand(const KeyRange& range);

// The part of a range that lies in one region.
struct RegionRange {
  store::RequestHeader header = {};
  KeyRange range = {};
};
// Returns the parts of `range` in the regions that this store leads, given the state of its
// replicas. It fails if an overlapping region has no known leader, because then no store might
// remove that part.
Result<std::vector<RegionRange>> SplitByLedRegions(const std::vector<store::LeaseState>& replicas,
                                                   const KeyRange& range);

// Collects the results of a removal that spans regions, and replies after the last. Thread-safe.
class RangeRemoval {
 public:
  RangeRemoval(std::size_t parts, TxnDone<RangeRemoved> done)
      : left_(parts), done_(std::move(done)) {}

  void End(RegionId region, TxnReply<RangeRemoved> reply);

 private:
  Mutex mutex_;
  std::size_t left_ GUARDED_BY(mutex_);
  // These two are read without the mutex, after the last part has ended.
  Status failed_;
  TxnDone<RangeRemoved> done_;
};

}  // namespace rutile::kv
