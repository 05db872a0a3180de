#include "store/liveness/lease_tracker.h"

#include <algorithm>
#include <cstddef>
#include <utility>
#include <vector>

#include "base/diagnostics/probe.h"

namespace rutile::store {

std::uint64_t LeaseTracker::Promise(const raft::Message& message, const Peer& to,
                                    const Region& region, StoreLiveness& liveness,
                                    raft::Raft& raft) {
  if (message.type != raft::MessageType::kHeartbeatReply) return 0;
  if (to.id != raft.leader() || message.term != raft.term()) return 0;
  // An uninitialized peer may be recreated and forget its promise. An impaired peer needs
  // heartbeats.
  if (region.IsUninitialized() || message.impaired) return 0;
  const StoreLink& link = liveness.LinkTo(to.store);
  const std::uint64_t epoch = link.Get().given_epoch;
  if (epoch == 0) return 0;
  promise_ = {
      .term = message.term, .peer = to.id, .store = to.store, .link = &link, .epoch = epoch};
  raft.SetLeasePromised(true);
  return epoch;
}

void LeaseTracker::Release(raft::Raft& raft) {
  promise_.reset();
  raft.SetLeasePromised(false);
}

void LeaseTracker::ReleaseIfExpired(Instant now, raft::Raft& raft) {
  if (!promise_) return;
  const bool has_successor = raft.term() > promise_->term && !raft.leader().IsZero();
  if (has_successor || !promise_->IsBinding(now)) Release(raft);
}

void LeaseTracker::OnTermOver(Term term, raft::Raft& raft) {
  if (!promise_ || promise_->term != term) return;
  RUTILE_SOMETIMES(true, "store: the store of a former leader releases a lease promise");
  Release(raft);
}

bool LeaseTracker::OnVoteRequest(const raft::Message& request, raft::Raft& raft) {
  // A leader gives up its lease before it transfers leadership.
  if (!promise_ || request.transfer) return false;
  if (request.from == promise_->peer && request.term > promise_->term) {
    RUTILE_SOMETIMES(true, "store: a former leader's campaign releases a lease promise");
    Release(raft);
    return false;
  }
  RUTILE_SOMETIMES(true, "store: a lease promise blocks a vote");
  return true;
}

bool LeaseTracker::PollQuery(Instant now, Instant leader_contact, const ReplicaOptions& options) {
  if (!promise_) return false;
  // Even an idle leader sends a heartbeat after one election timeout, to propose hibernation.
  const Duration timeout = options.tick * (options.election_ticks + 3 * options.heartbeat_ticks);
  if (now - std::max(leader_contact, queried_at_) < timeout) return false;
  queried_at_ = now;
  return true;
}

void LeaseTracker::ResetIfOutdated(const ReplicaOptions& options, raft::Raft& raft) {
  if (!raft.is_leader() || !options.hibernate_regions) return quorum_.reset();
  const LogId since{raft.term(), raft.configuration_since()};
  if (quorum_ != nullptr && quorum_since_ == since) return;
  quorum_since_ = since;
  quorum_ = std::make_shared<const LeaseQuorum>(LeaseQuorum{
      .self = raft.id(), .configuration = raft.configuration(), .lease = options.lease});
  raft.SetLeaseQuorum(false);
}

bool LeaseTracker::OnPromise(StoreId from, const raft::Message& message, std::uint64_t epoch,
                             StoreLiveness& liveness, const raft::Raft& raft) {
  if (quorum_ == nullptr || message.term != raft.term()) return false;
  const LeasePromise* known = quorum_->Find(message.from);
  if (known != nullptr && known->epoch == epoch) return false;
  LeaseQuorum updated = *quorum_;
  std::erase_if(updated.promises,
                [&](const LeasePromise& old) { return old.peer == message.from; });
  updated.promises.push_back({.term = message.term,
                              .peer = message.from,
                              .store = from,
                              .link = &liveness.LinkTo(from),
                              .epoch = epoch});
  quorum_ = std::make_shared<const LeaseQuorum>(std::move(updated));
  return true;
}

void LeaseTracker::UpdateLeaseQuorum(Instant now, const Region& region,
                                     const StoreLiveness& liveness, const ReplicaOptions& options,
                                     raft::Raft& raft) const {
  if (quorum_ == nullptr) return;
  std::size_t bound = 0;
  const bool all_bound = std::ranges::all_of(region.peers, [&](const Peer& peer) {
    const LeasePromise* held = quorum_->Find(peer.id);
    const bool is_bound =
        peer.id == quorum_->self || (held != nullptr && now < held->ConfirmedAt() + options.lease);
    if (is_bound) ++bound;
    return is_bound || !liveness.IsLive(peer.store);
  });
  const bool is_settled = raft.configuration_since() <= raft.tail().applied();
  raft.SetLeaseQuorum(is_settled && all_bound &&
                      (bound == region.peers.size() || now < quorum_->LeaseUntil()));
}

}  // namespace rutile::store
