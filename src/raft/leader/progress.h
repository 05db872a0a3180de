#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "raft/ring_queue.h"
#include "raft/types.h"

namespace rutile::raft {

// The leader's view of one follower's replication progress, and the flow control for it. It
// corresponds to etcd's tracker.Progress. A follower is in one of three states:
//
//   kProbe      The leader does not know where the logs match. It sends one append at a time,
//               and the next only after a reply to an append or a heartbeat.
//   kReplicate  The leader pipelines appends, up to a window of messages and bytes.
//   kSnapshot   The follower needs compacted entries. The leader sends no appends until the
//               follower acknowledges the snapshot or the host reports its outcome.
//
// The capacity that the follower advertises limits the window further. If it is zero, probing
// continues with empty appends.
//
// No state blocks replication forever: an append reply, a heartbeat reply or a report from the host
// always resumes it.
//
// Not thread-safe: owned by ProgressTracker.
class Progress {
 public:
  enum class State : std::uint8_t { kProbe, kReplicate, kSnapshot };

  // The limits on unacknowledged appends in kReplicate.
  struct Window {
    std::size_t messages = 0;
    std::size_t bytes = 0;
  };

  // Starts in kProbe with no known match. `next` is the first entry to send.
  explicit Progress(Index next) : next_(next) {}

  Index match() const { return match_; }
  Index next() const { return next_; }
  State state() const { return state_; }
  std::size_t inflight() const { return inflight_.size(); }
  std::size_t inflight_bytes() const { return inflight_bytes_; }

  // Returns whether an append with entries may be sent now.
  bool CanSend(const Window& window) const;

  // Records that an append of `bytes` that ends at `last` was sent. Do not call it for an empty
  // append in kReplicate.
  void OnSent(Index last, std::size_t bytes);
  // Records that the follower has the leader's log on disk up to `match`. `base` is the index up to
  // which the leader's log is compacted. Late and repeated replies are harmless.
  void OnAccepted(Index match, Index base);
  // Records that the follower rejected the append that follows index `rejected`, and that the logs
  // match at most up to `agreement`. Returns false if the rejection is stale.
  bool OnRejected(Index rejected, Index agreement);
  // Lowers the match index, because the follower reported that its disk has lost the entries beyond
  // `agreement`. The report may be outdated.
  void OnEntriesLost(Index agreement);
  // Allows the probe to be repeated. Call it when the follower is alive but has not replied to it.
  void ResumeProbing() { probe_sent_ = false; }
  // Falls back from kReplicate to a paused kProbe, because the appends in flight may be lost.
  void OnUnreachable();

  // Enters kSnapshot. `applied` is the leader's applied index, a lower bound for the snapshot's.
  void BecomeSnapshot(Index applied);
  // Records that the snapshot at `index` was sent, or has failed if `index` is zero. Probing
  // resumes after the follower's next reply.
  void OnSnapshotSent(Index index);

  // Returns the index after which the log is retained for this follower, while it receives a
  // snapshot and until it has caught up from there. Returns zero if it needs no retention.
  Index kept_from() const {
    return kept_from_.IsZero() ? kept_from_ : std::max(kept_from_, match_);
  }
  // Takes over the retention of an earlier leader, whose snapshot may still be on its way to this
  // follower. A failure of this leader's own snapshot therefore does not end the retention.
  void InheritKeptFrom(Index from);
  // Returns whether the follower has the whole log, has applied all committed entries, and has
  // applied beyond the retained index. `committed` and `last` are the leader's.
  bool HasCaughtUp(Index committed, Index last) const;
  // Stops retaining the log for this follower.
  void StopRetainingLog();

  // Whether evicted entries are being read from disk for this follower. There is at most one such
  // read, and no entries are sent until it completes.
  bool cold_read_pending() const { return cold_read_pending_; }
  void set_cold_read_pending(bool pending) { cold_read_pending_ = pending; }
  // Enters kProbe if necessary, and sends nothing until the follower's next reply.
  void Pause();

  // The commit index in the last append or heartbeat, which the follower may not have received.
  Index sent_commit() const { return sent_commit_; }
  void set_sent_commit(Index commit) { sent_commit_ = commit; }

