#pragma once

#include <cstddef>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "base/task.h"
#include "env/env.h"
#include "store/admin/merge.h"
#include "store/apply/apply_group.h"
#include "store/data_watcher.h"
#include "store/log/log_metrics.h"
#include "store/region/region.h"

namespace rutile::store {

// The configuration of an ApplyQueue and its components. Everything that it points to must outlive
// the queue.
struct ApplyOptions {
  RegionId region = {};
  PeerId self = {};
  std::size_t max_batch_bytes = std::size_t{4} << 20;
  // If both `clock` and `metrics` are set, apply latency is recorded.
  const Clock* clock = nullptr;
  LogMetrics* metrics = nullptr;
  DataWatcher* watcher = nullptr;  // Optional.
  // Runs blocking steps. If it is null, the apply executor is used.
  Executor* background = nullptr;
  // The group of the apply executor. If it is null, the queue writes its own batches.
  ApplyGroup* group = nullptr;
};

// Notifications for the owner of an ApplyQueue. All run on the apply executor.
struct ApplyCallbacks {
  // Reports that the entries up to `index` are in the engine. It is called once for a whole batch
  // of entries, before their proposals complete.
  UniqueFunction<void(Index index)> on_applied;
  // Reports that an entry or a snapshot has changed the descriptor. The engine has the new
  // descriptor and those of `children`, which were split off since the last call. It is called
  // before the on_applied that covers the change, or when apply has failed.
  UniqueFunction<void(const Region& region, std::vector<Region> children)> on_region;
  // Reports an error of the engine or the snapshot file. Nothing more is applied.
  UniqueFunction<void(const Status&)> on_failure;
  // Reports corruption in the data or the snapshot file. If `is_stuck` is set, nothing more is
  // applied. Otherwise one command was skipped, because the region has no other replica to
  // recover from. If this callback is null, on_failure is called instead.
  UniqueFunction<void(const Status&, bool is_stuck)> on_damage = {};
  // Asks the store for the key range of a merge source. Nothing more is applied until
  // ApplyQueue::OnRangeTransfer() is called. Only regions that merge need this callback and the
  // next.
  UniqueFunction<void(RangeExpansion)> acquire_range = {};
  // Reports that the engine has the tombstone of `source`, and that its keys now belong to this
  // region.
  UniqueFunction<void(const Region& source)> on_merge_committed = {};
};

}  // namespace rutile::store
