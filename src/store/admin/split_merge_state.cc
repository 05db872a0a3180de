#include "store/admin/split_merge_state.h"

#include <utility>

#include "base/diagnostics/probe.h"

namespace rutile::store {
namespace {

// A split waits this long for followers to receive the previous one. A follower that stays behind
// needs a snapshot of every child region.
constexpr Duration kSplitCatchUpTimeout = Seconds(10);
// After this time, the peers of a child region elect a leader by themselves.
constexpr Duration kChildElectionTime = Seconds(3);

}  // namespace

Status SplitMergeState::CheckSplit(const Region& region, const raft::Raft& raft,
                                   Instant now) const {
  const auto try_again = [&region](const char* why) {
    return Status(Code::kUnavailable,
                  "region " + ToString(region.id) + " cannot be split now: " + why);
  };
  const raft::LogTail& tail = raft.tail();
  if (region.joint || raft.configuration_since() > tail.applied()) {
    return try_again("a membership change is in progress");
  }
  if (split_.term != raft.term()) return {};
  if (split_.index > tail.applied()) return try_again("another split is in progress");
  if (now - split_proposed_at_ > kSplitCatchUpTimeout) return {};
  for (const raft::PeerStatus& peer : raft.Peers()) {
    if (peer.lately_active && peer.match < split_.index) {
      return try_again("a member has not caught up with the last split");
    }
  }
  return {};
}

void SplitMergeState::OnSplitProposed(LogId id, Instant now) {
  split_ = id;
  split_proposed_at_ = now;
}

bool SplitMergeState::MayHavePendingMerge(const raft::Raft& raft) const {
  const raft::LogTail& tail = raft.tail();
  // An earlier leader may have proposed a merge step.
  if (tail.TermAt(tail.applied()) != raft.term()) return true;
  return HasProposedMerge(raft.term()) && merge_.index > tail.applied();
}

bool SplitMergeState::AddUpdate(RegionUpdate update) {
  if (update.empty()) return false;
  unreported_.Append(std::move(update));
  return true;
}

RegionUpdate SplitMergeState::TakeReport(const raft::LogTail& tail, bool is_stopped) {
  if (unreported_.empty()) return {};
  const bool is_early = !unreported_.children.empty() && tail.durable() < hold_until_;
  RUTILE_SOMETIMES(is_early, "store: a split is applied before it is durable");
  if (is_early && !is_stopped) return {};
  return std::exchange(unreported_, {});
}

Rare<RangeExpansion> SplitMergeState::TakeExpansion() {
  if (!unreported_.empty()) return {};
  return std::exchange(expansion_, {});
}

void SplitMergeState::RememberLeaderless(const std::vector<Region>& children, Instant now) {
  leaderless_ = Leaderless{.until = now + kChildElectionTime};
  for (const Region& child : children) leaderless_->children.push_back(child.id);
}

std::vector<RegionId> SplitMergeState::TakeLeaderless(Instant now) {
  Rare<Leaderless> taken = std::exchange(leaderless_, {});
  RUTILE_SOMETIMES(taken && !taken->children.empty(),
                   "store: leadership moves while a split is applied");
  if (!taken || now >= taken->until) return {};
  return std::move(taken->children);
}

bool SplitMergeState::MustReplay(const raft::Raft& raft, bool is_apply_stuck) const {
  return raft.tail().applied() < replay_to_ && !is_apply_stuck && !raft.poisoned();
}

bool SplitMergeState::MayHaveUnappliedSplit(const raft::Raft& raft, bool is_apply_stuck) const {
  return raft.tail().applying() > raft.tail().applied() || MustReplay(raft, is_apply_stuck);
}

void SplitMergeState::DeferSnapshot(DeferredSnapshot snapshot) {
  if (!deferred_) deferred_ = std::vector<DeferredSnapshot>();
  deferred_->push_back(std::move(snapshot));
}

std::vector<SplitMergeState::DeferredSnapshot> SplitMergeState::TakeDeferredSnapshots() {
  Rare<std::vector<DeferredSnapshot>> taken = std::exchange(deferred_, {});
  if (!taken) return {};
  return std::move(*taken);
}

}  // namespace rutile::store
