#pragma once

#include <cstddef>
#include <optional>
#include <utility>

#include "base/mutex.h"
#include "base/status.h"
#include "kv/txn/txn_kv.h"
#include "store/apply/command.h"

// The parts of removing a range of transactional keys. Ranges are encoded like region boundaries.
namespace rutile::kv {

// Returns an error unless the whole range lies in the region.
std::optional<store::RegionError> RangeOutside(const store::Region& region,
                                               const KeyBorders& range);
// Returns the part of the range that lies in the region, if there is one.
std::optional<KeyBorders> Overlap(const store::Region& region, const KeyBorders& range);
// Returns the command that deletes the range from all three column families.
store::Command RemovalCommand(const KeyBorders& range);

// Collects the results of a removal that spans regions, and answers after the last. Thread-safe.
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
