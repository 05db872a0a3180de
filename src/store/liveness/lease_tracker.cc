#include "store/liveness/lease_tracker.h"

#include <algorithm>
#include <cstddef>
#include <utility>
#include <vector>

#include "base/diagnostics/probe.h"

namespace rutile::store {

std::uint64_t LeaseTracker::Promise(const raft::Message& message, const Peer& to,
                                    const Region& region, NodeBeat& beat, raft::Raft& raft) {
  if (message.type != raft::MessageType::kHeartbeatReply) return 0;
  if (to.id != raft.leader() || message.term != raft.term()) return 0;
  // An uninitialized peer may be recreated and forget. An impaired one needs heartbeats.
  if (region.IsWaiting() || message.impaired) return 0;
  const NodeLink& link = beat.LinkTo(to.store);
  const std::uint64_t epoch = link.Get().given;
  if (epoch == 0) return 0;
  promise_ = {
      .term = message.term, .peer = to.id, .store = to.store, .link = &link, .epoch = epoch};
  raft.SetBound(true);
  return epoch;
}

void LeaseTracker::Release(raft::Raft& raft) {
  promise_.reset();
  raft.SetBound(false);
}

void LeaseTracker::ReleaseIfExpired(Instant now, raft::Raft& raft) {
  if (!promise_) return;
  const bool has_successor = raft.term() > promise_->term && !raft.leader().IsZero();
  if (has_successor || !promise_->Binds(now)) Release(raft);
}

void LeaseTracker::OnTermOver(Term term, raft::Raft& raft) {
  if (!promise_ || promise_->term != term) return;
  RUTILE_SOMETIMES(true, "store: the store of a former leader frees its follower");
  Release(raft);
}

bool LeaseTracker::OnVoteRequest(const raft::Message& request, raft::Raft& raft) {
  // A leader gives up its lease before it transfers leadership.
  if (!promise_ || request.transfer) return false;
  if (request.from == promise_->peer && request.term > promise_->term) {
    RUTILE_SOMETIMES(true, "store: a leader that campaigns again frees its followers");
    Release(raft);
    return false;
  }
  RUTILE_SOMETIMES(true, "store: a pledge keeps a follower from voting");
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
  if (!raft.is_leader() || !options.quiet_groups) return backing_.reset();
  const LogId since{raft.term(), raft.configuration_since()};
  if (backing_ != nullptr && backing_->since == since) return;
  backing_ = std::make_shared<const Backing>(Backing{.self = raft.id(),
                                                     .since = since,
                                                     .configuration = raft.configuration(),
                                                     .lease = options.lease});
  raft.SetBacked(false);
}

bool LeaseTracker::OnPromise(StoreId from, const raft::Message& message, std::uint64_t epoch,
                             NodeBeat& beat, const raft::Raft& raft) {
  if (backing_ == nullptr || message.term != raft.term()) return false;
  const Pledge* known = backing_->Of(message.from);
  if (known != nullptr && known->epoch == epoch) return false;
  Backing updated = *backing_;
  std::erase_if(updated.pledges, [&](const Pledge& old) { return old.peer == message.from; });
  updated.pledges.push_back({.term = message.term,
                             .peer = message.from,
                             .store = from,
                             .link = &beat.LinkTo(from),
                             .epoch = epoch});
  backing_ = std::make_shared<const Backing>(std::move(updated));
  return true;
}

void LeaseTracker::UpdateBacked(Instant now, const Region& region, const NodeBeat& beat,
                                const ReplicaOptions& options, raft::Raft& raft) const {
  if (backing_ == nullptr) return;
  std::size_t bound = 0;
  const bool all_bound = std::ranges::all_of(region.peers, [&](const Peer& peer) {
    const Pledge* held = backing_->Of(peer.id);
    const bool is_bound =
        peer.id == backing_->self || (held != nullptr && now < held->Confirmed() + options.lease);
    if (is_bound) ++bound;
    return is_bound || !beat.IsLive(peer.store);
  });
  const bool is_settled = raft.configuration_since() <= raft.tail().applied();
  raft.SetBacked(is_settled && all_bound &&
                 (bound == region.peers.size() || now < backing_->LeaseUntil()));
}

}  // namespace rutile::store
