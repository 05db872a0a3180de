// The periodic work of a replica: Raft ticks, hibernation, election priority and log compaction.

#include <cstdint>
#include <map>
#include <string>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "store/disk/disk_monitor.h"
#include "store/replica/replica.h"

namespace rutile::store {
namespace {

void LogSlowLogChange(const Replica& leader, bool is_slow, Duration wait, Logger& logger) {
  RUTILE_SOMETIMES(is_slow, "store: a leader's own log is late");
  const raft::Raft& raft = leader.raft();
  RUTILE_LOG(logger, kWarn,
             is_slow ? "this store's log is late: the leader hands over to whoever has kept up"
                     : "this store's log is in time again, and its replica still leads",
             {"region", ToString(leader.region_id())}, {"term", ToString(raft.term())},
             {"last", ToString(raft.tail().last())}, {"durable", ToString(raft.tail().durable())},
             {"waits_ms", std::to_string(ToMilliseconds(wait))});
}

// Returns why the store cannot keep the region's log from `kept_from` on, or "" if it can.
std::string WhyLogCannotBeKept(RegionId region, Index kept_from, const ReplicaParts& parts) {
  if (parts.disk.refuses_growth()) return parts.disk.reason();
  const std::map<RegionId, Index> pinning = parts.wal.PinningRegions();
  const auto pinned = pinning.find(region);
  if (pinned == pinning.end() || pinned->second <= kept_from) return {};
  return "the log has more segments than it may have";
}

// Lowers a compaction `target` to keep the entries that follow a snapshot in transit, however long
// that takes. If the store has no space for them, it abandons the snapshot instead.
Index KeepLogForSnapshots(Index target, RegionId region, raft::Raft& raft,
                          const ReplicaParts& parts, ReplicaHost& host) {
  const Index kept_from = raft.KeptFrom();
  if (kept_from.IsZero() || kept_from >= target) return target;
  const std::string reason = WhyLogCannotBeKept(region, kept_from, parts);
  if (reason.empty()) return kept_from;
  RUTILE_SOMETIMES(!raft.is_leader(), "store: a follower has no room to keep the log for others");
  for (const PeerId peer : raft.StopKeeping(target)) {
    RUTILE_SOMETIMES(true, "store: a snapshot is given up, since the log has no room to wait");
    RUTILE_LOG(parts.logger, kWarn,
               "a peer needs another snapshot: the log has no room to keep what follows this one",
               {"region", ToString(region)}, {"peer", ToString(peer)}, {"reason", reason},
               {"kept_from", ToString(kept_from)}, {"last", ToString(raft.tail().last())});
    host.DropSnapshot(region, peer);
  }
  return target;
}

}  // namespace

bool Replica::Tick() {
  if (teardown_.is_stopped() || raft_.is_quiet()) {
    hibernation_.Hibernate();  // This lasts until Handle() finds the core awake.
    if (!teardown_.is_stopped()) CompactLog();
    return false;
  }
  SyncLiveness();
  CheckLogMemory();
  if (options_.late_log != Duration::zero()) {
    const Duration wait = parts_.log_writer.LongestWait();
    if (priority_.ObserveLogWait(parts_.clock.Now(), wait, options_.late_log)) {
      if (raft_.is_leader()) LogSlowLogChange(*this, priority_.is_log_slow(), wait, parts_.logger);
      UpdatePriority();
    }
  }
  if (priority_.ObserveDisk(parts_.disk_monitor.condition())) UpdatePriority();

  // The calls above pass the core their own times, and its time must not go back.
  const Instant now = parts_.clock.Now();
  CheckPromise(now);
  lease_.UpdateBacked(now, region(), parts_.beat, options_, raft_);
  // No member may hibernate through the end of a merge.
  if (region().frozen) Handle(raft_.Beat(now));
  Handle(raft_.Tick(now));
  ResumeParked();

  if (raft_.is_leader()) {
    hibernation_.OnLeaderContact(parts_.clock.Now());
  } else if (hibernation_.PollMembershipQuery(parts_.clock.Now(), options_)) {
    host_.AskMembers(region_id(), self(), members_.Stores());
  }
  if (compactor_.IsDue(now) || RUTILE_BUGGIFY("buggify store: the log is collected early")) {
    compactor_.ScheduleNext(now + options_.log_collect_every);
    CompactLog();
  }
  return true;
}

void Replica::UpdatePriority() {
  const std::int32_t priority = priority_.Value(options_.leader_priority, rebuild_.is_damaged());
  Handle(raft_.SetPriority(parts_.clock.Now(), priority));
}

void Replica::CheckPromise(Instant now) {
  lease_.ReleaseIfExpired(now, raft_);
  if (hibernation_.is_ticking() && lease_.PollQuery(now, hibernation_.leader_contact(), options_)) {
    const Pledge& promise = *lease_.promise();
    host_.Send(promise.store, Encode(PledgeQuery{.region = region_id(), .term = promise.term}));
  }
}

// --- Hibernation.

void Replica::Start() {
  parts_.executor.Post(WhileAlive([this] { Rouse(); }));
}

// The successor's campaign wakes this replica. A campaign of its own would only split the vote.
bool Replica::LetsOthersFirst() const {
  return !hibernation_.is_ticking() && !raft_.is_leader() && !raft_.leader().IsZero() &&
         members_.IsDown(raft_.leader(), parts_.beat) && !members_.IsSuccessor(parts_.beat);
}

void Replica::Rouse() {
  if (teardown_.is_stopped()) return;
  SyncLiveness();
  // A new priority wakes the whole group, so it is set only if it matters.
  const DiskCondition disk = parts_.disk_monitor.condition();
  if (priority_.CouldMoveLeadership(disk, raft_.is_leader()) && priority_.ObserveDisk(disk)) {
    UpdatePriority();
  }
  WakeIfNeeded();
  // A sole voter has nobody to wait for.
  if (region().peers.size() == 1) Handle(raft_.Tick(parts_.clock.Now()));
  if (hibernation_.is_ticking() && members_.IsSuccessor(parts_.beat)) HastenElection();
}

bool Replica::GiveWay() {
  if (!options_.quiet_groups || !raft_.leader().IsZero() || !parked_.empty()) return false;
  hibernation_.Hibernate();
  return true;
}

void Replica::WakeIfNeeded() {
  if (hibernation_.is_ticking() || teardown_.is_stopped() || raft_.is_quiet()) return;
  hibernation_.Wake(parts_.clock.Now());
  parts_.ticker.Add(shared_from_this());
}

void Replica::WakeForRequest() {
  SyncLiveness();
  if (raft_.is_leader()) return;
  WakeIfNeeded();
  HastenElection();
}

void Replica::HastenElection() {
  if (teardown_.is_stopped()) return;
  // The replica must not campaign with an outdated priority.
  if (hibernation_.is_ticking() && priority_.ObserveDisk(parts_.disk_monitor.condition())) {
    UpdatePriority();
  }
  const Instant now = parts_.clock.Now();
  if (raft_.is_leader() || !hibernation_.MayElectEarly(now, options_)) return;
  if (!members_.IsDown(raft_.leader(), parts_.beat)) return;
  hibernation_.DelayEarlyElection(now, options_);
  CheckPromise(now);
  Handle(raft_.Hasten(now));
}

void Replica::SyncLiveness(bool force) {
  if (!force && !hibernation_.IsLivenessStale(parts_.beat)) return;
  if (!options_.quiet_groups || teardown_.is_stopped()) return;
  hibernation_.ReportLiveness(region(), self(), parts_.beat, [this](PeerId peer, bool is_live) {
    Handle(raft_.OnPeerLiveness(parts_.clock.Now(), peer, is_live));
  });
}

// --- The log.

// This runs whenever entries arrive, and on every tick. A hibernating replica has no backlog.
void Replica::CheckLogMemory() {
  if (teardown_.is_stopped()) return;
  if (const auto limits = compactor_.UpdateThrottle(parts_.log_memory.scarce(), raft_, options_)) {
    Handle(raft_.SetLimits(parts_.clock.Now(), *limits));
  }
}

void Replica::EvictLog(const Eviction& eviction) {
  parts_.executor.Post(WhileAlive([this, eviction] {
    const std::optional<std::size_t> keep_bytes = compactor_.BytesToKeep(eviction, raft_);
    if (!keep_bytes) return;
    compactor_.Evict(*keep_bytes, raft_, parts_.log_memory);
    published_.PublishLogSizes(raft_.tail());
  }));
}

void Replica::CollectIfQuiet() {
  parts_.executor.Post(WhileAlive([this] {
    if (!hibernation_.is_ticking() && !teardown_.is_stopped()) CompactLog();
  }));
}

void Replica::CompactLog() {
  const raft::LogTail& tail = raft_.tail();
  const bool all = raft_.is_quiet() || RUTILE_BUGGIFY("buggify store: all that may be evicted is");
  compactor_.Evict(all ? 0 : options_.cached_log_bytes, raft_, parts_.log_memory);
  published_.PublishLogSizes(tail);

  compactor_.OnFlushed(parts_.engine.DurableSequence());
  // A group hibernates only when every member on a live store has the whole log.
  const bool nobody_lags = raft_.is_quiet() && members_.AreAllUp(parts_.beat);
  Index target = compactor_.Target(raft_, nobody_lags ? 0 : options_.kept_log_entries);
  if (target <= tail.base().index) return;
  target = KeepLogForSnapshots(target, region_id(), raft_, parts_, host_);
  if (target <= tail.base().index) return;

  raft_.CompactTo(target);
  Task on_durable = WhileAlive([this] {
    if (!inbox_.OnCompactionDurable()) return;
    parts_.executor.Post(WhileAlive([this] { MaybeFinishTeardown(); }));
  });
  inbox_.OnLogWriteSubmitted();
  parts_.log_writer.Submit({.region = region_id(),
                            .peer = self(),
                            .term = raft_.term(),
                            .epoch = tail.epoch().value(),
                            .slice = {.prev = tail.last(), .entries = {}},
                            .compact = tail.base()},
                           std::move(on_durable));
}

}  // namespace rutile::store
