// The periodic work of a replica: Raft ticks, hibernation, election priority and log compaction.

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/event.h"
#include "base/diagnostics/probe.h"
#include "store/disk/disk_monitor.h"
#include "store/log/log_release.h"
#include "store/replica/replica.h"

namespace rutile::store {
namespace {

void LogSlowLogChange(const Replica& leader, bool is_slow, Duration wait, Logger& logger) {
  RUTILE_SOMETIMES(is_slow, "store: a leader's own log is slow");
  const raft::Raft& raft = leader.raft();
  RUTILE_EVENT(
      logger, kWarn, kDisk,
      is_slow
          ? "log writes on this store are slow: transferring leadership to a peer that has kept up"
          : "log writes on this store are fast again, and its replica is still the leader",
      is_slow ? "slow disk" : "disk has recovered", {"region", ToString(leader.region_id())},
      {"term", ToString(raft.term())}, {"last", ToString(raft.tail().last())},
      {"durable", ToString(raft.tail().durable())},
      {"waits_ms", std::to_string(ToMilliseconds(wait))});
}

// The part of a region's log that the store has no space for.
struct LogExcess {
  Index up_to = {};  // It is zero if the whole log can be kept.
  std::string reason = {};
};

LogExcess ExcessOfLog(RegionId region, const raft::LogTail& tail, const ReplicaDeps& deps) {
  if (deps.disk.rejects_growth()) return {tail.last().index, deps.disk.reason()};
  const std::map<RegionId, Index> pinning = deps.wal.PinningRegions();
  const auto pinned = pinning.find(region);
  if (pinned == pinning.end()) return {};
  return {pinned->second, "the log has exceeded its size limit"};
}

// Lowers the compaction `target` of a damaged replica to what the store has no space for. Such a
// replica may be unable to send a snapshot, so only its log can bring an intact peer up to date.
Index KeepLogForIntactPeers(Index target, RegionId region, const raft::Raft& raft,
                            const ReplicaDeps& deps) {
  const LogExcess excess = ExcessOfLog(region, raft.tail(), deps);
  target = std::min(target, excess.up_to);
  if (target <= raft.tail().base().index) return target;
  for (const raft::PeerStatus& peer : raft.Peers()) {
    if (peer.match >= target) continue;
    RUTILE_LOG(deps.logger, kWarn,
               "no space to keep the log for a lagging peer, and this damaged replica may be "
               "unable to send it a snapshot; start the nodes that are down",
               {"region", ToString(region)}, {"peer", ToString(peer.id)},
               {"reason", excess.reason});
  }
  return target;
}

void ReleaseOnFollowers(const Replica& leader, ReplicaHost& host) {
  const raft::Raft& raft = leader.raft();
  const LogRelease release{.region = leader.region_id(),
                           .index = std::min(raft.LowestMatch(), raft.tail().durable())};
  if (release.index <= raft.tail().base().index) return;
  for (const Peer& peer : leader.region().peers) {
    if (peer.id != leader.self()) host.Send(peer.store, Encode(release.ToDatagram()));
  }
}

// Lowers a compaction `target` to keep the entries that follow a snapshot in transit, however long
// that takes. If the store has no space for them, it abandons the snapshot instead.
Index KeepLogForSnapshots(Index target, RegionId region, raft::Raft& raft, const ReplicaDeps& deps,
                          ReplicaHost& host) {
  const Index kept_from = raft.KeptFrom();
  if (kept_from.IsZero() || kept_from >= target) return target;
  const LogExcess excess = ExcessOfLog(region, raft.tail(), deps);
  if (excess.up_to <= kept_from) return kept_from;
  RUTILE_SOMETIMES(!raft.is_leader(),
                   "store: a follower has no space to keep the log for a snapshot");
  for (const PeerId peer : raft.StopKeeping(target)) {
    RUTILE_SOMETIMES(true, "store: a snapshot is canceled because the log after it cannot be kept");
    RUTILE_LOG(deps.logger, kWarn,
               "snapshot canceled: no space to keep the log entries that follow it, so the peer "
               "needs another snapshot",
               {"region", ToString(region)}, {"peer", ToString(peer)}, {"reason", excess.reason},
               {"kept_from", ToString(kept_from)}, {"last", ToString(raft.tail().last())});
    host.DropSnapshot(region, peer);
  }
  return target;
}

}  // namespace

bool Replica::Tick() {
  Prefetch();
  if (lifecycle_.is_stopped() || raft_.is_hibernated()) {
    hibernation_.Hibernate();  // This lasts until Handle() finds the core awake.
    if (!lifecycle_.is_stopped()) CompactLog();
    return false;
  }
  SyncLiveness();
  CheckLogMemory();
  if (options_.slow_log_threshold != Duration::zero()) {
    const Duration wait = deps_.log_writer.LongestWait();
    if (wait >= options_.slow_log_threshold) deps_.disk_monitor.OnSlowLog();
    if (priority_.ObserveLogWait(deps_.clock.Now(), wait, options_.slow_log_threshold)) {
      if (raft_.is_leader()) LogSlowLogChange(*this, priority_.is_log_slow(), wait, deps_.logger);
      UpdatePriority();
    }
  }
  if (priority_.ObserveDisk(deps_.disk_monitor.condition())) UpdatePriority();

  // The time is read only now, because the calls above pass the core later times than the start of
  // this tick, and its time must not go back.
  const Instant now = deps_.clock.Now();
  CheckPromise(now);
  lease_.UpdateLeaseQuorum(now, region(), deps_.liveness, options_, raft_);
  // No member may hibernate while a merge is pending, or it could miss its end.
  if (region().pending_merge) Handle(raft_.BroadcastHeartbeat(now));
  Handle(raft_.Tick(now));
  ResumeParked();
  if (!raft_.is_leader()) proposals_.TickWithoutLeadership(options_.election_ticks);

  if (raft_.is_leader()) {
    hibernation_.OnLeaderContact(deps_.clock.Now());
  } else if (hibernation_.PollMembershipQuery(deps_.clock.Now(), options_)) {
    host_.QueryMembership(region_id(), self(), members_.Stores());
  }
  if (compactor_.IsDue(now) || RUTILE_BUGGIFY("buggify store: the log is collected early")) {
    compactor_.ScheduleNext(now + options_.log_compaction_interval);
    CompactLog();
  }
  return true;
}

void Replica::UpdatePriority() {
  const std::int32_t priority = priority_.Value(options_.leader_priority, lifecycle_.is_damaged());
  Handle(raft_.SetPriority(deps_.clock.Now(), priority));
}

void Replica::CheckPromise(Instant now) {
  lease_.ReleaseIfExpired(now, raft_);
  if (hibernation_.is_ticking() && lease_.PollQuery(now, hibernation_.leader_contact(), options_)) {
    const LeasePromise& promise = *lease_.promise();
    host_.Send(promise.store,
               Encode(LeasePromiseQuery{.region = region_id(), .term = promise.term}));
  }
}

// --- Hibernation.

void Replica::Start() {
  apply_.Expedite();
  deps_.executor.Post(WhileAlive([this] { Wake(); }));
}

// The successor's campaign wakes this replica. A campaign of its own would only split the vote.
bool Replica::ShouldDefer() const {
  return !hibernation_.is_ticking() && !raft_.is_leader() && !raft_.leader().IsZero() &&
         members_.IsDown(raft_.leader(), deps_.liveness) && !members_.IsSuccessor(deps_.liveness);
}

void Replica::Wake() {
  if (lifecycle_.is_stopped()) return;
  SyncLiveness();
  // A new priority wakes the whole group, so it is set only if it matters.
  const DiskCondition disk = deps_.disk_monitor.condition();
  if (priority_.CouldMoveLeadership(disk, raft_.is_leader()) && priority_.ObserveDisk(disk)) {
    UpdatePriority();
  }
  WakeIfNeeded();
  // A sole voter does not have to wait for an election timeout.
  if (region().peers.size() == 1) Handle(raft_.Tick(deps_.clock.Now()));
  if (hibernation_.is_ticking() && members_.IsSuccessor(deps_.liveness)) MaybeCampaignEarly();
}

bool Replica::LacksLeader() const {
  return !raft_.is_leader() && members_.IsDown(raft_.leader(), deps_.liveness);
}

bool Replica::TryYield() {
  if (!options_.hibernate_regions || !raft_.leader().IsZero() || !parked_.empty()) return false;
  if (proposals_.needs_ticks()) return false;
  hibernation_.Hibernate();
  return true;
}

void Replica::WakeIfNeeded() {
  if (hibernation_.is_ticking() || lifecycle_.is_stopped() || raft_.is_hibernated()) return;
  hibernation_.Wake(deps_.clock.Now());
  deps_.ticker.Add(shared_from_this());
}

void Replica::WakeForRequest() {
  SyncLiveness();
  if (raft_.is_leader()) return;
  WakeIfNeeded();
  MaybeCampaignEarly();
}

void Replica::MaybeCampaignEarly() {
  if (lifecycle_.is_stopped()) return;
  // The replica must not campaign with an outdated priority.
  if (hibernation_.is_ticking() && priority_.ObserveDisk(deps_.disk_monitor.condition())) {
    UpdatePriority();
  }
  const Instant now = deps_.clock.Now();
  if (raft_.is_leader() || !hibernation_.MayElectEarly(now, options_)) return;
  if (!members_.IsDown(raft_.leader(), deps_.liveness)) return;
  hibernation_.DelayEarlyElection(now, options_);
  CheckPromise(now);
  Handle(raft_.ExpireElectionTimer(now));
}

void Replica::SyncLiveness(bool force) {
  if (!force && !hibernation_.IsLivenessStale(deps_.liveness)) return;
  if (!options_.hibernate_regions || lifecycle_.is_stopped()) return;
  hibernation_.ReportLiveness(region(), self(), deps_.liveness, [this](PeerId peer, bool is_live) {
    Handle(raft_.OnPeerLiveness(deps_.clock.Now(), peer, is_live));
  });
}

// --- The log.

// This runs whenever entries arrive, and on every tick. A hibernated replica has no backlog.
void Replica::CheckLogMemory() {
  if (lifecycle_.is_stopped()) return;
  if (const auto limits = compactor_.UpdateThrottle(deps_.log_memory.scarce(),
                                                    lifecycle_.is_apply_stuck(), raft_, options_)) {
    Handle(raft_.SetLimits(deps_.clock.Now(), *limits));
  }
}

void Replica::EvictLog(const Eviction& eviction) {
  deps_.executor.Post(WhileAlive([this, eviction] {
    const std::optional<std::size_t> keep_bytes = compactor_.BytesToKeep(eviction, raft_);
    if (!keep_bytes) return;
    compactor_.Evict(*keep_bytes, raft_, deps_.log_memory);
    published_.PublishLogSizes(raft_.tail());
    host_.OnActive(region_id(), published_.activity_period());
  }));
}

void Replica::ReleaseLog(Index index) {
  deps_.executor.Post(WhileAlive([this, index] {
    compactor_.Release(index);
    if (!lifecycle_.is_stopped()) CompactLog();
  }));
}

void Replica::CompactLog() {
  const raft::LogTail& tail = raft_.tail();
  const bool evict_all =
      raft_.is_hibernated() || RUTILE_BUGGIFY("buggify store: all that may be evicted is");
  compactor_.Evict(evict_all ? 0 : options_.cached_log_bytes, raft_, deps_.log_memory);
  published_.PublishLogSizes(tail);
  host_.OnActive(region_id(), published_.activity_period());

  compactor_.OnFlushed(deps_.engine.DurableSequence());
  // A group hibernates only when every member on a live store has the whole log.
  const bool no_peer_lags = raft_.is_hibernated() && members_.AreAllUp(deps_.liveness);
  Index target = compactor_.Target(raft_, no_peer_lags ? 0 : options_.kept_log_entries);
  if (target <= tail.base().index) return;
  if (lifecycle_.is_damaged()) {
    if (options_.keeps_log_if_damaged()) return;
    target = KeepLogForIntactPeers(target, region_id(), raft_, deps_);
  }
  target = KeepLogForSnapshots(target, region_id(), raft_, deps_, host_);
  if (target <= tail.base().index) return;

  // The followers of a hibernated group know that no peer lags.
  if (raft_.is_leader() && !no_peer_lags) ReleaseOnFollowers(*this, host_);
  raft_.CompactTo(target);
  Task on_durable = WhileAlive([this] {
    if (!inbox_.OnCompactionDurable()) return;
    deps_.executor.Post(WhileAlive([this] { MaybeFinishTeardown(); }));
  });
  inbox_.OnLogWriteSubmitted();
  deps_.log_writer.Submit({.region = region_id(),
                           .peer = self(),
                           .term = raft_.term(),
                           .epoch = tail.epoch().value(),
                           .slice = {.prev = tail.last(), .entries = {}},
                           .compact = tail.base()},
                          std::move(on_durable));
}

}  // namespace rutile::store
