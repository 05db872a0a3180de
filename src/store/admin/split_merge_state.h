#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/rare.h"
#include "base/status.h"
#include "base/time.h"
#include "raft/raft.h"
#include "store/admin/merge.h"
#include "store/admin/split.h"
#include "store/region/region.h"

namespace rutile::store {

// Follows a replica's splits and merge steps from their proposal until the engine has flushed them.
//
//   proposed   The entry blocks conflicting admin commands.
//   committed  Followers may apply a split and elect leaders for the child regions, so the leader
//              serves no lease reads until it has applied the split itself.
//   applied    The replica switches to the new descriptor. It reports that to the store, which
//              starts the children, once the entry is also durable in the local log.
//   flushed    Until then, only this replica's log can recreate the children after a crash. So no
//              snapshot may replace that log.
//
// Descriptors that result from a membership change or a snapshot are reported the same way, which
// keeps all reports in order.
//
// Not thread-safe: owned by Replica and used on its executor.
class SplitMergeState {
 public:
  // `replay_to` is the index of the last split whose children recovery found in the log but not in
  // the engine.
  explicit SplitMergeState(Index replay_to) : replay_to_(replay_to) {}

  // --- Proposals of the leader.

  // Returns kUnavailable if a split has to wait for an earlier split or membership change.
  Status CheckSplit(const Region& region, const raft::Raft& raft, Instant now) const;
  void OnSplitProposed(LogId id, Instant now);
  void OnMergeProposed(LogId id) { merge_ = id; }
  // Returns whether the last proposed split is committed but not applied.
  bool IsSplitting(const raft::LogTail& tail) const {
    return split_.index <= tail.committed() && split_.index > tail.applied();
  }
  // Returns whether an unapplied entry may prepare a merge. A membership change must wait for such
  // an entry: the change takes effect when it is appended, so apply could not reject it.
  bool MayHavePendingMerge(const raft::Raft& raft) const;
  bool HasProposedMerge(Term term) const { return merge_.term == term; }

  // --- Reports to the store.

  // Queues an update from the apply queue. Returns false if it is empty.
  bool AddUpdate(RegionUpdate update);
  // Holds back child regions until the log is durable up to `index`. A leader may apply a split
  // before it has persisted it, and a child's log must not outlive the entry that created it.
  void HoldUntilDurable(Index index) { hold_until_ = index; }
  // Returns the update to report now, which may be empty. A stopped replica holds nothing back.
  RegionUpdate TakeReport(const raft::LogTail& tail, bool is_stopped);
  const RegionUpdate& unreported() const { return unreported_; }

  // Records that apply waits for the key range of a merge source. The store must first learn of all
  // earlier descriptors, because each of them would shrink the range again.
  void AwaitRange(RangeExpansion expansion) { expansion_ = std::move(expansion); }
  bool awaits_range() const { return expansion_.has_value(); }
  // Returns what AwaitRange() has recorded, once, when no update is left to report.
  Rare<RangeExpansion> TakeExpansion();

  // --- Child regions.

  // Records that the engine's writes up to `sequence` contain the children that were just started.
  void OnChildrenStarted(std::uint64_t sequence) { children_sequence_ = sequence; }
  // A follower relies on its leader to campaign in the children. It remembers them for a while, in
  // case it becomes the leader first.
  void RememberLeaderless(const std::vector<Region>& children, Instant now);
  // Returns the remembered children and forgets them. Returns none if they have had enough time to
  // elect leaders.
  std::vector<RegionId> TakeLeaderless(Instant now);

  // Prevents destroying or rebuilding the replica until it has applied `index`, since the entries
  // up to there may contain a split.
  void RequireReplay(Index index) { replay_to_ = std::max(replay_to_, index); }
  // Returns whether entries that RequireReplay() asked for are unapplied and can still be applied.
  bool MustReplay(const raft::Raft& raft, bool is_apply_stuck) const;
  // Returns whether a committed split may be waiting to be applied.
  bool MayHaveUnappliedSplit(const raft::Raft& raft, bool is_apply_stuck) const;
  // Returns whether the engine has yet to flush the children of an applied split.
  bool HasUnflushedSplit(std::uint64_t durable_sequence) const {
    return children_sequence_ > durable_sequence;
  }
  // Keeps a snapshot while MayHaveUnappliedSplit() holds.
  struct DeferredSnapshot {
    StoreId from = {};
    raft::Message message = {};
  };
  void DeferSnapshot(DeferredSnapshot snapshot);
  bool has_deferred_snapshots() const { return deferred_.has_value(); }
  std::vector<DeferredSnapshot> TakeDeferredSnapshots();

 private:
  struct Leaderless {
    std::vector<RegionId> children = {};
    Instant until = {};
  };

  // This peer's last proposals. One from an earlier term may have been truncated from the log.
  LogId split_ = {};
  Instant split_proposed_at_ = {};
  LogId merge_ = {};

  // Descriptor changes that are applied but not yet reported to the store.
  RegionUpdate unreported_;
  Index hold_until_ = {};           // See HoldUntilDurable().
  Rare<RangeExpansion> expansion_;  // See AwaitRange().

  std::uint64_t children_sequence_ = 0;  // See OnChildrenStarted().
  Rare<Leaderless> leaderless_;          // See RememberLeaderless().
  Index replay_to_;                      // See RequireReplay(). It never decreases.
  Rare<std::vector<DeferredSnapshot>> deferred_;
};

}  // namespace rutile::store
