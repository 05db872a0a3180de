#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "store/admin/merge.h"
#include "store/apply/apply_group.h"
#include "store/apply/coarse_timer.h"
#include "store/data_watcher.h"
#include "store/log/log_metrics.h"
#include "store/region/region.h"

namespace rutile::store {

// The dependencies of an ApplyQueue, which many queues share. The struct and everything that it
// refers to must outlive them.
struct ApplyDeps {
  const Clock& clock;
  engine::KvEngine& engine;
  FileSystem& files;
  Executor& executor;  // The apply executor, to which the next two belong.
  ApplyGroup& group;
  CoarseTimer& timer;  // It ends the delay of entries that nobody waits for.
  Executor& blocking;  // It runs blocking steps.
  LogMetrics& metrics;
  DataWatcher* watcher = nullptr;  // Optional.
  std::size_t max_batch_bytes = std::size_t{4} << 20;
  // It loads the keys that entries read. Without it, apply waits itself.
  TaskPool* reads = nullptr;
  std::function<bool()> has_check_records = [] { return true; };  // See StoreOptions.
};

// Receives the notifications of an ApplyQueue, on the apply executor.
class ApplyListener {
 public:
  virtual ~ApplyListener() = default;
  // Reports that the entries up to `index` are in the engine. It is called once for a whole batch
  // of entries, before their proposals complete.
  virtual void OnApplied(Index index) = 0;
  // Reports that an entry or a snapshot has changed the descriptor. The engine has the new
  // descriptor and those of `children`, which were split off since the last call. It is called
  // before the OnApplied() that covers the change, or when apply has failed.
  virtual void OnRegionApplied(std::shared_ptr<const Region> region,
                               std::vector<Region> children) = 0;
  // Reports an error of the engine or the snapshot file. Nothing more is applied.
  virtual void OnApplyFailure(const Status& status) = 0;
  // Reports corruption in the data or the snapshot file. If `is_stuck` is set, nothing more is
  // applied. Otherwise one command was skipped, because the region has no other replica to recover
  // from.
  virtual void OnApplyDamage(const Status& status, bool is_stuck) = 0;
  // Asks the store for the key range of a merge source. Nothing more is applied until
  // ApplyQueue::OnRangeTransfer() is called.
  virtual void OnRangeNeeded(RangeExpansion expansion) = 0;
  // Reports that the engine has the tombstone of `source`, and that its keys now belong to this
  // region.
  virtual void OnMergeCommitted(const Region& source) = 0;
};

}  // namespace rutile::store
