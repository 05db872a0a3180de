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
// Everything that has accumulated in the ApplyBacklog since the last turn goes into one atomic
// engine batch together with the applied position, so a busy region pays one engine write for many
// entries. The region's StateMachine applies commands, and an AdminApplier the entries that change
// the descriptor. A snapshot is installed over several turns, so that other regions get theirs.
//
// The Push methods are called on the region's executor. Turns run on the apply executor.
class ApplyQueue {
 public:
  struct Options {
    RegionId region = {};
    PeerId self = {};
    std::size_t max_batch_bytes = std::size_t{4} << 20;
    const Clock* clock = nullptr;    // With both, how long all takes is measured.
    LogMetrics* metrics = nullptr;   // They outlive the queue.
    DataWatcher* watcher = nullptr;  // Outlives the queue, too.
    // For what takes long and keeps nobody else of the apply executor waiting. Null: that one.
    Executor* background = nullptr;
    ApplyGroup* group = nullptr;  // Of the executor. Null: the queue writes by itself.
  };
  // What the owner is told. All run on the apply executor.
  struct Callbacks {
    // Entries up to `index` are in the engine. Called once for everything a turn has applied,
    // before the proposers are answered.
    UniqueFunction<void(Index index)> on_applied;
    // The descriptor has changed, by an entry or with a snapshot: it is in the engine. So are
    // `parts`, which were split off since the last call. Called before the on_applied that covers
    // it, and where nothing more can be applied.
    UniqueFunction<void(const Region& region, std::vector<Region> parts)> on_region;
    // The engine or the snapshot's file failed: nothing is applied any more.
    UniqueFunction<void(const Status&)> on_failure;
    // Data or the snapshot's file are damaged. `is_stuck`: nothing is applied any more; else one
    // command is given up, since there is no other replica. Null: on_failure is told.
    UniqueFunction<void(const Status&, bool is_stuck)> on_damage = {};
    // Nothing more is applied until OnRoom() is called. Only for regions that merge, as the next.
    UniqueFunction<void(Growth)> make_room = {};
    // The engine has the tombstone of `source`, and its keys as this region's.
    UniqueFunction<void(const Region& source)> on_absorbed = {};
  };

  // `applied` is what the engine holds. The references must outlive the queue.
  ApplyQueue(const Options& options, Region as_applied, engine::KvEngine& engine, FileSystem& files,
             Executor& executor, std::unique_ptr<StateMachine> machine, LogId applied,
             Callbacks callbacks);

  // Tasks on the executor run only while `owner` lives, and keep it alive while they run. Before
  // the first Push. Without it the queue must outlive the executor's tasks.
  void SetOwner(std::weak_ptr<const void> owner) { owner_ = std::move(owner); }

  // `slice` continues where the last one, or the last install, ended. Each proposal names an entry
  // of the slice, in order.
  void PushEntries(LogSlice slice, std::vector<Proposal> proposals);
  // Replaces the group's data by the snapshot file of `id`. Done before anything pushed later, and
  // not before MayInstall() was called once for it, on any thread: while the log does not say that
  // it begins there, a crash in the middle would leave a mixture that nothing repairs.
  void PushInstall(LogId id);
  void MayInstall();
  void OnRoom(Room room);  // Any thread; not kNotYet.
  // The group is at its end here: when all that was pushed before is done, `stopped` runs on the
  // apply executor with the descriptor as applied, and nothing after it is taken.
  using Stopped = UniqueFunction<void(const Region& region)>;
  void PushStop(Stopped stopped);

  using View = AppliedView;
  using Look = UniqueFunction<void(View view)>;
  // Runs `look` on the apply executor when all is applied up to `at`, and nothing behind it. Never,
  // if that is over, a snapshot leads past it, or somebody else asks before.
  void PushLook(Index at, Look look);

  // Only for Ranges(). Any thread.
  const StateMachine& machine() const { return *machine_; }
  MarksCache& marks() { return marks_; }  // Any thread.
  // The last snapshot that was installed since this was made; zero: none. Any thread.
  Index installed() const { return Index(installed_.load(std::memory_order_relaxed)); }
  // Whether damaged data have ended applying for good. Any thread.
  bool is_stuck() const { return is_stuck_.load(); }
  // How many records of transactions were written or removed since this was made. Any thread.
  std::uint64_t records_changed() const { return records_changed_.load(std::memory_order_relaxed); }

 private:
  struct Answer {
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
  // `task`, which does nothing when the owner is gone.
  template <class F>
  auto WhileOwned(F task) {
    return [owner = owner_, task = std::move(task)]() mutable {
      const auto alive = owner ? owner->lock() : nullptr;
      if (!owner || alive != nullptr) task();
    };
  }
  void Push(ApplyWork work);
  void Schedule();
  // Schedules another turn if there is work for it and none is scheduled yet.
  void ScheduleIfDue();
  void Run();
  Status Apply(std::vector<ApplyWork>& works, std::vector<Answer>& answers);
  void Share(Batch& batch, std::vector<Answer> answers);
  void TellRegion();
  // After a failure: what is asked for now, and what was not told yet.
  void LeaveOut(std::vector<ApplyWork> works, std::vector<Answer> answers);
  Result<WriteOutcome> ApplyCommand(const Entry& entry, Batch& batch);
  Result<WriteOutcome> ApplyMerge(const Entry& entry, Batch& batch);
  // Writes a split or a merge step to the engine, and reloads the state machine.
  Status CommitStaged(Batch& batch);
  // Whether the store has to make room before the first of `works`. Then they wait here for that.
  bool AwaitsRoom(std::vector<ApplyWork>& works);
  Result<std::optional<Growth>> GrowthBy(const ApplyWork& work) const;
  void Carry(std::vector<ApplyWork> works);
  Status ApplyEntries(ApplyWork& work, Batch& batch, std::vector<Answer>& answers);
  // Takes one turn for each batch, so that the other regions of the executor do not wait for all of
  // it. Nothing else of this region is applied meanwhile.
  Status BeginInstall(LogId id);
  Status GoOnInstalling();
  Status EndInstall();
  void RemoveWhenDurable(const SnapshotFile& file);
  void Fail(Status status, std::vector<ApplyWork> works, std::vector<Answer> answers);
  void ReloadRegion();
  Status LookNow(Batch& batch);
  // Returns `status`, which tells of reading what is stored.
  Status NoteDamage(Status status);
  void CountRecords(const engine::WriteBatch& changes);
  void EndMarksChange();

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
  ViewRequest view_;             // It waits until its index is applied.
  std::vector<ApplyWork> held_;  // It waits for OnRoom(), and blocks the backlog.
  // While it is set, nothing else is applied. It belongs to the background executor while
  // `ingest_` is kRunning.
  std::unique_ptr<SnapshotInstall> installing_;
  Ingest ingest_ = Ingest::kNotStarted;
  bool met_damage_ = false;  // If set, a failure is blamed on this replica's data, not on the node.
  bool failed_ = false;      // Nothing is applied any more, after a failure or a stop.

  // Any thread.
  MarksCache marks_;
  std::atomic<std::uint64_t> records_changed_ = 0;
  std::atomic<std::uint64_t> installed_ = 0;
  std::atomic<bool> is_stuck_ = false;
  ApplyBacklog backlog_;
};

}  // namespace rutile::store
