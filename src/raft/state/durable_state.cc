#include "raft/state/durable_state.h"

#include <utility>

#include "base/check.h"
#include "base/diagnostics/probe.h"

namespace rutile::raft {
namespace {

// Lets std::optional construct a LogWrite in place without zeroing it first, which would cost more
// than filling it in.
struct NewWrite {
  operator LogWrite() const {  // NOLINT(google-explicit-constructor)
    LogWrite write;
    return write;
  }
};

}  // namespace

void DurableState::EnterTerm(Term term, PeerId vote) {
  RUTILE_CHECK(term > state_.term, ToString(state_));
  state_.term = term;
  state_.vote = vote;
  DropMessages();
}

// Reaching the leader's commit index would not be enough. This peer may have acknowledged more than
// that to the same leader, which can count the acknowledgement whenever its own disk is ready.
bool DurableState::MaybeEndImpairment(const LogTail& tail) {
  const Index durable = tail.durable();
  if (LogId{tail.TermAt(durable).value_or(Term()), durable} < *state_.impaired_until) return false;
  RUTILE_SOMETIMES(true, "raft: an impaired peer has recovered its lost entries");
  state_.impaired_until.reset();
  return true;
}

void DurableState::Submit(LogTail& tail, bool new_state, std::optional<LogWrite>& out) {
  const bool reset = tail.reset_pending();
  LogWrite& write = out.emplace(NewWrite());
  tail.TakeWrite(state_.term, write.log);
  // A new commit index does not cause a write, but is included in the next one.
  if (state_ != submitted_) {
    write.hard_state = submitted_ = state_;
  }
  if (new_state || reset) state_write_ = write.log.mark.write;
}

void DurableState::SendWhenDurable(Message&& message, Index covers, const LogTail& tail,
                                   Messages& out) {
  RUTILE_CHECK(covers <= tail.last().index, ToString(message));
  // An entry that is not on disk yet is in the newest write at the latest.
  const bool log_waits = covers > tail.durable();
  if (!log_waits && IsDurable(tail)) return out.push_back(std::move(message));
  promises_.Hold(std::move(message), {.term = state_.term,
                                      .epoch = tail.epoch(),
                                      .index = log_waits ? covers : Index(),
                                      .write = log_waits ? tail.issued_write() : state_write_});
}

}  // namespace rutile::raft
