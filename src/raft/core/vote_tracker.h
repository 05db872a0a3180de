#pragma once

#include <cstdint>
#include <optional>
#include <utility>

#include "base/small_vector.h"
#include "raft/quorum.h"
#include "raft/types.h"

namespace rutile::raft {

// Counts the votes of one campaign. Only the first reply of each peer counts.
//
// A candidate cannot win before its vote for itself is durable, even if it is not a voter and does
// not need that vote. A pre-vote changes no state, so it does not wait for the disk.
//
// Not thread-safe: owned by Raft::Core for the duration of the campaign.
class VoteTracker {
 public:
  enum class Kind : std::uint8_t {
    kPreVote,
    kElection,
    kForced,  // Wins without any other vote; see Raft::ForceLeader().
  };

  explicit VoteTracker(Kind kind) : kind_(kind), own_vote_pending_(kind != Kind::kPreVote) {}

  Kind kind() const { return kind_; }
  bool own_vote_pending() const { return own_vote_pending_; }
  void OnOwnVoteDurable() { own_vote_pending_ = false; }
  void Record(PeerId from, bool granted);
  VoteResult Tally(const Configuration& configuration) const;
  // Records another candidate of the same term.
  void RecordRival(bool is_better) { (is_better ? has_better_rival_ : has_worse_rival_) = true; }
  // Returns whether there are rivals, and all that are known are worse.
  bool IsBestOfRivals() const { return has_worse_rival_ && !has_better_rival_; }

 private:
  std::optional<bool> VoteOf(PeerId peer) const;

  SmallVector<std::pair<PeerId, bool>, 0> votes_ = {};
  Kind kind_;
  bool own_vote_pending_;
  bool has_better_rival_ = false;
  bool has_worse_rival_ = false;
};

}  // namespace rutile::raft
