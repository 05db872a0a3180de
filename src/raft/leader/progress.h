#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "raft/ring_queue.h"
#include "raft/types.h"

namespace rutile::raft {

// What a leader knows of one follower, and how much it may send.
//
//   kProbe      where the logs agree is not known: one append at a time, and the next only after
//               an answer of any kind
//   kReplicate  appends follow each other without waiting, within a window
//   kSnapshot   what the follower needs is compacted: nothing is sent until it, or the host, tells
//
// What it says that it takes bounds the window further. kProbe goes on with empty appends when that
// is nothing.
//
// Laws: match < next; the follower's log is, or was (OnLost), durable and ours up to match; every
// state is left by an answer, a heartbeat's answer or the host's report, so that none can last for
// ever.
class Progress {
 public:
  enum class State : std::uint8_t { kProbe, kReplicate, kSnapshot };

  struct Window {
    std::size_t messages = 0;
    std::size_t bytes = 0;
  };

  // A follower of whom nothing is known, to be probed at `next`.
  explicit Progress(Index next) : next_(next) {}

  Index match() const { return match_; }
  Index next() const { return next_; }
  State state() const { return state_; }
  std::size_t inflight() const { return inflight_.size(); }
  std::size_t inflight_bytes() const { return inflight_bytes_; }

  // Whether an append with entries may be sent now.
  bool CanSend(const Window& window) const;

  // An append up to `last` of so many bytes left. Not for the empty appends that only ask.
  void OnSent(Index last, std::size_t bytes);
  // The follower has our log durably up to `match`; our log begins after `base`. Late and repeated
  // answers are harmless.
  void OnAccepted(Index match, Index base);
  // The follower has not what we took to be the entry at `rejected`; the logs agree at `agreement`
  // at most. Returns false for an answer that is out of date.
  bool OnRejected(Index rejected, Index agreement);
  // The follower has lost what it had acknowledged beyond `agreement`, or had when it said so.
  void OnLost(Index agreement);
  // It lives, and has not answered what it was asked: a probe may be repeated.
  void OnSignOfLife() { probe_sent_ = false; }
  // What is on its way may be lost.
  void OnUnreachable();

  // The snapshot will be of `applied` at least.
  void BecomeSnapshot(Index applied);
  // The snapshot up to `index` was sent, or (zero) was given up: probe, after the next sign of
  // life.
  void OnSnapshotSent(Index index);

  // While it takes a snapshot, and until it has caught up behind it, the log is kept for it from
  // here on. Zero: no more than for others.
  Index kept_from() const {
    return kept_from_.IsZero() ? kept_from_ : std::max(kept_from_, match_);
  }
  // An earlier leader has kept the log for somebody, perhaps for this one, whose snapshot may still
  // be on its way: what becomes of our own attempts to send it another ends nothing.
  void InheritKept(Index from);
  // `committed`, `last`: of the leader.
  bool HasCaughtUp(Index committed, Index last) const;
  void EndKeeping();

  // One read of cold entries at a time; nothing is sent meanwhile.
  bool reading() const { return reading_; }
  void set_reading(bool reading) { reading_ = reading; }
  // Lets the next attempt wait for a sign of life. kProbe only.
  void Pause();

  // The commit index that it was told last, by an append or a heartbeat that may be lost.
  Index told_commit() const { return told_commit_; }
  void set_told_commit(Index commit) { told_commit_ = commit; }

  // Has answered since the leader last looked (CheckQuorum).
  bool active() const { return active_; }
  void set_active(bool active) { active_ = active; }
  void OnLookedAt();
  void OnNodeDied() { active_ = was_active_ = false; }
  // Whether it has lacked some of a log that ends at `last` since the last call, and taken nothing.
  bool IsStalled(Index last);
  // At many looks in a row nobody had answered.
  bool is_long_silent() const { return silent_looks_ >= kLongSilence; }
  // Since the leader looked for the last time but one: just after it has looked, nobody is active.
  bool lately_active() const { return active_ || was_active_; }
  // Call this when the follower is sent something to answer, or an attempt to send has failed.
  void RestartRetransmitTimer() { beat_since_ = Round(); }
  // The first periodic heartbeat round after that call, or zero before it. A follower that answers
  // this round but not the earlier message has not received the message.
  Round beat_since() const { return beat_since_; }
  void NoteBeat(Round round) {
    if (beat_since_.IsZero()) beat_since_ = round;
  }
  // The newest heartbeat round that it has answered.
  Round answered_round() const { return answered_round_; }
  void OnRoundAnswered(Round round);

  // How far it has applied, and how many bytes of entries it takes, by its newest answer. Answers
  // come out of order: neither is more than a hint.
  Index applied() const { return applied_; }
  std::uint64_t room() const { return room_; }
  void NoteStanding(Index applied, std::uint64_t room) {
    applied_ = applied;
    room_ = room;
  }
  // Has stopped its clock in the newest round that proposed it.
  bool agreed() const { return agreed_; }
  void set_agreed(bool agreed) { agreed_ = agreed; }
  // As it has told; see Raft::SetPriority().
  std::int32_t priority() const { return priority_; }
  void set_priority(std::int32_t priority) { priority_ = priority; }

  void CheckInvariants() const;

 private:
  struct InFlight {
    Index last = {};
    std::size_t bytes = 0;
  };

  static constexpr std::uint8_t kLongSilence = 10;

  void BecomeProbe(Index next);
  void ClearWindow();

  State state_ = State::kProbe;
  bool probe_sent_ = false;  // kProbe: the one append is on its way.
  bool reading_ = false;
  bool active_ = false;
  bool was_active_ = false;
  bool agreed_ : 1 = false;
  bool awaited_ : 1 =
      false;                // It lacked entries at the last IsStalled(), and has taken none since.
  bool inherited_ = false;  // kept_from_ is.
  std::uint8_t silent_looks_ = 0;
  std::int32_t priority_ = 0;
  Index match_ = {};
  Index next_ = {};
  Index kept_from_ = {};
  Index told_commit_ = {};
  Index applied_ = {};
  std::uint64_t room_ = kAnyRoom;
  Round beat_since_ = {};
  Round answered_round_ = {};
  RingQueue<InFlight, 1> inflight_ = {};  // kReplicate only; `last` rises.
  std::size_t inflight_bytes_ = 0;
};

std::string_view ToString(Progress::State state);

}  // namespace rutile::raft
