// What a replica does when the disk has damaged its data: it gives up all that it has but its
// promises, and gets the rest back from its peers as a snapshot.
//
//   - a leader hands over first, by its priority: see WatchLog();
//   - while the damaged SST is in place, it asks the leader to confirm an intact copy, so that
//     DamageRepair may drop the SST;
//   - a follower asks the leader whether the others can do without it for a while. Where they
//     cannot, or there are no others, it goes on with what can be read, and asks again;
//   - then it stops, as one that was removed does, and its store empties it and lets it begin anew.
//     It is impaired then (HardState::impaired_until) until its log is where it was, so the others
//     can go on counting on all that it has ever acknowledged.

#include <algorithm>
#include <utility>

#include "base/diagnostics/probe.h"
#include "store/admin/member_change.h"
#include "store/repair/log_repair.h"
#include "store/replica/replica.h"

namespace rutile::store {
namespace {

constexpr Duration kRebuildQueryInterval = Seconds(1);
// By then a leader knows of what a peer has given up, or that it is silent.
constexpr Duration kOneAfterTheOther = Seconds(20);

Index MatchOf(const raft::Raft& leader, PeerId peer) {
  for (const raft::PeerStatus& status : leader.Peers()) {
    if (status.id == peer) return status.match;
  }
  return {};
}

// Whether the region has enough voters for a rebuild, and none of their nodes is down. Replicas
// that only lag, or are being rebuilt, may themselves be waiting for a damaged SST to be dropped.
bool AreAllVotersUp(const Region& region, const LeaderView& view, const NodeBeat& beat) {
  std::size_t voters = 0;
  for (const Peer& peer : region.peers) {
    if (peer.role == PeerRole::kLearner) continue;
    ++voters;
    const auto status = std::ranges::find(view.peers, peer.id, &raft::PeerStatus::id);
    const bool answers = status != view.peers.end() && status->lately_active;
    if (peer.id != view.self && !answers && !beat.IsLive(peer.store)) return false;
  }
  return voters > 2;
}

}  // namespace

void Replica::OnDamage(DataState state) {
  parts_.executor.Post(WhileAlive([this, state] { SetDataState(state); }));
}

void Replica::OnApplyDamage(const Status& status, bool is_stuck) {
  RUTILE_LOG(parts_.logger, kError,
             is_stuck ? "the replica cannot go on, since its data are damaged"
                      : "a command is given up, since it concerns damaged data",
             {"region", ToString(region_id_)}, {"peer", ToString(self_)},
             {"error", status.ToString()});
  if (!is_stuck) return;
  // A replica that is alone has nobody to ask.
  if (gate_.Get().region->peers.size() == 1) return host_.OnFailure(status);
  parts_.executor.Post(WhileAlive([this] {
    rebuild_.cannot_apply = true;
    if (!rebuild_.is_damaged()) SetDataState(DataState::kDamaged);
    host_.OnStuck(region_id_);
  }));
}

void Replica::SetDataState(DataState state) {
  if (retired_ || (state == DataState::kIntact && rebuild_.cannot_apply)) return;
  if (std::exchange(rebuild_.data, state) == state) return;
  SetPriority();
  if (rebuild_.is_asking) return SendRebuildQuery();
  AskForRebuild();
}

// A snapshot that is on its way into the engine replaces what is damaged, unless nothing gets
// there.
bool Replica::MayStartOver() const {
  if (MustReplay()) return false;
  if (region_->frozen && !rebuild_.cannot_apply) return false;  // Its target may count on the data.
  return rebuild_.data == DataState::kLost && !retired_ && !raft_.is_leader() &&
         (!installing_ || rebuild_.cannot_apply);
}

void Replica::AskForRebuild() {
  rebuild_.is_asking = !retired_ && rebuild_.is_damaged();
  if (!rebuild_.is_asking) return;
  parts_.executor.PostAfter(kRebuildQueryInterval, WhileAlive([this] { AskForRebuild(); }));
  SendRebuildQuery();
}

void Replica::SendRebuildQuery() {
  const std::optional<Peer> leader = addresses_.Find(raft_.leader());
  if (!leader || raft_.is_leader()) return;
  if (MayStartOver()) {
    rebuild_.number = (random_.Next() >> 1) | 1;
  } else if (rebuild_.data == DataState::kDamaged) {
    rebuild_.number = kIntactCopyQuery;
  } else {
    return;
  }
  host_.Send(leader->store,
             Encode(RebuildQuery{.region = region_id_, .peer = self_, .number = rebuild_.number}));
}

void Replica::OnRebuildQuery(StoreId from, const RebuildQuery& query) {
  parts_.executor.Post(WhileAlive([this, from, query] {
    // Nor is it of use to ask who has damaged data, too.
    if (retired_ || !raft_.is_leader() || rebuild_.is_damaged()) return;
    const LeaderView view = ViewOf(raft_);
    const bool can_spare = CanSpare(*region_, query.peer, view);
    RUTILE_SOMETIMES(!can_spare, "store: a damaged replica cannot be spared now");
    if (query.number == kIntactCopyQuery) {
      // Any number of peers may get this confirmation, since they keep working.
      if (!can_spare && !AreAllVotersUp(*region_, view, parts_.beat)) return;
    } else {
      const Instant now = parts_.clock.Now();
      const bool is_next = query.peer == rebuild_.spared || now >= rebuild_.spared_until;
      RUTILE_SOMETIMES(!is_next, "store: a damaged replica waits for the rebuild of another");
      if (!can_spare || !is_next) return;
      rebuild_.spared = query.peer;
      rebuild_.spared_until = now + kOneAfterTheOther;
      rebuild_.spared_match = MatchOf(raft_, query.peer);
    }
    host_.Send(from, Encode(RebuildPermit{
                         .region = region_id_, .peer = query.peer, .number = query.number}));
  }));
}

// Once the leader has seen that the permitted peer has emptied its log, CanSpare() accounts for
// that, and the next peer need not wait for the permit to expire.
void Replica::NoteSnapshotWanted(PeerId to) {
  if (to == rebuild_.spared && MatchOf(raft_, to) < rebuild_.spared_match) {
    rebuild_.spared_until = parts_.clock.Now();
  }
}

void Replica::OnRebuildPermit(const RebuildPermit& permit) {
  parts_.executor.Post(WhileAlive([this, permit] {
    if (!MayStartOver() || permit.number != rebuild_.number) return;
    RUTILE_SOMETIMES(true, "store: a damaged replica starts over");
    RUTILE_LOG(parts_.logger, kWarn, "the replica's data are damaged: it gets them anew",
               {"region", ToString(region_id_)}, {"peer", ToString(self_)},
               {"last", ToString(raft_.tail().last())});
    rebuild_.starts_over = true;
    parts_.beat.Withdraw();
    StopForGood();
  }));
}

raft::HardState Replica::StateWithoutLog() const {
  return WithoutLog(raft_.hard_state(), raft_.tail().last());
}

}  // namespace rutile::store
