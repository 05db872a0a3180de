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
#include "store/apply/apply_deps.h"
#include "store/apply/apply_writer.h"
#include "store/apply/blocking_step.h"
#include "store/apply/entry_applier.h"
#include "store/apply/region_metadata_cache.h"
#include "store/apply/state_machine.h"
#include "store/region/region.h"
#include "store/snapshot/snapshot_install.h"

namespace rutile::store {

// Applies the committed entries and the snapshots of one region to the engine, in order.
//
// Everything that has accumulated in the ApplyBacklog since the last apply task goes through the
// EntryApplier into one atomic engine batch, so a busy region pays one engine write for many
// entries. An apply task never waits, because other regions share its executor. Instead the queue
// pauses while a BlockingStep runs, while keys that entries read are loaded from the disk, or while
// it waits for the key range of a merge source. It holds the unfinished work, and the backlog grows
// behind it.
//
// The Push methods are called on the region's executor. Apply tasks run on the apply executor.
class ApplyQueue {
 public:
  // `applied_region` and `applied` are the descriptor and position that the engine holds. The
  // references must outlive the queue.
  ApplyQueue(const ApplyDeps& deps, ApplyListener& listener,
             std::shared_ptr<const Region> applied_region, PeerId self, LogId applied,
             std::unique_ptr<StateMachine> machine);

  // Makes the queue's tasks run only while `owner` exists, and keep it alive while they run. Call
  // this before the first Push.
  void SetOwner(std::weak_ptr<const void> owner) { owner_ = std::move(owner); }

  // Queues committed entries. `slice` must continue where the previous slice or install ended. Each
  // proposal names an entry of the slice, in order. If `may_delay` is set, ordinary commands
  // without proposals may wait for up to the delay of ApplyDeps::timer. They are then applied with
  // later ones, which saves engine writes, applied position records and thread wake-ups.
  void PushEntries(LogSlice slice, std::vector<Proposal> proposals, bool may_delay);
  // Ends the delay of the entries that have been pushed, because something now waits for them.
  void Expedite();
  // Queues replacing the region's data with the snapshot file of `id`. The install precedes all
  // later work, and does not begin until AllowInstall() has been called once for it.
  void PushInstall(LogId id);
  // Allows one queued install to begin. Call this, on any thread, when the log durably starts at
  // the snapshot. Before that, a crash during the install would leave a mix of old and new data
  // that recovery cannot detect.
  void AllowInstall();
  // Queues an install that a crash has interrupted. It begins only with Expedite() or later work,
  // because a store that fails to open is destroyed while its executors run.
  void PushInterruptedInstall(LogId id);
  // Queues loading the state machine, which its creator could not do without waiting for the disk.
  // Call this before any other Push.
  void PushLoad() { Push({.loads_machine = true}); }
  // Makes the queue stuck from its start, because the region's data are not in the engine. Call
  // this before the first Push.
  void FailWithoutData();
  // Resumes apply after ApplyListener::OnRangeNeeded(). Any thread.
  void OnRangeTransfer(RangeTransfer result);
  // Ends the queue. When all earlier work is done, `on_stopped` runs on the apply executor with the
  // applied descriptor. Later work is discarded.
  using StopCallback = UniqueFunction<void(const Region& region)>;
  void PushStop(StopCallback on_stopped);

  using View = AppliedView;
  using ViewCallback = UniqueFunction<void(View view)>;
  // Runs `done` on the apply executor when exactly the entries up to `at` are applied. It never
  // runs if apply is already past `at`, a snapshot skips `at`, or a later request replaces this
  // one. If `at` is zero, it runs at whatever position apply has, and replaces no request.
  void PushViewRequest(Index at, ViewCallback done);

  // Other threads may call only Ranges() on the result.
  const StateMachine& machine() const { return applier_.machine(); }
  RegionMetadataCache& metadata_cache() { return writer_.metadata_cache(); }  // Any thread.
  // Returns the index of the last snapshot that this queue has installed, or zero. Any thread.
  Index installed() const { return applier_.installed(); }
  // Returns whether a failure has stopped apply permanently. Any thread.
  bool is_stuck() const { return is_stuck_.load(); }
  // Returns how many records of the write CF this queue has written or deleted. Any thread.
  std::uint64_t records_changed() const { return writer_.records_changed(); }

 private:
  enum class State : std::uint8_t {
    kActive,
    kPaused,    // `held_` waits for Resume().
    kResuming,  // The next apply task continues with `held_`.
  };
  // The blocking steps of one entry or snapshot. They belong to the blocking executor.
  struct Steps {
    StepContext context;
    std::vector<BlockingStep> remaining = {};
  };

  const Region& region() const { return admin_.region(); }
  // Wraps `task` so that it does nothing once the owner is gone.
  template <class F>
  auto WhileOwned(F task) {
    return [owner = owner_, task = std::move(task)]() mutable {
      if (const auto alive = owner.lock()) task();
    };
  }
  void Push(ApplyWork work);
  void PushDelayed(LogSlice slice);
  void Schedule();
  // Schedules another apply task if there is work for it and none is scheduled yet.
  void ScheduleIfDue();
  void Run();
  void Process(std::vector<ApplyWork> works);
  // Applies `works`, or takes those that remain if it has to pause.
  Status Apply(std::vector<ApplyWork>& works, std::vector<ApplyReply>& replies);
  // Passes the batch to the ApplyGroup, and delivers `replies` after the group has written it.
  void WriteWithGroup(std::vector<ApplyReply> replies);

  void Pause(std::vector<ApplyWork> works);
  void Resume();
  // Returns true, and takes `works`, if the first of them must wait for the key range of a merge
  // source, or if that check failed.
  bool MaybeWaitForRange(std::vector<ApplyWork>& works);
  // Returns true, and takes `works`, if their entries read keys that are not cached.
  bool MaybeWaitForReads(std::vector<ApplyWork>& works);
  // Returns the range expansion that `work` causes, if any.
  Result<std::optional<RangeExpansion>> ExpansionOf(const ApplyWork& work) const;
  // Pauses the queue with `works` until `steps`, which apply `id`, are done.
  void PauseForSteps(std::vector<ApplyWork> works, LogId id, std::vector<BlockingStep> steps);
  // Schedules one call of the first of `steps`. Any thread.
  void ScheduleStep(Steps steps, Duration delay);
  void OnStepsDone(Status status);

  Status BeginInstall(std::vector<ApplyWork>& works);
  Status EndInstall(LogId id);
  void RemoveWhenDurable(const SnapshotFile& file);

  void Fail(Status status, std::vector<ApplyWork> works, std::vector<ApplyReply> replies);
  // After a failure or a stop, fails `replies` and the proposals in `works` with Undetermined. Stop
  // callbacks still run.
  void Discard(std::vector<ApplyWork> works, std::vector<ApplyReply> replies);

  // Constant after construction.
  const ApplyDeps& deps_;
  ApplyListener& listener_;
  const RegionId id_;
  std::weak_ptr<const void> owner_;

  // Only on the apply executor.
  AdminApplier admin_;
  ApplyWriter writer_;
  EntryApplier applier_;
  std::vector<ApplyWork> held_;  // It is empty while the queue is active.
  // The install in progress. It belongs to the blocking executor while the queue is paused.
  std::unique_ptr<SnapshotInstall> installing_;
  State state_ = State::kActive;
  bool failed_ = false;  // Nothing is applied any more, after a failure or a stop.

  // Any thread.
  std::atomic<bool> is_stuck_ = false;
  ApplyBacklog backlog_;
};

}  // namespace rutile::store
