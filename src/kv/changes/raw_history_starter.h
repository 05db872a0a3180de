#pragma once

#include <cstddef>
#include <map>
#include <memory>

#include "base/ids.h"
#include "base/live.h"
#include "base/time.h"
#include "env/env.h"
#include "kv/changes/timestamped_writes.h"
#include "store/region_access.h"
#include "store/store_watcher.h"

namespace rutile::kv {

// Starts the raw history of the regions that this store leads, so that a region without raw writes
// can be watched with timestamps too.
//
// It proposes an empty timestamped command, which sets HistoryMetadata::raw_since if that is zero.
// It visits all led regions when the setting is turned on, and a single one when its leader or
// descriptor changes. No timer runs while nothing is left to do.
//
// Thread-safe. Create it with std::make_shared and pass it to Store::Watch(). Destroy it after the
// store and the executor have stopped.
class RawHistoryStarter final : public store::StoreWatcher {
 public:
  // At most this many regions are in progress, and at most this many begin in each interval.
  static constexpr std::size_t kRegionsPerStep = 64;
  static constexpr Duration kStepInterval = Milliseconds(50);

  // The arguments outlive the object's tasks. Those on `executor` may read the engine.
  RawHistoryStarter(store::RegionAccess& store, TimestampedWrites& writes, Executor& executor)
      : store_(store), writes_(writes), executor_(executor) {}

  // Applies the setting `raw-history`, which is initially off.
  void SetEnabled(bool is_enabled);

  // This implements StoreWatcher.
  void OnRegionChanged(RegionId region) override;

 private:
  // These three run on the executor.
  void Enqueue(RegionId region, bool skips_check);
  void ScheduleStep(Duration delay);
  void Step();
  // These three run on any thread.
  void ProposeIfUnstarted(RegionId region);
  void Propose(RegionId region);
  void Finish(RegionId region, bool has_succeeded);

  store::RegionAccess& store_;
  TimestampedWrites& writes_;
  Executor& executor_;
  Live<bool> is_enabled_ = false;

  // Only the executor uses the remaining fields.
  //
  // The regions to visit. The value says that the command is proposed without reading `raw_since`,
  // because a write without a timestamp may still be on its way to clear that.
  std::map<RegionId, bool> queue_;
  std::size_t in_progress_ = 0;
  bool is_step_scheduled_ = false;
};

}  // namespace rutile::kv
