#pragma once

#include <cstdint>
#include <limits>
#include <utility>
#include <vector>

#include "base/small_vector.h"
#include "raft/leader/progress.h"
#include "raft/state/local_peer.h"

namespace rutile::raft {

// Stands for "no such voter" where a priority is expected. No priority is lower.
inline constexpr std::int32_t kNoPriority = std::numeric_limits<std::int32_t>::min();

// A leader's Progress for every other member, and the quorum arithmetic over them. It sends
// nothing. A follower is *active* if it has replied since the last quorum check.
//
// Not thread-safe: owned by Replicator.
class ProgressTracker {
 public:
  using Follower = std::pair<PeerId, Progress>;

  Follower* begin() { return followers_.begin(); }
  Follower* end() { return followers_.end(); }
  const Follower* begin() const { return followers_.begin(); }
  const Follower* end() const { return followers_.end(); }
  std::size_t size() const { return followers_.size(); }

  // Returns null for the leader itself and for peers that are not members.
  Progress* Find(PeerId id) {
    for (Follower& follower : followers_) {
      if (follower.first == id) return &follower.second;
    }
    return nullptr;
  }
  const Progress* Find(PeerId id) const { return const_cast<ProgressTracker*>(this)->Find(id); }

  // Starts to track new members of the current configuration and forgets removed ones. Call it
  // before the first entry of the term is appended, and after each configuration entry.
  void Sync(const LocalPeer& self);

  // Returns the highest index that a quorum has on disk. The leader counts like any other voter.
  Index QuorumMatch(const LocalPeer& self) const;
  // Returns the newest heartbeat round that a quorum has acknowledged. `sent` is the newest round.
  Round QuorumRound(const LocalPeer& self, Round sent) const;
  bool HasActiveQuorum(const LocalPeer& self) const;
  // Returns the highest priority among the active followers that may lead, or kNoPriority.
  std::int32_t HighestActivePriority(const Configuration& configuration) const;
  // Returns the follower with the longest log among those that may lead, or zero.
  PeerId BestSuccessor(const Configuration& configuration) const;
  // Returns the highest index that all followers have, at most `last`.
  Index LowestMatch(Index last) const;

  // Ends a quorum check: marks all followers inactive, and stops retaining the log for those that
  // have caught up or have long been inactive.
  void BeginCheckInterval(const LogTail& tail);
  // See Raft::KeptFrom() and Raft::StopKeeping().
  Index KeptFrom() const;
  std::vector<PeerId> StopKeeping(Index below);

 private:
  // Invariant: holds all members but the leader, ordered by id.
  SmallVector<Follower, 0> followers_ = {};
};

}  // namespace rutile::raft
