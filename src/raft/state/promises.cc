#include "raft/state/promises.h"

#include <utility>

#include "base/check.h"

namespace rutile::raft {
namespace {

bool IsAcknowledgement(const Message& message) {
  return message.type == MessageType::kAppendReply && !message.rejected;
}

// Returns whether `newer` acknowledges everything that `older` does.
bool Supersedes(const Message& newer, const Message& older) {
  return IsAcknowledgement(newer) && IsAcknowledgement(older) && newer.to == older.to &&
         newer.match >= older.match;
}

}  // namespace

void Promises::Hold(Message&& message, const Mark& mark) {
  if (!mark.index.IsZero()) return HoldAcknowledgement(message, mark);
  RUTILE_CHECK(state_waiters_.empty() || state_waiters_.back().write <= mark.write);
  // Merging bounds the memory when a leader keeps retransmitting to a follower with a slow disk.
  if (!state_waiters_.empty() && state_waiters_.back().write == mark.write &&
      Supersedes(message, state_waiters_.back().message)) {
    state_waiters_.back().message = std::move(message);
    return;
  }
  state_waiters_.emplace_back(std::move(message), mark.write);
}

void Promises::HoldAcknowledgement(const Message& message, const Mark& mark) {
  RUTILE_CHECK(IsAcknowledgement(message), ToString(message));
  RUTILE_CHECK(message.term == mark.term && message.match == mark.index, ToString(message));
  RUTILE_CHECK(log_waiters_.empty() || log_waiters_.back().mark.write <= mark.write);
  // Skip a duplicate of the last acknowledgement.
  if (!log_waiters_.empty() && log_waiters_.back().mark == mark &&
      log_waiters_.back().to == message.to)
    return;
  log_waiters_.emplace_back(message.to, mark);
}

void Promises::ReleaseStateWaiters(WriteNumber durable, Messages& out) {
  Held* held = state_waiters_.begin();
  for (; held != state_waiters_.end() && held->write <= durable; ++held) {
    out.push_back(std::move(held->message));
  }
  if (held == state_waiters_.end()) {
    state_waiters_ = {};  // The list is used about once a term, so its memory is not kept.
  } else if (held != state_waiters_.begin()) {
    state_waiters_.erase(state_waiters_.begin(), held);
  }
}

void Promises::Release(PeerId from, const LogTail& tail, Messages& out) {
  if (!state_waiters_.empty()) ReleaseStateWaiters(tail.durable_write(), out);
  const std::size_t first = out.size();
  while (!log_waiters_.empty() && log_waiters_.front().mark.write <= tail.durable_write()) {
    const Acknowledgement held = log_waiters_.front();
    log_waiters_.pop_front();
    if (!tail.IsCurrent(held.mark)) continue;
    const Index match = held.mark.index;
    if (out.size() > first && out.back().to == held.to && out.back().match <= match) {
      out.back().match = match;
      continue;
    }
    Message& message = out.emplace_back();
    message.type = MessageType::kAppendReply;
    message.from = from;
    message.to = held.to;
    message.term = held.mark.term;
    message.match = match;
  }
}

void Promises::DropAll() {
  state_waiters_ = {};
  log_waiters_.clear();
}

}  // namespace rutile::raft
