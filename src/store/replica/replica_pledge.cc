// Leases by nodes: how a follower gives its pledge and gets free of it, and what a leader makes of
// those that it holds. docs/design/leases.md has the proof.

#include <algorithm>
#include <memory>
#include <utility>

#include "base/diagnostics/probe.h"
#include "store/replica/replica.h"

namespace rutile::store {

// --- Followers.

std::uint64_t Replica::PledgeWith(const raft::Message& message, const Peer& to) {
  if (message.type != raft::MessageType::kHeartbeatReply || !options_.quiet_groups) return 0;
  if (to.id != raft_.leader() || message.term != raft_.term()) return 0;
  // One that waits may be made anew and forget it. One that is impaired needs heartbeats.
  if (region_->IsWaiting() || message.impaired) return 0;
  const NodeLink& link = parts_.beat.LinkTo(to.store);
  const std::uint64_t epoch = link.Get().given;
  if (epoch == 0) return 0;
  pledge_ = {.term = message.term, .peer = to.id, .store = to.store, .link = &link, .epoch = epoch};
  raft_.SetBound(true);
  return epoch;
}

void Replica::EndPledge() {
  pledge_.reset();
  raft_.SetBound(false);
}

void Replica::HeedPledge(Instant now) {
  if (!pledge_) return;
  const bool has_successor = raft_.term() > pledge_->term && !raft_.leader().IsZero();
  if (has_successor || !pledge_->Binds(now)) return EndPledge();
  // An idle leader speaks after one election timeout, to propose sleep.
  const Duration patience =
      options_.tick * (options_.election_ticks + 3 * options_.heartbeat_ticks);
  if (!ticks_ || now - std::max(heard_leader_, asked_leader_) < patience) return;
  asked_leader_ = now;
  host_.Send(pledge_->store, Encode(PledgeQuery{.region = region_id_, .term = pledge_->term}));
}

void Replica::HearCandidate(const raft::Message& message) {
  // Nobody disturbs an election that is under way.
  may_hasten_from_ = parts_.clock.Now() + options_.vote_refusal;
  HeedPledge(parts_.clock.Now());
  if (!pledge_ || message.transfer) return;
  if (message.from == pledge_->peer && message.term > pledge_->term) {
    RUTILE_SOMETIMES(true, "store: a leader that campaigns again frees its followers");
    return EndPledge();
  }
  RUTILE_SOMETIMES(true, "store: a pledge keeps a follower from voting");
  host_.Send(pledge_->store, Encode(PledgeQuery{.region = region_id_, .term = pledge_->term}));
}

void Replica::OnPledgeQuery(const PledgeQuery& query) {
  parts_.executor.Post(WhileAlive([this, query] {
    if (retired_) return;
    if (!query.is_over) return Handle(raft_.Beat(parts_.clock.Now()));
    if (!pledge_ || pledge_->term != query.term) return;
    RUTILE_SOMETIMES(true, "store: the store of a former leader frees its follower");
    EndPledge();
  }));
}

// --- Leaders.

void Replica::RenewBacking() {
  if (!raft_.is_leader() || !options_.quiet_groups) return backing_.reset();
  const LogId since{raft_.term(), raft_.configuration_since()};
  if (backing_ != nullptr && backing_->since == since) return;
  backing_ = std::make_shared<const Backing>(Backing{.self = self_,
                                                     .since = since,
                                                     .configuration = raft_.configuration(),
                                                     .lease = options_.lease});
  raft_.SetBacked(false);
}

void Replica::TakePledge(StoreId from, const raft::Message& message, std::uint64_t epoch) {
  if (backing_ == nullptr || message.term != raft_.term()) return;
  const Pledge* known = backing_->Of(message.from);
  if (known != nullptr && known->epoch == epoch) return;
  Backing more = *backing_;
  std::erase_if(more.pledges, [&](const Pledge& pledge) { return pledge.peer == message.from; });
  more.pledges.push_back({.term = message.term,
                          .peer = message.from,
                          .store = from,
                          .link = &parts_.beat.LinkTo(from),
                          .epoch = epoch});
  backing_ = std::make_shared<const Backing>(std::move(more));
  HeedBacking(parts_.clock.Now());
}

void Replica::HeedBacking(Instant now) {
  if (backing_ == nullptr) return;
  std::size_t bound = 0;
  const bool all_bound = std::ranges::all_of(region_->peers, [&](const Peer& peer) {
    const Pledge* pledge = backing_->Of(peer.id);
    const bool is_bound =
        peer.id == self_ || (pledge != nullptr && now < pledge->Confirmed() + options_.lease);
    if (is_bound) ++bound;
    return is_bound || !parts_.beat.IsLive(peer.store);
  });
  const bool is_settled = raft_.configuration_since() <= raft_.tail().applied();
  raft_.SetBacked(is_settled && all_bound &&
                  (bound == region_->peers.size() || now < backing_->LeaseUntil()));
}

}  // namespace rutile::store
