#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

#include "base/check.h"
#include "base/small_vector.h"
#include "raft/observer.h"
#include "raft/raft.h"
#include "raft/state/backpressure.h"
#include "raft/state/configuration_history.h"
#include "raft/state/durable_state.h"

namespace rutile::raft {

// The state that a peer has in every role (Raft, figure 2), and the path by which changes to it
// leave the core. It knows nothing about elections or replication.
//
// The handlers of a call only change this state and queue messages. Flush() then derives the call's
// write, its acknowledgements and the entries to apply from the final state. No handler can
// therefore dispatch an entry that the same message truncates, or acknowledge one too early.
//
// A *promise* is a message that asserts durable state, such as a vote or an acknowledgement. It is
// unrelated to the lease promises of the store.
//
// Not thread-safe: owned by Raft::Core, which lends it to its other components for each call.
class LocalPeer {
 public:
  // A message that may be sent only when the hard state and the log up to `covers` are durable.
  struct QueuedPromise {
    Message message = {};
    Index covers = {};
  };
  // The output of one call. It lives on the caller's stack, so an idle peer does not pay for it.
  struct Output {
    explicit Output(Effects& result) : effects(result) {}
    Effects& effects;
    SmallVector<QueuedPromise, 1> promises;
  };

  // The configuration history starts at the applied index. The caller must pass the entries above
  // it to FollowConfigurations().
  LocalPeer(const Options& options, Raft::Start start, Instant now);

  // --- Reading.

  const Options& options() const { return options_; }
  Limits limits() const;
  PeerId id() const { return options_.id; }
  Instant now() const { return now_; }  // The time of the current or the last call.
  Role role() const { return role_; }
  PeerId leader() const { return leader_; }
  const HardState& hard_state() const { return durable_.hard_state(); }
  Term term() const { return hard_state().term; }
  bool impaired() const { return durable_.impaired(); }
  const LogTail& tail() const { return tail_; }
  const ConfigurationHistory& configurations() const { return configurations_; }
  const Configuration& configuration() const { return configurations_.current(); }
  // Returns whether this peer leads and has committed an entry of its own term.
  bool HasCommittedInTerm() const {
    return role_ == Role::kLeader && tail_.TermAt(tail_.committed()) == std::optional(term());
  }
  bool IsVoteDurable() const { return durable_.IsDurable(tail_); }
  bool holds_messages() const { return durable_.holds_messages(); }
  // Returns whether the backlog of the log writer and of apply has reached its limit.
  bool IsBacklogged() const { return backpressure_.bytes() >= options_.max_backlog_bytes; }
  // Returns whether the whole log is durable and applied.
  bool IsDrained() const;

  // --- Beginning and ending a call. Methods that send or report a change require an open call.

  void BeginCall(Instant now, Output& output) {
    RUTILE_CHECK(now >= now_, "the monotonic time went backwards");
    now_ = now;
    output_ = &output;
  }
  // Submits the write, sends or holds the queued promises, and dispatches committed entries.
  void Flush();
  void EndCall() { output_ = nullptr; }

  // --- Changing the state.

  LogTail& tail() { return tail_; }
  void set_priority(std::int32_t priority) { options_.priority = priority; }
  void SetLimits(const Limits& limits);
  // Sets the role and the leader together, and reports a state change.
  void SetRole(Role role, PeerId leader);
  // Moves to a higher term, which drops all promises of the old one. `vote` may be zero.
  void EnterTerm(Term term, PeerId vote);
  void Vote(PeerId candidate) { durable_.Vote(candidate); }
  void ForgetImpairment() { durable_.ForgetImpairment(); }
  // Adopts the configuration in the entry that this peer, as the leader, has just appended.
  void AdoptConfiguration(const Configuration& configuration);
  // Updates the configurations after a truncation or after `entries` were appended.
  [[nodiscard]] ConfigurationHistory::Update FollowConfigurations(const Entries& entries) {
    return configurations_.Follow(tail_, entries);
  }
  // Resets the log and the configuration to the snapshot, and asks the host to install it.
  void InstallSnapshot(const SnapshotMeta& snapshot);
  // Sends the promises that waited for this write. Returns whether the durable index advanced.
  bool OnDurable(const Mark& mark);
  void OnApplied(Index index);
  // These two need no open call; see Raft::CompactTo().
  void CompactTo(Index index);
  std::size_t Evict(std::size_t keep_bytes);

  // --- Sending.

  Effects& effects() { return output_->effects; }
  // Returns a message from this peer in its current term.
  Message MakeMessage(MessageType type, PeerId to) const;
  // Sends a message that does not depend on anything being durable.
  void Send(Message&& message) { effects().messages.push_back(std::move(message)); }
  // Sends a new message and returns it for the caller to fill in. The reference is valid until the
  // next send.
  Message& Send(MessageType type, PeerId to);
  // Sends `message` once the hard state and the log up to `covers` are durable, unless a new term
  // or a truncation makes it untrue first. All votes and acknowledgements go through here.
  void Promise(Message&& message, Index covers = {}) {
    output_->promises.emplace_back(std::move(message), covers);
  }
  // Promises a new message and returns it for the caller to fill in. The reference is valid until
  // the next promise.
  Message& Promise(MessageType type, PeerId to, Index covers = {});
  // Promises `to` that the log up to `match` is durable.
  void Acknowledge(PeerId to, Index match) {
    Promise(MessageType::kAppendReply, to, match).match = match;
  }
  void DropPromises();

  // --- Reporting to Options::observer.

  CoreView View() const;
  void Notify(CoreChange change) const {
    if (options_.observer != nullptr) options_.observer->OnChange(View(), change);
  }

 private:
  void FillHeader(Message& message, MessageType type, PeerId to) const {
    message.type = type;
    message.from = id();
    message.to = to;
    message.term = term();
  }
  // Adds the applied index, the free capacity and the impairment to the replies of this call.
  void AnnotateReplies();

  Options options_;  // The limits and the priority can change at run time.
  Instant now_;
  // The only copy of the log's entries, terms and cursors. Invariant: last().term <= term().
  LogTail tail_;
  DurableState durable_;
  ConfigurationHistory configurations_;
  // The attribute lets role_ use this member's padding. A node holds many thousands of peers.
  [[no_unique_address]] Backpressure backpressure_;
  Role role_ = Role::kFollower;
  PeerId leader_ = {};        // Zero if unknown. Invariant: equals id() exactly on a leader.
  Output* output_ = nullptr;  // Null between calls.
};

}  // namespace rutile::raft
