#pragma once

#include <cstdint>

#include "raft/leader/leadership.h"
#include "raft/observer.h"
#include "raft/state/local_peer.h"

namespace rutile::raft {

// Decides when a group hibernates, that is, stops its ticks and heartbeats (Options::quiet).
//
// The host tracks which nodes are up, once for all groups, and that replaces the heartbeats. A
// leader that has been idle for an election timeout, and whose live followers have persisted and
// applied everything, sends a heartbeat that asks them to hibernate. A follower agrees if it is
// idle too and the leader's node is up. When all live followers have agreed, the leader hibernates.
// A follower whose node is down catches up when the node returns.
//
// Terms, votes, leases and commits work as always, so safety does not depend on hibernation.
// Liveness needs the group to wake. A follower that wakes by itself tells the leader, which wakes
// the others, and a follower whose leader's node goes down campaigns. A lease still expires by the
// clock, so the first read wakes the group unless the host uses node leases.
//
// With node leases (docs/internals/leases.md), followers give their leader lease promises, and the
// host keeps them from voting. A leader that has these promises from a quorum (a *lease quorum*)
// also skips its heartbeats while it is busy, as long as nothing but plain replication happens.
//
// Not thread-safe: owned by Raft::Core.
class Hibernation {
 public:
  bool hibernating() const { return hibernating_; }
  bool has_lease_quorum() const { return has_lease_quorum_; }
  // The peers whose nodes are up, sorted.
  const PeerIds& live_peers() const { return live_; }
  bool IsLive(PeerId peer) const;

  // Records whether the node of `peer` is up. Returns whether that has changed.
  bool SetLive(PeerId peer, bool live);
  // See Raft::SetLeaseQuorum().
  void SetLeaseQuorum(bool has_quorum);
  // Records an input before the core handles it. Returns whether the peer must wake for it.
  [[nodiscard]] bool OnInput(const LocalPeer& self, const CoreInput& input);
  void Wake(const Options& options);

  // --- On a follower.

  // Hibernates if the heartbeat asks for it and the follower is idle, and wakes otherwise. Returns
  // hibernating(), which goes into the reply to the leader.
  bool OnHeartbeat(const LocalPeer& self, const Message& heartbeat, bool has_pending_reads);

  // --- On a leader.

  void OnElected(const Options& options);
  void OnLeaderTick(const LocalPeer& self, const Leadership& leadership);
  // Call this when a periodic heartbeat is due. Returns true if it is not needed, in which case the
  // live followers count as having acknowledged it.
  bool SkipHeartbeat(const LocalPeer& self, Leadership& leadership);
  // Returns whether the periodic heartbeat should ask the followers to hibernate.
  bool ShouldRequest(const LocalPeer& self, const Leadership& leadership) const;
  // Hibernates if the group is still idle and all live followers have agreed to the request.
  void MaybeHibernate(const LocalPeer& self, const Leadership& leadership);
  // Call this after SetLive() has returned true. Returns whether the leader must be awake.
  [[nodiscard]] bool OnFollowerLiveness(const LocalPeer& self, Leadership& leadership, PeerId peer);

 private:
  bool HasLiveQuorum(const LocalPeer& self) const;
  bool IsGroupIdle(const LocalPeer& self, const Leadership& leadership) const;
  bool IsFollowerIdle(const LocalPeer& self, PeerId id, const Progress& peer) const;

  PeerIds live_ = {};
  // How long the leader has been idle, at most Options::election_ticks. With node leases only
  // requests reset it.
  int idle_ticks_ = 0;
  bool hibernating_ = false;  // Invariant: only a leader or a follower hibernates.
  bool has_lease_quorum_ = false;
  // How many more periodic heartbeats the leader must send even if it has a lease quorum. Any input
  // other than plain replication refills it.
  std::uint8_t owed_heartbeats_ = 0;
};

}  // namespace rutile::raft
