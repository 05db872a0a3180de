// What a replica does when the disk has damaged its data: it gives up all that it has but its
// promises, and gets the rest back from its peers as a snapshot.
//
//   - a leader hands over first, by its priority: see WatchLog();
//   - a follower asks the leader whether the others can do without it for a while. Where they
//     cannot, or there are no others, it goes on with what can be read, and asks again;
//   - then it stops, as one that was removed does, and its store empties it and lets it begin anew.
//     It is impaired then (HardState::impaired_until) until its log is where it was, so the others
//     can go on counting on all that it has ever acknowledged.

#include <utility>

#include "base/probe.h"
#include "store/log_repair.h"
#include "store/member_change.h"
#include "store/replica.h"

namespace rutile::store {
namespace {

constexpr Duration kAskAgain = Seconds(2);
// By then a leader knows of what a peer has given up, or that it is silent.
constexpr Duration kOneAfterTheOther = Seconds(20);

}  // namespace

void Replica::OnDamage(bool is_damaged) {
  parts_.executor.Post(WhileAlive([this, is_damaged] { HeedDamage(is_damaged); }));
}

void Replica::OnApplyDamage(const Status& status, bool is_stuck) {
  RUTILE_LOG(parts_.logger, kError,
             is_stuck ? "the replica cannot go on, since its data are damaged"
                      : "a command is given up, since it concerns damaged data",
             {"region", ToString(region_id_)}, {"peer", ToString(self_)},
             {"error", status.ToString()});
  if (!is_stuck) return;
  // Placement keeps what its state machine has, and a replica alone has nobody to ask.
  const bool is_alone = gate_.Get().region->peers.size() == 1;
  if (region_id_ < kFirstUserRegion || is_alone) return host_.OnFailure(status);
  parts_.executor.Post(WhileAlive([this] {
    rebuild_.cannot_apply = true;
    HeedDamage(true);
  }));
}

void Replica::HeedDamage(bool is_damaged) {
  is_damaged = is_damaged || rebuild_.cannot_apply;
  if (retired_ || std::exchange(rebuild_.is_damaged, is_damaged) == is_damaged) return;
  SetPriority();
  if (is_damaged) AskForRebuild();
}

// A snapshot that is on its way into the engine replaces what is damaged, unless nothing gets
// there.
bool Replica::MayStartOver() const {
  if (MustReplay()) return false;
  if (region_->frozen && !rebuild_.cannot_apply) return false;  // Its target may count on the data.
  return rebuild_.is_damaged && !retired_ && !raft_.is_leader() &&
         (!installing_ || rebuild_.cannot_apply);
}

void Replica::AskForRebuild() {
  if (retired_ || !rebuild_.is_damaged) return;
  parts_.executor.PostAfter(kAskAgain, WhileAlive([this] { AskForRebuild(); }));
  const std::optional<Peer> leader = addresses_.Find(raft_.leader());
  if (!MayStartOver() || !leader) return;
  rebuild_.number = random_.Next() >> 1;
  host_.Send(leader->store,
             Encode(RebuildQuery{.region = region_id_, .peer = self_, .number = rebuild_.number}));
}

void Replica::OnRebuildQuery(StoreId from, const RebuildQuery& query) {
  parts_.executor.Post(WhileAlive([this, from, query] {
    // Nor is it of use to ask who has damaged data, too.
    if (retired_ || !raft_.is_leader() || rebuild_.is_damaged) return;
    const Instant now = parts_.clock.Now();
    const bool is_next = query.peer == rebuild_.spared || now >= rebuild_.spared_until;
    const bool can_spare = CanSpare(*region_, query.peer, ViewOf(raft_));
    RUTILE_SOMETIMES(!can_spare, "store: a damaged replica cannot be spared now");
    if (!can_spare || !is_next) return;
    rebuild_.spared = query.peer;
    rebuild_.spared_until = now + kOneAfterTheOther;
    host_.Send(from, Encode(RebuildPermit{
                         .region = region_id_, .peer = query.peer, .number = query.number}));
  }));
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
