#pragma once

#include <memory>
#include <optional>
#include <string_view>
#include <vector>

#include "engine/kv_engine.h"
#include "engine/sorted_map.h"

namespace rutile::engine {

// The records that live in memory and reach the backing engine only before a flush: locks, most of
// which are deleted within milliseconds, and applied positions, which every write replaces.
//
// The lock table holds either all of kLock or, while it is unloaded, nothing. An applied position
// is held only if the backing engine has an older value of the same key, so iterators need not
// merge.
//
// A copy is a snapshot and takes constant time. Thread-safe like a SortedMap.
class ResidentRecords {
 public:
  // Returns the changes of `batch` that cannot wait for the next flush.
  std::vector<const WriteBatch::Change*> ChangesToStore(const WriteBatch& batch) const;
  void Apply(const WriteBatch& batch);

  // Returns the changes that bring a backing engine with `stored_locks` up to date.
  WriteBatch WriteBackBatch(const SortedMap& stored_locks) const;
  void ForgetAppliedPositions() { applied_ = {}; }

  // Loads the lock table, unless `backing` has too many locks or tombstones, or cannot read them.
  void TryToLoadLocks(const KvEngine& backing);
  void UnloadLocks() { locks_.reset(); }
  bool HasTooManyLocks() const;
  const std::optional<SortedMap>& locks() const { return locks_; }

  // Returns null if the backing engine has the current value of this key of kMeta.
  const SortedMap::Record* FindInMeta(std::string_view key) const;
  // Makes an iterator over the backing engine's kMeta return the current values.
  std::unique_ptr<Iterator> OverlayMeta(std::unique_ptr<Iterator> stored) const;

 private:
  std::optional<SortedMap> locks_;
  SortedMap applied_;
};

}  // namespace rutile::engine