  // Whether the follower has replied since the last quorum check (etcd's RecentActive).
  bool active() const { return active_; }
  void set_active(bool active) { active_ = active; }
  // Starts a new check interval, in which the follower is inactive until it replies.
  void OnQuorumCheck();
  // Marks the follower as inactive in both the current and the previous check interval.
  void OnNodeDown() { active_ = was_active_ = false; }
  // Returns whether the follower was behind at the previous call, is still behind `last`, and has
  // not advanced its match index in between.
  bool CheckStalled(Index last);
  // Whether the follower was inactive at kLongInactiveChecks consecutive quorum checks.
  bool is_long_inactive() const { return inactive_checks_ >= kLongInactiveChecks; }
  // Whether the follower has replied in this check interval or the previous one. Unlike active(),
  // this is meaningful right after a quorum check.
  bool lately_active() const { return active_ || was_active_; }
  // Call this when the follower is sent a message that needs a reply, or when sending has failed.
  void RestartRetransmitTimer() { retransmit_round_ = Round(); }
  // The first periodic heartbeat round since RestartRetransmitTimer(), or zero if there has been
  // none. A follower that acknowledges this round but not the earlier message has not received the
  // message.
  Round retransmit_round() const { return retransmit_round_; }
  void OnPeriodicHeartbeat(Round round) {
    if (retransmit_round_.IsZero()) retransmit_round_ = round;
  }
  // The newest heartbeat round that the follower has acknowledged.
  Round acked_round() const { return acked_round_; }
  void OnRoundAcked(Round round);

  // The follower's applied index and the number of additional bytes that it accepts, from the reply
  // that arrived last. Replies can be reordered, so both are only hints.
  Index applied() const { return applied_; }
  std::uint64_t capacity() const { return capacity_; }
  void RecordReportedState(Index applied, std::uint64_t capacity) {
    applied_ = applied;
    capacity_ = capacity;
  }
  // Whether the follower has agreed to the current request to hibernate.
  bool agreed_to_hibernate() const { return agreed_to_hibernate_; }
  void set_agreed_to_hibernate(bool agreed) { agreed_to_hibernate_ = agreed; }
  // The priority that the follower last reported. See Raft::SetPriority().
  std::int32_t priority() const { return priority_; }
  void set_priority(std::int32_t priority) { priority_ = priority; }

  void CheckInvariants() const;

 private:
  // An unacknowledged append: the index of its last entry, and its size.
  struct InFlight {
    Index last = {};
    std::size_t bytes = 0;
  };

  static constexpr std::uint8_t kLongInactiveChecks = 10;

  void BecomeProbe(Index next);
  void ClearWindow();

  State state_ = State::kProbe;
  bool probe_sent_ = false;  // In kProbe, probing is paused until the follower replies.
  bool cold_read_pending_ = false;
  bool active_ = false;
  bool was_active_ = false;  // The value of active_ at the last quorum check.
  bool agreed_to_hibernate_ : 1 = false;
  // The follower was behind at the last CheckStalled(), and its match has not advanced since.
  bool was_behind_ : 1 = false;
  bool kept_from_inherited_ = false;  // kept_from_ comes from an earlier leader.
  std::uint8_t inactive_checks_ = 0;  // The number of consecutive quorum checks without a reply.
  std::int32_t priority_ = 0;
  // The follower has the leader's log on disk up to this index, unless it has lost entries and
  // OnEntriesLost() has yet to be called. Invariant: match_ < next_.
  Index match_ = {};
  Index next_ = {};  // The index of the next entry to send.
  Index kept_from_ = {};
  Index sent_commit_ = {};
  Index applied_ = {};
  std::uint64_t capacity_ = kUnlimitedCapacity;
  Round retransmit_round_ = {};
  Round acked_round_ = {};
  // Invariant: empty unless the state is kReplicate, ordered by `last`, and below next_.
  RingQueue<InFlight, 1> inflight_ = {};
  std::size_t inflight_bytes_ = 0;  // Invariant: equals the total size of inflight_.
};

std::string_view ToString(Progress::State state);

}  // namespace rutile::raft
