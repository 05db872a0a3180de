#pragma once

#include <optional>

#include "raft/log_tail.h"
#include "raft/raft.h"
#include "raft/state/promises.h"
#include "raft/types.h"

namespace rutile::raft {

// A peer's hard state, and the messages that wait for it or for the log to reach the disk.
//
// A peer acknowledges or votes only when the state behind its message is durable and still current.
// Every such message passes through SendWhenDurable(), which holds it until the write that it
// depends on completes. A new term drops all held messages, and a truncation drops those that
// acknowledge a removed entry.
//
// The hard state also records whether the peer is *impaired*: its disk has lost entries that it had
// acknowledged, up to HardState::impaired_until. Others may count on those entries, so an impaired
// peer does not campaign, and compares a candidate's log with the one that it had. It still accepts
// entries and answers heartbeats, which says nothing about what it lost. docs/internals/raft.md has
// the full argument.
//
// Not thread-safe: owned by LocalPeer.
class DurableState {
 public:
  // `recovered` is already on disk.
  explicit DurableState(const HardState& recovered) : state_(recovered), submitted_(recovered) {}

  const HardState& hard_state() const { return state_; }
  bool impaired() const { return state_.impaired_until.has_value(); }
  bool holds_messages() const { return promises_.size() != 0; }
  // Returns whether the newest term, vote and log reset that TakeWrite() has submitted are on disk.
  bool IsDurable(const LogTail& tail) const { return state_write_ <= tail.durable_write(); }

  // Moves to a higher term and drops the messages of the old one. `vote` may be zero.
  void EnterTerm(Term term, PeerId vote);
  void Vote(PeerId candidate) { state_.vote = candidate; }
  // Ends the impairment if the log on disk is as up to date as the lost one, in the order by which
  // votes compare logs. Returns whether it did. Requires impaired().
  bool MaybeEndImpairment(const LogTail& tail);
  // Ends the impairment although the entries are still lost. Only unsafe recovery may do this.
  void ForgetImpairment() { state_.impaired_until.reset(); }

  // Fills `out` if the tail or the hard state has anything to persist.
  void TakeWrite(LogTail& tail, std::optional<LogWrite>& out) {
    state_.commit = tail.committed();
    const bool new_state = state_.term != submitted_.term || state_.vote != submitted_.vote ||
                           state_.impaired_until != submitted_.impaired_until;
    if (new_state || tail.HasWrite()) Submit(tail, new_state, out);
  }
  // Moves `message` to `out` if the hard state and the log up to `covers` are durable, and holds it
  // otherwise. Requires that TakeWrite() has taken all that the message depends on.
  void SendWhenDurable(Message&& message, Index covers, const LogTail& tail, Messages& out);
  // Moves the held messages whose write has completed to `out`.
  void Release(PeerId from, const LogTail& tail, Messages& out) {
    promises_.Release(from, tail, out);
  }
  void DropMessages() { promises_.DropAll(); }

 private:
  void Submit(LogTail& tail, bool new_state, std::optional<LogWrite>& out);

  HardState state_;
  // The hard state in the newest write that carried one. Invariant: submitted_.term <= state_.term.
  HardState submitted_;
  // The write that every message of this term waits for: the newest one that changed the term, the
  // vote or the impairment, or that reset the log.
  WriteNumber state_write_ = {};
  Promises promises_ = {};
};

}  // namespace rutile::raft
