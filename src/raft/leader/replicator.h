#pragma once

#include <cstdint>

#include "raft/leader/progress_tracker.h"
#include "raft/state/local_peer.h"

namespace rutile::raft {

// Decides what a leader sends to each follower: entries within the flow-control window, probes,
// heartbeats, and requests to the host for evicted entries or a snapshot (Raft 5.3 and 7). It
// neither appends nor commits.
//
// A witness must not block an election with entries that no other peer can supply. It is therefore
// sent only entries that a full follower has on disk. If no full follower is active, and the leader
// and the witnesses form a quorum, it is also sent what the leader has on disk.
//
// Not thread-safe: owned by Leadership.
class Replicator {
 public:
  struct Heartbeat {
    Round round = {};
    // The heartbeat timer caused this round. Only replies to such rounds trigger a retransmission,
    // because reads can start any number of rounds.
    bool periodic = false;
    std::int32_t preferred_priority = kNoPriority;
    // If set, the round asks these followers, which are sorted, to hibernate.
    const PeerIds* hibernate = nullptr;
  };

  static Progress::Window WindowOf(const Options& options) {
    return {options.max_inflight_messages, options.max_inflight_bytes};
  }

  ProgressTracker& followers() { return followers_; }
  const ProgressTracker& followers() const { return followers_; }

  // Sends the follower as many of its missing entries as its window allows.
  void SendAppends(LocalPeer& self, PeerId to, Progress& peer);
  void BroadcastAppends(LocalPeer& self);
  // Resumes pipelined replication after the limits have changed.
  void ResumeStreams(LocalPeer& self);
  // Call this whenever a full voter has persisted more entries.
  void SendToWitnesses(LocalPeer& self);
  // Tells the follower the commit index if that helps it and its window is open.
  void AnnounceCommit(LocalPeer& self, PeerId to, Progress& peer);
  // Resends what the follower is missing. Call it when the follower is alive but has not replied to
  // the last append.
  void Retransmit(LocalPeer& self, PeerId to, Progress& peer, bool impaired);
  // Call this during a quorum check, while the followers are still marked active.
  void OnQuorumCheck(LocalPeer& self);

  void BroadcastHeartbeat(LocalPeer& self, const Heartbeat& heartbeat);
  // Returns whether the last message to the followers was a request to hibernate. Any append or
  // other heartbeat wakes the followers that have agreed, and so ends the request.
  bool hibernation_requested() const { return !first_hibernation_round_.IsZero(); }
  // Returns whether `round` has carried the current request. Each periodic heartbeat repeats it,
  // and on a slow link or a busy host, no reply would ever be for the newest round.
  bool IsHibernationRound(Round round) const {
    return hibernation_requested() && round >= first_hibernation_round_;
  }
  void CancelHibernationRequest() { first_hibernation_round_ = Round(); }

  // These handle the completions of the same names in Raft.
  void OnColdRead(LocalPeer& self, const ColdRead& read, LogSlice slice);
  void OnSnapshotSent(const LocalPeer& self, PeerId to, LogId id, bool sent);
  void OnUnreachable(PeerId to);

 private:
  // Returns the last entry that may be sent to `to`.
  Index SendLimit(const LocalPeer& self, PeerId to) const {
    const Configuration& all = self.configuration();
    return all.witnesses.empty() || !all.IsWitness(to) ? self.tail().last().index
                                                       : WitnessLimit(self);
  }
  Index WitnessLimit(const LocalPeer& self) const;
  // Sends one append that starts at peer.next(). Returns false if no entries could be read.
  bool SendAppend(LocalPeer& self, PeerId to, Progress& peer);
  // Sends an append without entries. The reply acknowledges all that was sent or reports what is
  // missing.
  void SendEmptyAppend(LocalPeer& self, PeerId to, Progress& peer);
  void SendSlice(LocalPeer& self, PeerId to, Progress& peer, LogSlice&& slice);

  ProgressTracker followers_;
  // No full voter replied in the last quorum check interval. Always false without witnesses.
  bool only_witnesses_active_ = false;
  Round first_hibernation_round_ = {};  // It is zero unless hibernation is requested.
};

}  // namespace rutile::raft
