#pragma once

#include <atomic>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/log_slice.h"
#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "raft/types.h"
#include "store/admin/merge.h"
#include "store/apply/admin_applier.h"
#include "store/apply/applied_position.h"
#include "store/apply/apply_backlog.h"
#include "store/apply/apply_group.h"
#include "store/apply/region_metadata_cache.h"
#include "store/apply/state_machine.h"
#include "store/data_watcher.h"
#include "store/log/log_metrics.h"
#include "store/region/region.h"
#include "store/snapshot/snapshot_install.h"

namespace rutile::store {

// Applies the committed entries of one region to the engine, in order.
//
// Everything that has accumulated in the ApplyBacklog since the last apply task goes into one
// atomic engine batch together with the applied position, so a busy region pays one engine write
// for many entries. The region's StateMachine applies commands, and an AdminApplier applies the
// entries that change the descriptor. A snapshot is installed over several tasks, so that it does
// not block other regions.
//
// The Push methods are called on the region's executor. Apply tasks run on the apply executor.
class ApplyQueue {
 public:
  struct Options {
    RegionId region = {};
    PeerId self = {};
    std::size_t max_batch_bytes = std::size_t{4} << 20;
    // If both `clock` and `metrics` are set, apply latency is recorded. They must outlive the
    // queue.
    const Clock* clock = nullptr;
    LogMetrics* metrics = nullptr;
    DataWatcher* watcher = nullptr;  // Optional. It must outlive the queue.
    // Runs slow work that must not block the apply executor. If it is null, the apply executor is
    // used.
    Executor* background = nullptr;
    // The group of the apply executor. If it is null, the queue writes its own batches.
    ApplyGroup* group = nullptr;
  };
  // Notifications for the owner. All run on the apply executor.
  struct Callbacks {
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
    // OnRangeTransfer() is called. Only regions that merge need this callback and the next.
    UniqueFunction<void(RangeExpansion)> acquire_range = {};
    // Reports that the engine has the tombstone of `source`, and that its keys now belong to this
    // region.
    UniqueFunction<void(const Region& source)> on_merge_committed = {};
  };

  // `applied_region` and `applied` are the descriptor and position that the engine holds. The
  // references must outlive the queue.
  ApplyQueue(const Options& options, Region applied_region, engine::KvEngine& engine,
             FileSystem& files, Executor& executor, std::unique_ptr<StateMachine> machine,
             LogId applied, Callbacks callbacks);

  // Makes the queue's tasks run only while `owner` exists, and keep it alive while they run. Call
  // this before the first Push. Without an owner, the queue must outlive the executor's tasks.
  void SetOwner(std::weak_ptr<const void> owner) { owner_ = std::move(owner); }

  // Queues committed entries. `slice` must continue where the previous slice or install ended. Each
  // proposal names an entry of the slice, in order.
  void PushEntries(LogSlice slice, std::vector<Proposal> proposals);
  // Queues replacing the region's data with the snapshot file of `id`. The install precedes all
  // later work, and does not begin until AllowInstall() has been called once for it.
  void PushInstall(LogId id);
  // Allows one queued install to begin. Call this, on any thread, when the log durably starts at
  // the snapshot. Before that, a crash during the install would leave a mix of old and new data
  // that recovery cannot detect.
  void AllowInstall();
  // Resumes apply after Callbacks::acquire_range. `result` must not be kPending. Any thread.
  void OnRangeTransfer(RangeTransfer result);
  // Ends the queue. When all earlier work is done, `on_stopped` runs on the apply executor with the
  // applied descriptor. Later work is discarded.
  using StopCallback = UniqueFunction<void(const Region& region)>;
  void PushStop(StopCallback on_stopped);

  using View = AppliedView;
  using ViewCallback = UniqueFunction<void(View view)>;
  // Runs `done` on the apply executor when exactly the entries up to `at` are applied. It never
  // runs if apply is already past `at`, a snapshot skips `at`, or a later request replaces this
  // one.
  void PushViewRequest(Index at, ViewCallback done);

  // Other threads may call only Ranges() on the result.
  const StateMachine& machine() const { return *machine_; }
  RegionMetadataCache& metadata_cache() { return metadata_cache_; }  // Any thread.
  // Returns the index of the last snapshot that this queue has installed, or zero. Any thread.
  Index installed() const { return Index(installed_.load(std::memory_order_relaxed)); }
  // Returns whether corruption has stopped apply permanently. Any thread.
  bool is_stuck() const { return is_stuck_.load(); }
  // Returns how many records of the write CF this queue has written or deleted. Any thread.
  std::uint64_t records_changed() const { return records_changed_.load(std::memory_order_relaxed); }

