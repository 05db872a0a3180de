#pragma once

#include <functional>
#include <map>
#include <set>

#include "base/mutex.h"
#include "engine/kv_engine.h"
#include "store/repair/check_record.h"

namespace rutile::kv {

// Holds the store::CheckRecord of each replica on a store for the consistency check. What it learns
// reaches the engine only if it changes a conclusion, so a healthy region causes no writes.
//
// The const methods are thread-safe. The others run on the check's executor, and may block.
class CheckRecords {
 public:
  // While `may_store` returns false, the records are kept only in memory.
  CheckRecords(engine::KvEngine& engine, std::function<bool()> may_store)
      : engine_(engine), may_store_(std::move(may_store)) {}

  // Finds the diverged regions in the engine, which include those that splits and merges have made.
  void Load();

  // Adds `news` to the region's record and returns the result. If the stored record is unreadable,
  // the replica counts as a copy.
  store::CheckRecord Update(RegionId region, const store::CheckRecord& news = {});

  // It may include regions that have left the store.
  std::set<RegionId> diverged() const;
  bool has_diverged() const;  // Returns whether diverged() has any region.

 private:
  engine::KvEngine& engine_;
  const std::function<bool()> may_store_;
  std::map<RegionId, store::CheckRecord> learned_;
  mutable Mutex mutex_;
  std::set<RegionId> diverged_ GUARDED_BY(mutex_);
};

}  // namespace rutile::kv
