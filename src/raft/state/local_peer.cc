#include "raft/state/local_peer.h"

#include <algorithm>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"

namespace rutile::raft {

LocalPeer::LocalPeer(const Options& options, Raft::Start start, Instant now)
    : options_(options),
      now_(now),
      tail_(std::move(start.tail)),
      durable_(start.hard_state),
      configurations_({*tail_.TermAt(tail_.applied()), tail_.applied()},
                      std::move(start.configuration)) {
  RUTILE_CHECK(!options_.id.IsZero());
  RUTILE_CHECK(options_.heartbeat_ticks > 0);
  RUTILE_CHECK(options_.heartbeat_ticks < options_.election_ticks);
  RUTILE_CHECK(options_.lease < options_.vote_refusal);
  RUTILE_CHECK(options_.max_inflight_messages > 0 && options_.max_inflight_bytes > 0);
  RUTILE_CHECK(tail_.last().term <= term(), "the log is ahead of the hard state");
  RUTILE_CHECK(configuration().IsValid(), ToString(configuration()));
}

Limits LocalPeer::limits() const {
  return {.max_inflight_messages = options_.max_inflight_messages,
          .max_inflight_bytes = options_.max_inflight_bytes,
          .max_append_bytes = options_.max_append_bytes,
          .max_uncommitted_bytes = options_.max_uncommitted_bytes,
          .max_backlog_bytes = options_.max_backlog_bytes};
}

bool LocalPeer::IsDrained() const {
  const Index last = tail_.last().index;
  return tail_.applied() == last && tail_.durable() == last && backpressure_.bytes() == 0;
}

void LocalPeer::Flush() {
  Effects& out = effects();
  // This comes before the write, so that later votes wait for the hard state that records it.
  if (impaired() && durable_.MaybeEndImpairment(tail_)) out.state_changed = true;
  durable_.TakeWrite(tail_, out.write);

  // A leader that was told to slow down need not wait for its next heartbeat to learn this.
  const bool recovered = backpressure_.TakeRecovery(options_.max_backlog_bytes);
  if (recovered && !leader_.IsZero() && leader_ != id()) {
    RUTILE_SOMETIMES(true, "raft: a throttled follower accepts entries again");
    Acknowledge(leader_, tail_.committed());
  }
  for (auto& [message, covers] : output_->promises) {
    durable_.SendWhenDurable(std::move(message), covers, tail_, out.messages);
  }

  // This is the only place that dispatches entries to apply. The tail decides each time whether
  // they may be applied before they are durable; no limit is stored.
  const std::size_t max_dispatch_bytes =
      RUTILE_BUGGIFY("buggify raft: one entry is handed out") ? 0 : options_.max_hand_out_bytes;
  tail_.DispatchToApply({.is_leader = role_ == Role::kLeader,
                         .term = term(),
                         .before_durable = options_.apply_before_durable,
                         .max_bytes = max_dispatch_bytes},
                        out.committed);
  RUTILE_SOMETIMES(tail_.applying() > tail_.durable(),
                   "raft: an entry is dispatched to apply before it is durable");

  if (out.write) backpressure_.OnSubmitted(out.write->log);
  if (!out.committed.empty()) backpressure_.OnDispatched(out.committed);
  if (role_ != Role::kLeader && !out.messages.empty()) AnnotateReplies();
}

void LocalPeer::AnnotateReplies() {
  const std::uint64_t capacity = backpressure_.FreeCapacity(options_.max_backlog_bytes);
  for (Message& message : effects().messages) {
    if (message.type != MessageType::kAppendReply && message.type != MessageType::kHeartbeatReply) {
      continue;
    }
    message.applied = tail_.applied();
    message.room = capacity;
    message.impaired = impaired();
    backpressure_.OnAdvertised(capacity);
  }
}

void LocalPeer::SetLimits(const Limits& limits) {
  options_.max_inflight_messages = std::max<std::size_t>(1, limits.max_inflight_messages);
  options_.max_inflight_bytes = std::max<std::size_t>(1, limits.max_inflight_bytes);
  options_.max_append_bytes = limits.max_append_bytes;
  options_.max_uncommitted_bytes = std::max<std::size_t>(1, limits.max_uncommitted_bytes);
  options_.max_backlog_bytes = std::max<std::size_t>(1, limits.max_backlog_bytes);
}

void LocalPeer::SetRole(Role role, PeerId leader) {
  role_ = role;
  leader_ = leader;
  effects().state_changed = true;
}

void LocalPeer::EnterTerm(Term term, PeerId vote) {
  durable_.EnterTerm(term, vote);
  output_->promises.clear();
}

void LocalPeer::AdoptConfiguration(const Configuration& configuration) {
  configurations_.Append(tail_.last(), configuration);
  effects().state_changed = true;
}

// LogTail::Recover() performs the same reset when a restart finds more applied than durable.
void LocalPeer::InstallSnapshot(const SnapshotMeta& snapshot) {
  tail_.Reset(snapshot.id);
  backpressure_.OnSnapshot();
  configurations_.Reset(snapshot);
  effects().state_changed = true;
  effects().install = snapshot;
}

// The write token carries (term, epoch, index), so the tail ignores entries that were truncated
// after the write was issued.
bool LocalPeer::OnDurable(const Mark& mark) {
  RUTILE_SOMETIMES(mark.epoch < tail_.epoch(), "raft: a write completes after a truncation");
  RUTILE_SOMETIMES(mark.term < term(), "raft: a write of an older term completes");
  const bool advanced = tail_.OnDurable(mark);
  backpressure_.OnDurable(tail_.durable_write());
  durable_.Release(id(), tail_, effects().messages);
  return advanced;
}

void LocalPeer::OnApplied(Index index) {
  // Entries that were dispatched before a reset can complete after it.
  RUTILE_SOMETIMES(index <= tail_.applied(), "raft: an apply completion arrives after a log reset");
  if (index > tail_.applied() && index <= tail_.applying()) tail_.OnApplied(index);
  backpressure_.OnApplied(tail_.applied());
}

void LocalPeer::CompactTo(Index index) {
  tail_.CompactTo(std::min({index, tail_.applied(), tail_.durable()}));
  configurations_.CompactTo(tail_.base().index);
  if (options_.observer != nullptr) options_.observer->OnLetGo(View());
}

std::size_t LocalPeer::Evict(std::size_t keep_bytes) {
  const std::size_t freed = tail_.Evict(keep_bytes);
  if (freed > 0 && options_.observer != nullptr) options_.observer->OnLetGo(View());
  return freed;
}

Message LocalPeer::MakeMessage(MessageType type, PeerId to) const {
  Message message;
  FillHeader(message, type, to);
  return message;
}

Message& LocalPeer::Send(MessageType type, PeerId to) {
  Message& message = effects().messages.emplace_back();
  FillHeader(message, type, to);
  return message;
}

Message& LocalPeer::Promise(MessageType type, PeerId to, Index covers) {
  QueuedPromise& promise = output_->promises.emplace_back();
  promise.covers = covers;
  FillHeader(promise.message, type, to);
  return promise.message;
}

void LocalPeer::DropPromises() {
  durable_.DropMessages();
  output_->promises.clear();
}

CoreView LocalPeer::View() const {
  return {.id = id(),
          .term = term(),
          .vote = hard_state().vote,
          .impaired = impaired(),
          .role = role_,
          .leader = leader_,
          .base = tail_.base(),
          .last = tail_.last(),
          .applied = tail_.applied(),
          .applying = tail_.applying(),
          .committed = tail_.committed(),
          .durable = tail_.durable(),
          .submitted = tail_.submitted(),
          .first_resident = tail_.first_resident(),
          .resident_bytes = tail_.resident_bytes(),
          .apply_before_durable = options_.apply_before_durable,
          .configuration = &configuration(),
          .base_configuration = &configurations_.oldest(),
          .tail = &tail_};
}

}  // namespace rutile::raft