 private:
  // The outcome of a proposal, which is delivered once its entry is in the engine.
  struct Reply {
    WriteDone done = {};
    WriteOutcome outcome = {};
  };
  class Batch;
  // The ingestion of a snapshot's SSTs, which runs on the background executor.
  enum class Ingest : std::uint8_t { kNotStarted, kRunning, kDone };

  const Region& region() const { return admin_.region(); }
  Instant Now() const { return options_.metrics == nullptr ? Instant() : options_.clock->Now(); }
  Executor& background() {
    return options_.background == nullptr ? executor_ : *options_.background;
  }
  // Wraps `task` so that it does nothing once the owner is gone.
  template <class F>
  auto WhileOwned(F task) {
    return [owner = owner_, task = std::move(task)]() mutable {
      const auto alive = owner ? owner->lock() : nullptr;
      if (!owner || alive != nullptr) task();
    };
  }
  void Push(ApplyWork work);
  void Schedule();
  // Schedules another apply task if there is work for it and none is scheduled yet.
  void ScheduleIfDue();
  void Run();
  Status Apply(std::vector<ApplyWork>& works, std::vector<Reply>& replies);
  // Passes `batch` to the ApplyGroup, and delivers `replies` after the group has written it.
  void WriteWithGroup(Batch& batch, std::vector<Reply> replies);
  void NotifyRegionChange();
  // After a failure or a stop, fails `replies` and the proposals in `works` with Undetermined. Stop
  // callbacks still run.
  void Discard(std::vector<ApplyWork> works, std::vector<Reply> replies);
  Result<WriteOutcome> ApplyCommand(const Entry& entry, Batch& batch);
  Result<WriteOutcome> ApplyMerge(const Entry& entry, Batch& batch);
  // Writes a split or a merge step to the engine, and reloads the state machine.
  Status CommitStaged(Batch& batch);
  // Returns true, and takes `works`, if the first of them must wait for the key range of a merge
  // source, or if that check failed.
  bool MaybeWaitForRange(std::vector<ApplyWork>& works);
  // Returns the range expansion that `work` causes, if any.
  Result<std::optional<RangeExpansion>> ExpansionOf(const ApplyWork& work) const;
  void Process(std::vector<ApplyWork> works);
  Status ApplyEntries(ApplyWork& work, Batch& batch, std::vector<Reply>& replies);
  // These three install a snapshot with one task per batch, so that other regions on the executor
  // are not blocked. Nothing else of this region is applied in the meantime.
  Status BeginInstall(LogId id);
  Status ContinueInstall();
  Status EndInstall();
  void RemoveWhenDurable(const SnapshotFile& file);
  void Fail(Status status, std::vector<ApplyWork> works, std::vector<Reply> replies);
  void ReloadRegion();
  Status ServeViewIfReached(Batch& batch);
  // Sets `saw_corruption_` if `status`, the result of reading stored data, is kCorruption. Returns
  // `status`.
  Status RecordCorruption(Status status);
  void CountRecords(const engine::WriteBatch& changes);
  void EndMetadataChange();

  // Constant after construction.
  const Options options_;
  engine::KvEngine& engine_;
  FileSystem& files_;
  Executor& executor_;
  Callbacks callbacks_;
  std::optional<std::weak_ptr<const void>> owner_;

  // Only on the apply executor.
  const std::unique_ptr<StateMachine> machine_;
  LogId applied_;  // The position that the engine holds.
  AdminApplier admin_;
  ViewRequest view_;             // Waits until its index is applied.
  std::vector<ApplyWork> held_;  // Waits for OnRangeTransfer(), and blocks the backlog.
  // While it is set, nothing else is applied. It belongs to the background executor while
  // `ingest_` is kRunning.
  std::unique_ptr<SnapshotInstall> installing_;
  Ingest ingest_ = Ingest::kNotStarted;
  bool saw_corruption_ =
      false;             // If set, a failure is blamed on this replica's data, not on the node.
  bool failed_ = false;  // Nothing is applied any more, after a failure or a stop.

  // Any thread.
  RegionMetadataCache metadata_cache_;
  std::atomic<std::uint64_t> records_changed_ = 0;
  std::atomic<std::uint64_t> installed_ = 0;
  std::atomic<bool> is_stuck_ = false;
  ApplyBacklog backlog_;
};

}  // namespace rutile::store
