#include "raft/leader/progress_tracker.h"

#include <algorithm>
#include <optional>

#include "base/diagnostics/probe.h"
#include "raft/quorum.h"
#include "raft/state/witness.h"

namespace rutile::raft {

void ProgressTracker::Sync(const LocalPeer& self) {
  // A new member is probed with the entry that the leader sends next: the first one of the term,
  // which is not appended yet, or the configuration entry, which is.
  const LogId last = self.tail().last();
  const bool at_start = last.term != self.term();
  SmallVector<Follower, 0> followers;
  for (PeerId member : self.configuration().Members()) {
    if (member == self.id()) continue;
    if (Progress* known = Find(member)) {
      followers.emplace_back(member, std::move(*known));
      continue;
    }
    Progress fresh(at_start ? last.index.Next() : self.configurations().since().index);
    // A member that was just added may have no time to reply before the next quorum check.
    fresh.set_active(!at_start);
    followers.emplace_back(member, std::move(fresh));
  }
  followers_ = std::move(followers);
}

Index ProgressTracker::QuorumMatch(const LocalPeer& self) const {
  return Index(QuorumReached(self.configuration(), [&](PeerId peer) {
    if (peer == self.id()) return self.tail().durable().value();
    const Progress* progress = Find(peer);
    return progress == nullptr ? std::uint64_t{0} : progress->match().value();
  }));
}

Round ProgressTracker::QuorumRound(const LocalPeer& self, Round sent) const {
  return Round(QuorumReached(self.configuration(), [&](PeerId peer) {
    if (peer == self.id()) return sent.value();
    const Progress* progress = Find(peer);
    return progress == nullptr ? std::uint64_t{0} : progress->acked_round().value();
  }));
}

bool ProgressTracker::HasActiveQuorum(const LocalPeer& self) const {
  const VoteResult result = CountVotes(self.configuration(), [&](PeerId peer) {
    const Progress* progress = Find(peer);
    return std::optional(peer == self.id() || (progress != nullptr && progress->active()));
  });
  return result == VoteResult::kWon;
}

std::int32_t ProgressTracker::HighestActivePriority(const Configuration& configuration) const {
  std::int32_t highest = kNoPriority;
  for (const auto& [id, peer] : followers_) {
    if (peer.active() && MayLead(configuration, id)) highest = std::max(highest, peer.priority());
  }
  return highest;
}

PeerId ProgressTracker::BestSuccessor(const Configuration& configuration) const {
  const Follower* best = nullptr;
  for (const Follower& follower : followers_) {
    if (!MayLead(configuration, follower.first)) continue;
    if (best == nullptr || follower.second.match() > best->second.match()) best = &follower;
  }
  return best == nullptr ? PeerId() : best->first;
}

Index ProgressTracker::LowestMatch(Index last) const {
  Index lowest = last;
  for (const auto& [id, peer] : followers_) lowest = std::min(lowest, peer.match());
  return lowest;
}

void ProgressTracker::BeginCheckInterval(const LogTail& tail) {
  for (auto& [id, peer] : followers_) {
    peer.OnQuorumCheck();
    const bool is_kept_for = !peer.kept_from().IsZero();
    RUTILE_SOMETIMES(is_kept_for && peer.is_long_inactive(),
                     "raft: log retention ends for an inactive follower");
    if (peer.is_long_inactive() || peer.HasCaughtUp(tail.committed(), tail.last().index)) {
      peer.StopRetainingLog();
    }
  }
}

Index ProgressTracker::KeptFrom() const {
  Index from;
  for (const auto& [id, peer] : followers_) {
    if (peer.kept_from().IsZero()) continue;
    from = from.IsZero() ? peer.kept_from() : std::min(from, peer.kept_from());
  }
  return from;
}

std::vector<PeerId> ProgressTracker::StopKeeping(Index below) {
  std::vector<PeerId> abandoned;
  for (auto& [id, peer] : followers_) {
    if (peer.kept_from().IsZero() || peer.kept_from() >= below) continue;
    peer.StopRetainingLog();
    abandoned.push_back(id);
  }
  return abandoned;
}

}  // namespace rutile::raft
