#pragma once

#include <atomic>
#include <cstddef>
#include <string>
#include <vector>

#include "base/ids.h"
#include "raft/log_tail.h"
#include "raft/ring_queue.h"
#include "store/apply/apply_backlog.h"

namespace rutile::store {

// Holds a replica's proposals until their entries are dispatched to apply, or until they fail.
//
// A leader that steps down keeps its proposals, because the next leader may either commit or
// replace their entries. The outcome is known once the next leader's log reaches this store.
// Committed proposals are applied and answered as usual. The others were never executed and never
// will be.
//
// A leader that is cut off learns nothing until the partition heals. After an election timeout it
// therefore interrupts the calls of those proposals, so that their clients go to the next leader.
// An error response would not do: many clients take every region error for a failure.
//
// Not thread-safe: used on the replica's executor. Only size() may be called from any thread.
class Proposals {
 public:
  explicit Proposals(RegionId region) : region_(region) {}

  // Adds a proposal. Its id must be higher than all others, by term and then by index.
  void Push(Proposal proposal);
  // Fails with StaleCommand the proposals whose entries can no longer be committed. Call this after
  // every change to the log, before TakeCommitted().
  void RejectSuperseded(const raft::LogTail& tail);
  // Fails with Undetermined the proposals that the snapshot at `id` may contain, since the log that
  // would show their outcome is gone. Proposals with a higher index or a later term are kept.
  void FailCoveredBySnapshot(LogId id);
  // Removes and returns the proposals up to `last`, which is committed.
  std::vector<Proposal> TakeCommitted(LogId last);
  // Runs the proposals' step-down callbacks. The proposals stay until the next leader's log decides
  // them.
  void OnStepDown();
  // Call this on every tick on which the replica does not lead.
  void TickWithoutLeadership(int election_ticks);
  // Returns whether a later tick may interrupt calls.
  bool needs_ticks() const { return ticks_since_step_down_ >= 0 && !waiting_.empty(); }
  // Fails all proposals with Undetermined, because this replica will never learn their outcome.
  void Abandon(const std::string& reason);

  std::size_t size() const { return size_.load(std::memory_order_relaxed); }

 private:
  void PublishSize() { size_.store(waiting_.size(), std::memory_order_relaxed); }

  const RegionId region_;
  // The proposals of all terms in which this peer led, in order. Invariant: the entry of each
  // proposal with a term below `settled_` is in the log.
  raft::RingQueue<Proposal> waiting_;
  Term settled_ = {};  // The term of the commit index at the last RejectSuperseded().
  std::atomic<std::size_t> size_ = 0;
  int ticks_since_step_down_ = -1;  // It is negative once the calls have been interrupted.
};

}  // namespace rutile::store
