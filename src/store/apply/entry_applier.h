#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/log_slice.h"
#include "base/rare.h"
#include "base/status.h"
#include "store/apply/admin_applier.h"
#include "store/apply/apply_backlog.h"
#include "store/apply/apply_deps.h"
#include "store/apply/apply_writer.h"
#include "store/apply/state_machine.h"
#include "store/region/region.h"

namespace rutile::store {

// The outcome of a proposal, which is delivered once its entry is in the engine.
struct ApplyReply {
  WriteDone done = {};
  WriteOutcome outcome = {};
};

// Turns a region's committed entries into changes for its ApplyWriter and replies to their
// proposals. Commands go to the StateMachine, and entries that change the descriptor to an
// AdminApplier. It writes the batch early whenever an entry or a view requires that.
//
// Not thread-safe unless stated otherwise: owned by ApplyQueue and used on the apply executor.
class EntryApplier {
 public:
  // The references must outlive the applier.
  EntryApplier(ApplyListener& listener, AdminApplier& admin, ApplyWriter& writer,
               std::unique_ptr<StateMachine> machine)
      : listener_(listener), admin_(admin), writer_(writer), machine_(std::move(machine)) {}

  // Applies the entries of `work`, and moves the proposals of complete entries to `replies`. It
  // returns early at an entry that has deferred blocking steps. The caller then runs the steps,
  // calls OnStepsDone(), and passes the same work again.
  Status Apply(ApplyWork& work, std::vector<ApplyReply>& replies);
  // Returns the entry at which Apply() has returned early, if it has.
  std::optional<LogId> deferred_entry() const;
  void OnStepsDone(Status status);
  // See ApplyQueue::PushViewRequest().
  Status RequestView(ViewRequest request);

  // Returns whether there are changes that may be written later, with those of other regions.
  bool CanShareBatch() const;
  // Writes all complete entries and then calls Reply().
  Status WriteAndReply(std::vector<ApplyReply>& replies);
  // Reports the applied position, and then delivers and clears `replies`.
  void Reply(std::vector<ApplyReply>& replies);
  // Reports the descriptor if it has changed since the last call.
  void NotifyRegionChange();

  Status LoadMachine() { return writer_.RecordCorruption(machine_->Load(writer_.deps().engine)); }
  // Loads the state that the install of the snapshot `id` has written.
  Status OnSnapshotInstalled(LogId id);
  // Returns the descriptor in the engine, which an uninitialized replica does not have.
  Result<std::optional<Region>> ReadStoredRegion();
  // Adopts the descriptor in the engine after a failure. An install that failed may have written
  // the snapshot's descriptor and some of its data, which must be deleted with the replica.
  void RestoreRegion();

  // These two may be called on any thread. See ApplyQueue.
  const StateMachine& machine() const { return *machine_; }
  Index installed() const { return Index(installed_.load(std::memory_order_relaxed)); }

 private:
  // An entry that the state machine has applied, and that completes after its blocking steps.
  struct DeferredEntry {
    LogId id = {};
    WriteOutcome outcome = {};
    Status status = {};  // The result of the steps.
  };

  const Region& region() const { return admin_.region(); }
  Result<WriteOutcome> ApplyEntry(const Entry& entry, bool is_merge);
  Result<WriteOutcome> ApplyCommand(const Entry& entry);
  Result<WriteOutcome> ApplyMerge(const Entry& entry);
  Result<WriteOutcome> FinishDeferred();
  // Replaces an error that was caused by corrupt data with a skip of the command, if the region has
  // no other replica.
  Result<WriteOutcome> SkipIfDamaged(Result<WriteOutcome> outcome);
  // Writes a split or a merge step to the engine, and reloads the state machine.
  Status CommitStaged();
  Status ServeViewIfReached();
  Status ServeView(ViewRequest request);

  ApplyListener& listener_;
  AdminApplier& admin_;
  ApplyWriter& writer_;
  const std::unique_ptr<StateMachine> machine_;
  Rare<DeferredEntry> deferred_;
  Rare<ViewRequest> view_;        // It waits until its index is applied.
  std::size_t result_bytes_ = 0;  // The size of the results that wait for the next Reply().
  std::atomic<std::uint64_t> installed_ = 0;
};

}  // namespace rutile::store
