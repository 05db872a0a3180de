#pragma once

#include <cstdint>
#include <limits>

#include "base/random.h"
#include "base/time.h"
#include "raft/options.h"

namespace rutile::raft {

// Decides when a peer that is not the leader may campaign, and for how long it refuses to vote.
//
// The randomized election timeout (Raft 5.2) is counted in ticks. The refusal protects the leader's
// lease (Raft 6.4.1), so it is measured by the clock: ticks can arrive in a burst.
//
// A peer also defers to a voter of higher priority by waiting longer. If priority decided votes, as
// in TiKV, a preferred voter that cannot reach a majority would leave the group without a leader.
// Here it affects only timeouts and pre-votes, and only for a bounded time.
//
// Not thread-safe: owned by Raft::Core.
class ElectionTimer {
 public:
  // `random` must outlive the timer. Call Reset() before the first tick.
  ElectionTimer(Random& random, Instant refuse_votes_until)
      : random_(random), refuse_votes_until_(refuse_votes_until) {}

  // Restarts the timer with a new random timeout.
  void Reset(const Options& options);
  // Returns false while a lease promise forbids the peer to campaign.
  [[nodiscard]] bool Tick(const Options& options);
  // Restarts the timer and the refusal of votes. The refusal starts on receipt, so it outlasts the
  // lease, which started when the leader sent the message.
  void OnLeaderContact(const Options& options, Instant now) {
    ticks_ = 0;
    leaderless_ticks_ = 0;
    refuse_votes_until_ = now + options.vote_refusal;
  }
  void OnElected() { leaderless_ticks_ = 0; }
  // Makes the timer expire within a fifth of the minimum timeout, unless it is restarted.
  void Hasten(const Options& options);
  // Restarts the timer after hibernation. If the leader's node is down, the host has already waited
  // for an election timeout, and only the random part remains.
  void OnWake(const Options& options, bool leader_is_down);
  // Refuses votes as if a message from the leader had arrived at `now`.
  void ExtendRefusal(const Options& options, Instant now);
  // See Raft::SetLeasePromised().
  void set_lease_promised(bool promised) { lease_promised_ = promised; }
  void set_preferred_priority(std::int32_t priority) { preferred_priority_ = priority; }

  // Returns whether a leader's lease may depend on this peer not voting, not even for itself.
  bool RefusesVotes(Instant now) const { return lease_promised_ || now < refuse_votes_until_; }
  // Returns whether it is time to start a pre-vote.
  bool HasExpired(const Options& options, Instant now) const;
  // Returns whether the timer was restarted less than the minimum election timeout ago.
  bool IsRecent(const Options& options) const { return ticks_ < options.election_ticks; }
  // Returns whether priorities still apply. They stop when the group has had no leader for a while.
  bool HonorsPriorities(const Options& options) const;
  // Returns whether this peer lets a voter of higher priority campaign first.
  bool Defers(const Options& options) const;
  // Returns whether the group has had no leader for so long that any voter that can win would
  // already have won.
  bool IsGroupStuck(const Options& options) const;

 private:
  Random& random_;
  Instant refuse_votes_until_;
  int ticks_ = 0;             // Counts from the last restart.
  int timeout_ = 0;           // Lies between 1 and 1.5 times Options::election_ticks.
  int leaderless_ticks_ = 0;  // Counts from the last contact with a leader, across campaigns.
  // The highest priority among the possible successors of the last leader.
  std::int32_t preferred_priority_ = std::numeric_limits<std::int32_t>::min();
  bool lease_promised_ = false;
};

}  // namespace rutile::raft
