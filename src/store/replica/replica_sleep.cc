// How a replica sleeps and wakes, and how it learns which other stores live.
//
// Nobody tells a sleeper that a store has died. It looks when it is asked for something, or when
// its turn has come in the Ticker's queue.

#include <algorithm>
#include <utility>

#include "base/diagnostics/probe.h"
#include "store/disk/disk_monitor.h"
#include "store/replica/replica.h"

namespace rutile::store {

void Replica::Start() {
  parts_.executor.Post(WhileAlive([this] { Rouse(); }));
}

bool Replica::NeedsTicks() const { return !retired_ && !raft_.is_quiet(); }

void Replica::KeepTicking() {
  if (ticks_ || !NeedsTicks()) return;
  RUTILE_SOMETIMES(true, "store: a quiet region wakes");
  ticks_ = true;
  heard_leader_ = parts_.clock.Now();  // Nobody had to speak until now.
  parts_.ticker.Add(shared_from_this());
}

// The successor's campaign wakes it. One of its own would only split the vote.
bool Replica::LetsOthersFirst() const {
  return !ticks_ && !raft_.is_leader() && !raft_.leader().IsZero() && IsLeaderGone() &&
         !IsSuccessor();
}

void Replica::Rouse() {
  if (retired_) return;
  HeedLiveness();
  // A new priority wakes the group. That is needed only if leadership may have to move: away from
  // a leader whose disk got worse, or to a follower whose disk got better.
  const DiskCondition disk = parts_.disk_monitor.condition();
  if (raft_.is_leader() ? disk > disk_ : disk < disk_) CheckDisk();
  KeepTicking();
  // The only voter has nobody to wait for.
  if (region_->peers.size() == 1) Handle(raft_.Tick(parts_.clock.Now()));
  if (ticks_ && IsSuccessor()) HastenElection();
}

void Replica::RouseForClient() {
  HeedLiveness();
  if (raft_.is_leader()) return;
  KeepTicking();
  HastenElection();
}

bool Replica::GiveWay() {
  ticks_ = !options_.quiet_groups || !raft_.leader().IsZero() || !parked_writes_.empty() ||
           !parked_reads_.empty();
  return !ticks_;
}

// All who see the same stores alive choose the same voter, and another one for the next region.
bool Replica::IsSuccessor() const {
  const auto rank = [this](const Peer& peer) -> std::uint64_t {
    if (peer.role != PeerRole::kVoter) return 0;
    if (peer.id != self_ && !parts_.beat.IsLive(peer.store)) return 0;
    return SeededRandom(peer.id.value()).Next();
  };
  const auto first = std::ranges::max_element(region_->peers, {}, rank);
  return first != region_->peers.end() && first->id == self_;
}

// Or none is known.
bool Replica::IsLeaderGone() const {
  const std::optional<Peer> leader = addresses_.Find(raft_.leader());
  return !leader || !parts_.beat.IsLive(leader->store);
}

void Replica::HastenElection() {
  if (ticks_ && !retired_) CheckDisk();  // It must not campaign with an outdated priority.
  const Instant now = parts_.clock.Now();
  if (!options_.quiet_groups || retired_ || raft_.is_leader() || now < may_hasten_from_) return;
  if (!IsLeaderGone()) return;
  may_hasten_from_ = now + options_.vote_refusal;
  HeedPledge(now);
  Handle(raft_.Hasten(now));
}

void Replica::HeedLiveness() {
  if (liveness_seen_ != parts_.beat.changes()) TellLiveness();
}

void Replica::TellLiveness() {
  const std::uint64_t seen = std::exchange(liveness_seen_, parts_.beat.changes());
  if (!options_.quiet_groups || retired_) return;
  for (const Peer& peer : region_->peers) {
    if (peer.id == self_) continue;
    const NodeLink::State link = parts_.beat.LinkTo(peer.store).Get();
    // It may be another process by now.
    if (link.died_at > seen || !link.live) {
      Handle(raft_.OnPeerLiveness(parts_.clock.Now(), peer.id, false));
    }
    if (link.live) Handle(raft_.OnPeerLiveness(parts_.clock.Now(), peer.id, true));
  }
}

}  // namespace rutile::store
