#include "raft/core/vote_tracker.h"

namespace rutile::raft {

void VoteTracker::Record(PeerId from, bool granted) {
  if (!VoteOf(from).has_value()) votes_.emplace_back(from, granted);
}

VoteResult VoteTracker::Tally(const Configuration& configuration) const {
  const VoteResult result =
      kind_ == Kind::kForced
          ? VoteResult::kWon
          : CountVotes(configuration, [this](PeerId peer) { return VoteOf(peer); });
  return result == VoteResult::kWon && own_vote_pending_ ? VoteResult::kPending : result;
}

std::optional<bool> VoteTracker::VoteOf(PeerId peer) const {
  for (const auto& [voter, granted] : votes_) {
    if (voter == peer) return granted;
  }
  return std::nullopt;
}

}  // namespace rutile::raft
