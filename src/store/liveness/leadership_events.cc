#include "store/liveness/leadership_events.h"

#include <string>
#include <utility>

#include "base/check.h"
#include "base/diagnostics/event.h"
#include "store/admin/split.h"

namespace rutile::store {
namespace {

std::string_view DescribeTransferReason(TransferReason reason) {
  switch (reason) {
    case TransferReason::kRequest: return "requested";
    case TransferReason::kBalance: return "balance";
    case TransferReason::kSlowDisk: return "slow disk";
    case TransferReason::kDrain: return "drain";
    case TransferReason::kShutdown: return "shutdown";
    case TransferReason::kWrongClock: return "wrong clock";
    case TransferReason::kMove: return "replica move";
  }
  RUTILE_UNREACHABLE();
}

// Returns zero if the peer is unknown.
StoreId StoreOfPeer(const GroupMembers& members, PeerId peer) {
  return members.Find(peer).value_or(Peer()).store;
}

// Placement's events have messages of their own, so that they are never part of a summary.
std::string LeaderMessage(const GroupMembers& members, std::string_view what) {
  return (members.region_id() == kPlacementRegion ? "placement leader " : "leader ") +
         std::string(what);
}

}  // namespace

void LeadershipEvents::OnTransferRequested(PeerId to, TransferReason reason) {
  requested_to_ = to;
  requested_reason_ = reason;
}

void LeadershipEvents::OnSend(const raft::Message& message, const Context& context) {
  if (message.type == raft::MessageType::kVote) {
    is_transfer_election_ = message.transfer;
  } else if (!std::exchange(has_handed_over_, true)) {
    RUTILE_EVENT(context.logger, kInfo, kTransfer, LeaderMessage(context.members, "transferred"),
                 ExplainTransfer(message.to, context),
                 {"region", ToString(context.members.region_id())},
                 {"to_store", ToString(StoreOfPeer(context.members, message.to))},
                 {"term", ToString(context.raft.term())});
  }
}

std::string_view LeadershipEvents::ExplainTransfer(PeerId to, const Context& context) const {
  const bool is_requested = to == requested_to_;
  // The balancer also moves leaders off an ailing store, and the ailment is the better reason.
  if (is_requested && requested_reason_ != TransferReason::kBalance) {
    return DescribeTransferReason(requested_reason_);
  }
  if (!context.ailment.empty()) return context.ailment;
  if (is_requested) return DescribeTransferReason(requested_reason_);
  return context.raft.is_leader() ? "election priority" : "membership change";
}

void LeadershipEvents::OnStateChanged(const Context& context) {
  const raft::Raft& raft = context.raft;
  if (raft.is_leader() && led_term_ != raft.term()) {
    ReportElection(context);
    *this = LeadershipEvents();
    led_term_ = raft.term();
  } else if (!raft.is_leader() && std::exchange(led_term_, Term()) == raft.term() &&
             !raft.term().IsZero() && !has_handed_over_ && !raft.poisoned()) {
    RUTILE_EVENT(context.logger, kInfo, kElection, LeaderMessage(context.members, "stepped down"),
                 "no contact with a quorum", {"region", ToString(context.members.region_id())},
                 {"term", ToString(raft.term())});
  }
  if (!raft.leader().IsZero()) last_leader_ = raft.leader();
}

void LeadershipEvents::ReportElection(const Context& context) const {
  const std::string message = LeaderMessage(context.members, "elected");
  const LogField region{"region", ToString(context.members.region_id())};
  const LogField term{"term", ToString(context.raft.term())};
  if (last_leader_.IsZero() || last_leader_ == context.members.self()) {
    // The log of a new region has only the entry that the new leader has just appended.
    const bool is_new = context.raft.tail().last().index <= kInitialLogId.index.Next();
    const bool is_child = context.members.region_id() > kFirstUserRegion;
    const char* const first_reason = !is_new ? "restart" : is_child ? "split" : "new cluster";
    RUTILE_EVENT(context.logger, kInfo, kElection, message,
                 last_leader_.IsZero() ? first_reason : "quorum regained", region, term);
    return;
  }
  const StoreId old_store = StoreOfPeer(context.members, last_leader_);
  const LogField from{"from_store", ToString(old_store)};
  if (is_transfer_election_) {
    RUTILE_EVENT(context.logger, kInfo, kElection, message, "leader transfer", region, term, from);
    return;
  }
  // A hibernated follower hears only from the leader's store, not from the leader.
  const std::optional<Instant> disconnected = context.liveness.SilentSince(old_store);
  const Duration silence = context.now - disconnected.value_or(context.leader_contact);
  RUTILE_EVENT(context.logger, kInfo, kElection, message,
               disconnected ? "leader's node is disconnected" : "election timeout", region, term,
               from, {"silent_ms", std::to_string(ToMilliseconds(silence))});
}

}  // namespace rutile::store
