// The parts of Replica that change or end it: membership changes, splits, merges, rebuilds and
// teardown.

#include <algorithm>
#include <utility>

#include "base/diagnostics/event.h"
#include "base/diagnostics/probe.h"
#include "store/admin/member_change.h"
#include "store/repair/log_repair.h"
#include "store/replica/replica.h"

namespace rutile::store {
namespace {

constexpr Duration kRemovalNoticeInterval = Seconds(1);
constexpr Duration kDeferredSnapshotInterval = Milliseconds(5);
constexpr Duration kAcquireRangeInterval = Milliseconds(2);
constexpr Duration kRebuildQueryInterval = Seconds(1);

WriteDone WrapChangeDone(ChangeDone done) {
  return [done = std::move(done)](WriteOutcome outcome) mutable {
    if (auto* error = std::get_if<RegionError>(&outcome)) return done(std::move(*error));
    done(Status());
  };
}

// A split applies only in the epoch in which it was proposed, so its `regions` are known in
// advance. The response goes through the replica's executor, so that the store learns of them
// first.
WriteDone WrapSplitDone(std::vector<Region> regions, SplitDone done, Executor& executor) {
  return [&executor, regions = std::move(regions),
          done = std::move(done)](WriteOutcome outcome) mutable {
    executor.Post([regions = std::move(regions), done = std::move(done),
                   outcome = std::move(outcome)]() mutable {
      if (auto* error = std::get_if<RegionError>(&outcome)) return done(std::move(*error));
      done(std::move(regions));
    });
  };
}

}  // namespace

// --- Leadership and unsafe recovery.

void Replica::TransferLeadership(PeerId to, TransferReason reason) {
  deps_.executor.Post(WhileAlive([this, to, reason] {
    if (teardown_.is_stopped()) return;
    // A damaged replica would return leadership at once, and each change cancels the snapshots
    // that its repair depends on.
    const auto is_damaged_target = [to](const raft::PeerStatus& peer) {
      return peer.id == to && ElectionPriority::MeansDamaged(peer.priority);
    };
    if (std::ranges::any_of(raft_.Peers(), is_damaged_target)) return;
    leadership_events_.OnTransferRequested(to, reason);
    Handle(raft_.TransferLeadership(deps_.clock.Now(), to));
  }));
}

// Skipping the pre-vote is safe, because no peer of a new region has promised a lease.
void Replica::CampaignImmediately(bool only_if_successor) {
  deps_.executor.Post(WhileAlive([this, only_if_successor] {
    if (only_if_successor && !members_.IsSuccessor(deps_.liveness)) return;
    const bool is_new = raft_.tail().last() == kInitialLogId && raft_.leader().IsZero() &&
                        raft_.hard_state().vote.IsZero();
    if (is_new && !teardown_.is_stopped()) Handle(raft_.Campaign(deps_.clock.Now()));
  }));
}

void Replica::ForceLeader(std::vector<std::string> first_commands,
                          UniqueFunction<void(Status)> done) {
  deps_.executor.Post(WhileAlive([this, commands = std::move(first_commands),
                                  done = std::move(done)]() mutable {
    const std::string name = "region " + ToString(region_id());
    if (teardown_.is_stopped() || region().IsUninitialized()) {
      return done(Status(Code::kFailedPrecondition, name + " has no data on this store"));
    }
    std::vector<Bytes> entries;
    entries.reserve(commands.size());
    for (std::string& command : commands) entries.emplace_back(std::move(command));
    const Term before = raft_.term();
    const LogId last = raft_.tail().last();
    Handle(raft_.ForceLeader(deps_.clock.Now(), std::move(entries)));
    if (raft_.term() == before) {
      return done(Status(Code::kFailedPrecondition,
                         name + " has a leader, peer " + ToString(raft_.leader())));
    }
    RUTILE_EVENT(deps_.logger, kWarn, kRepair,
                 "unsafe recovery: forced a leader, and the region continues without its majority",
                 "requested", {"region", ToString(region_id())}, {"last", ToString(last)},
                 {"without", ToString(raft_.configuration())});
    done({});
  }));
}

void Replica::ForceCommit() {
  deps_.executor.Post(WhileAlive([this] {
    if (teardown_.is_stopped() || region().IsUninitialized()) return;
    // A replica that applied its own removal would destroy the data that is being recovered.
    if (!raft_.configuration().IsMember(self())) return;
    Handle(raft_.ForceCommit(deps_.clock.Now()));
  }));
}

// --- Membership changes.

void Replica::ChangeMembers(ChangeRequest request) {
  deps_.executor.Post(WhileAlive([this, request = std::move(request)]() mutable {
    SyncLiveness();
    std::optional<RegionError> error = CheckRequest(request.epoch, request.peer);
    if (!error && !raft_.is_leader()) error = members_.NotLeaderError(raft_.leader());
    if (error) return request.done(*std::move(error));
    LeaderView view = MakeLeaderView(raft_);
    view.is_damaged = rebuild_.is_damaged();
    Result<raft::ConfigurationChange> change = PlanChange(region(), request.steps, view);
    if (!change.ok()) return request.done(change.status());
    if (split_merge_.MayHavePendingMerge(raft_)) {
      return request.done(Status(Code::kUnavailable, "region " + ToString(region_id()) +
                                                         " must first apply its pending entries"));
    }
    auto [proposed, effects] = raft_.ProposeChange(deps_.clock.Now(), change.value());
    if (!proposed.ok()) {
      RUTILE_SOMETIMES(proposed.status().code() == Code::kUnavailable,
                       "store: a membership change waits for the previous one");
      return request.done(proposed.status());
    }
    for (const MemberStep& step : request.steps) members_.Learn(step.peer);
    RUTILE_LOG(deps_.logger, kInfo, "membership change proposed", {"region", ToString(region_id())},
               {"at", ToString(proposed.value().id)}, {"now", ToString(raft_.configuration())});
    proposals_.Push({.id = proposed.value().id,
                     .done = WrapChangeDone(std::move(request.done)),
                     .proposed_at = deps_.clock.Now()});
    Handle(std::move(effects));
  }));  // NOLINT(clang-analyzer-cplusplus.NewDeleteLeaks): the proposal queue owns the callback.
}

// A removed peer does not receive the entry that removes it. It would query its membership when its
// leader falls silent, but a hibernated peer expects silence.
void Replica::NotifyRemoved(const Region& before, int times) {
  const std::vector<Peer> removed = members_.RemovedSince(before);
  for (const Peer& peer : removed) host_.NotifyRemovedPeer(peer.store, peer.id, region());
  if (removed.empty() || times == 1) return;
  deps_.executor.PostAfter(kRemovalNoticeInterval, WhileAlive([this, before, times] {
                             if (!teardown_.is_stopped()) NotifyRemoved(before, times - 1);
                           }));
}

void Replica::OnRemoteRegion(Region region) {
  deps_.executor.Post(WhileAlive([this, remote = std::move(region)] {
    teardown_.OnRemoteRegion(remote);
    if (teardown_.is_stopped()) return;
    // A merge source stays while the target on this store may still need its data.
    const Rare<PendingMerge>& frozen = members_.region().pending_merge;
    if (remote.IsMergedAway() && frozen && host_.IsAwaitingMergeSource(*frozen)) return;
    if (members_.OnRemoteRegion(remote, raft_)) BeginRetirement();
  }));
}

// --- Splits. SplitMergeState describes their stages.

void Replica::Split(SplitRequest request) {
  deps_.executor.Post(WhileAlive([this, request = std::move(request)]() mutable {
    std::optional<RegionError> error = CheckRequest(request.epoch, request.peer);
    if (!error && !raft_.is_leader()) error = members_.NotLeaderError(raft_.leader());
    if (error) return request.done(*std::move(error));
    Result<SplitCommand> split = PlanSplit(region(), request.keys, request.first_id);
    if (!split.ok()) return request.done(split.status());
    const Instant now = deps_.clock.Now();
    if (Status status = split_merge_.CheckSplit(region(), raft_, now); !status.ok()) {
      return request.done(status);
    }
    if (request.ids < IdsForSplit(region(), request.keys.size())) {
      return request.done(
          Status(Code::kUnavailable,
                 "the region has gained peers since the ids for the split were allocated"));
    }
    std::vector<Bytes> payloads;
    payloads.emplace_back(EncodeSplit(split.value()));
    if (payloads.front().size() > options_.max_entry_bytes) {
      return request.done(RegionError(RaftEntryTooLarge{.region = region_id(),
                                                        .entry_bytes = payloads.front().size(),
                                                        .limit_bytes = options_.max_entry_bytes}));
    }
    auto [outcome, effects] = raft_.Propose(now, std::move(payloads));
    const auto* proposed = std::get_if<raft::Proposed>(&outcome);
    if (proposed == nullptr) {
      return request.done(RegionError(members_.NotLeaderError(raft_.leader())));
    }
    split_merge_.OnSplitProposed(proposed->id, now);
    RUTILE_LOG(deps_.logger, kInfo, "region split proposed", {"region", ToString(region_id())},
               {"at", ToString(proposed->id)}, {"parts", std::to_string(request.keys.size() + 1)});
    WriteDone done = WrapSplitDone(RegionsAfterSplit(region(), split.value()),
                                   std::move(request.done), deps_.executor);
    proposals_.Push({.id = proposed->id, .done = std::move(done), .proposed_at = now});
    Handle(std::move(effects));
  }));
}

void Replica::ReportRegion() {
  const RegionUpdate update = split_merge_.TakeReport(raft_.tail(), teardown_.is_stopped());
  if (update.empty()) return;
  const bool leads = raft_.is_leader() && !teardown_.is_stopped();
  host_.OnRegionApplied(*update.region, update.children, leads);
  if (update.children.empty()) return;
  RUTILE_SOMETIMES(!leads, "store: a follower splits its region");
  split_merge_.OnChildrenStarted(deps_.engine.WrittenSequence());
  // A heartbeat tells the followers that the split is committed, so they can vote in the children.
  if (leads) return Handle(raft_.BroadcastHeartbeat(deps_.clock.Now()));
  split_merge_.RememberLeaderless(update.children, deps_.clock.Now());
}

bool Replica::DeferSnapshot(StoreId from, raft::Message& message) {
  const bool awaits_apply = split_merge_.MayHaveUnappliedSplit(raft_, rebuild_.is_apply_stuck());
  if (!awaits_apply && !split_merge_.HasUnflushedSplit(deps_.engine.DurableSequence())) {
    return false;
  }
  auto retry = [this, from, deferred = std::move(message)]() mutable {
    OnMessage(from, std::move(deferred));
  };
  if (awaits_apply) {
    deps_.executor.PostAfter(kDeferredSnapshotInterval, WhileAlive(std::move(retry)));
  } else {
    deps_.background.Post(WhileAlive([this, retry = std::move(retry)]() mutable {
      if (Status status = deps_.engine.Flush(); !status.ok()) return host_.OnFailure(status);
      retry();
    }));
  }
  return true;
}

// --- Merges. The two replicas may run on different executors, so the target waits for the source
// to stop before it commits the merge. See docs/internals/merge.md.

void Replica::AcquireRange(RangeExpansion expansion) {
  // An earlier descriptor must be reported first, or it would shrink the key range again.
  if (teardown_.is_stopped()) ReportRegion();
  const bool has_unreported = inbox_.HasRegionUpdate() || !split_merge_.unreported().empty();
  const RangeTransfer result =
      has_unreported ? RangeTransfer::kPending : host_.AcquireRange(expansion);
  if (result != RangeTransfer::kPending) return apply_.OnRangeTransfer(result);
  deps_.executor.PostAfter(
      kAcquireRangeInterval,
      WhileAlive([this, expansion = std::move(expansion)] { AcquireRange(expansion); }));
}

RangeTransfer Replica::StopForMerge(const PendingMerge& merge) {
  deps_.executor.Post(WhileAlive([this, merge] {
    if (teardown_.AcceptMerge(region(), merge)) Stop(Teardown::Disposal::kMerge);
  }));
  return teardown_.merge_result();
}

// --- Rebuilds. RebuildState describes the protocol.

void Replica::OnDamage(DataState state) {
  deps_.executor.Post(WhileAlive([this, state] { SetDataState(state); }));
}

void Replica::OnApplyDamage(const Status& status, bool is_stuck) {
  RUTILE_EVENT(deps_.logger, kError, kRepair,
               is_stuck ? "replica has stopped applying its log because its data is damaged"
                        : "skipped a command because it touches damaged data",
               "damaged data", {"region", ToString(region_id())}, {"peer", ToString(self())},
               {"error", status.ToString()});
  if (!is_stuck) return;
  // A sole replica has no peer to get its data from.
  if (lease_state().region->peers.size() == 1) return host_.OnFailure(status);
  deps_.executor.Post(WhileAlive([this] {
    rebuild_.OnApplyStuck();
    if (!rebuild_.is_damaged()) SetDataState(DataState::kDamaged);
    host_.OnStuck(region_id());
  }));
}

void Replica::SetDataState(DataState state) {
  if (teardown_.is_stopped() || !rebuild_.SetDataState(state)) return;
  UpdatePriority();
  if (rebuild_.has_query_timer()) return SendRebuildQuery();
  RepeatRebuildQuery();
}

bool Replica::MayRebuild() const {
  return !teardown_.is_stopped() && !raft_.is_leader() &&
         !split_merge_.MustReplay(raft_, rebuild_.is_apply_stuck()) &&
         rebuild_.CanDiscardData(region(), is_installing());
}

void Replica::RepeatRebuildQuery() {
  if (!rebuild_.RenewQueryTimer(teardown_.is_stopped())) return;
  deps_.executor.PostAfter(kRebuildQueryInterval, WhileAlive([this] { RepeatRebuildQuery(); }));
  SendRebuildQuery();
}

void Replica::SendRebuildQuery() {
  const std::optional<Peer> leader = members_.Find(raft_.leader());
  if (!leader || raft_.is_leader()) return;
  if (const std::optional<std::uint64_t> number = rebuild_.NextQuery(MayRebuild(), random_)) {
    host_.Send(leader->store,
               Encode(RebuildQuery{.region = region_id(), .peer = self(), .number = *number}));
  }
}

void Replica::OnRebuildQuery(StoreId from, const RebuildQuery& query) {
  deps_.executor.Post(WhileAlive([this, from, query] {
    if (teardown_.is_stopped() || !raft_.is_leader()) return;
    if (!rebuild_.Permit(query, region(), MakeLeaderView(raft_), deps_.liveness, deps_.clock.Now()))
      return;
    host_.Send(from, Encode(RebuildPermit{
                         .region = region_id(), .peer = query.peer, .number = query.number}));
  }));
}

void Replica::OnRebuildPermit(const RebuildPermit& permit) {
  deps_.executor.Post(WhileAlive([this, permit] {
    if (!MayRebuild() || !rebuild_.AnswersLastQuery(permit)) return;
    if (!RebuildState::CanDiscardLog(raft_)) return;
    RUTILE_SOMETIMES(true, "store: a damaged replica is rebuilt");
    RUTILE_EVENT(deps_.logger, kWarn, kRepair,
                 "replica data is damaged: rebuilding the replica from a snapshot",
                 "another replica is intact", {"region", ToString(region_id())},
                 {"peer", ToString(self())}, {"last", ToString(raft_.tail().last())});
    deps_.liveness.WithdrawSupport();  // The new replica will not know of this one's lease promise.
    Stop(Teardown::Disposal::kRebuild);
  }));
}

// --- Teardown.

void Replica::Retire() {
  deps_.executor.Post(WhileAlive([this] {
    teardown_.MarkRemoved();
    BeginRetirement();
  }));
}

// FlushApplied() calls this again until the replica has stopped.
void Replica::BeginRetirement() {
  if (teardown_.is_stopped()) return;
  // A committed entry may be a split, and no other store may have the data of the child region.
  if (teardown_.BeginRetiring() && !region().IsUninitialized()) {
    split_merge_.RequireReplay(raft_.tail().committed());
  }
  if (split_merge_.MustReplay(raft_, rebuild_.is_apply_stuck())) return;
  RUTILE_LOG(deps_.logger, kInfo, "replica is no longer needed on this store and will be destroyed",
             {"region", ToString(region_id())}, {"peer", ToString(self())});
  Stop(Teardown::Disposal::kDestroy);
}

void Replica::Stop(Teardown::Disposal disposal) {
  teardown_.Stop(disposal);
  RUTILE_SOMETIMES(raft_.tail().applying() > raft_.tail().applied(),
                   "store: a replica is retired while entries are being applied");
  RUTILE_SOMETIMES(is_installing(),
                   "store: a replica is retired while a snapshot is being installed");
  // A confirmed read that has not taken its engine snapshot yet must be confirmed again, and then
  // fails.
  reads_.Invalidate();
  PublishLeaseState();

  proposals_.Abandon("the replica was removed from this store");
  const RegionError gone = RegionNotFound{region_id()};
  // The task that would take these requests may be delayed until the replica no longer exists.
  inbox_.Close().Fail(gone);
  parked_.TakeAll().Fail(gone);
  reads_.FailAll(gone);

  host_.OnReplicaStopped(*this);
  apply_.PushStop([this](const Region& applied) {
    deps_.executor.Post(WhileAlive([this, applied] {
      teardown_.OnApplyStopped(applied);
      MaybeFinishTeardown();
    }));
  });
}

void Replica::MaybeFinishTeardown() {
  if (!teardown_.CanFinish() || !inbox_.DrainLogWrites()) return;
  teardown_.Finish();
  split_merge_.AddUpdate(inbox_.TakeRegionUpdate());
  ReportRegion();
  const Region& applied = teardown_.applied_region();
  switch (teardown_.FinalizeDisposal(rebuild_.is_apply_stuck())) {
    case Teardown::Disposal::kMerge: return;  // The target learns of it through StopForMerge().
    case Teardown::Disposal::kRebuild:
      return host_.OnReadyToRebuild(applied, self(),
                                    HardStateAfterLogLoss(raft_.hard_state(), raft_.tail().last()));
    case Teardown::Disposal::kDestroy:
      return host_.OnRetired(self(), applied, teardown_.newest_region(), teardown_.is_removed());
  }
}

}  // namespace rutile::store
