// The parts of Replica that change or end it. AdminProposer, SplitMergeState and ReplicaLifecycle
// make the decisions, and this file carries them out.

#include <algorithm>
#include <type_traits>
#include <utility>
#include <variant>

#include "base/diagnostics/event.h"
#include "base/diagnostics/probe.h"
#include "store/admin/admin_proposer.h"
#include "store/repair/log_repair.h"
#include "store/replica/replica.h"

namespace rutile::store {
namespace {

constexpr Duration kRemovalNoticeInterval = Seconds(1);
constexpr Duration kRebuildQueryInterval = Seconds(1);

}  // namespace

// --- Leadership and unsafe recovery.

void Replica::TransferLeadership(PeerId to, TransferReason reason) {
  deps_.executor.Post(WhileAlive([this, to, reason] {
    if (lifecycle_.is_stopped()) return;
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
    if (is_new && !lifecycle_.is_stopped()) Handle(raft_.Campaign(deps_.clock.Now()));
  }));
}

void Replica::ForceLeader(std::vector<std::string> first_commands,
                          UniqueFunction<void(Status)> done) {
  deps_.executor.Post(WhileAlive([this, commands = std::move(first_commands),
                                  done = std::move(done)]() mutable {
    const std::string name = "region " + ToString(region_id());
    if (lifecycle_.is_stopped() || region().IsUninitialized()) {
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
    if (lifecycle_.is_stopped() || region().IsUninitialized()) return;
    // A replica that applied its own removal would destroy the data that is being recovered.
    if (!raft_.configuration().IsMember(self())) return;
    Handle(raft_.ForceCommit(deps_.clock.Now()));
  }));
}

// --- Membership changes, splits and merges. SplitMergeState describes their stages.

void Replica::ProposeAdmin(AdminRequest request) {
  SyncLiveness();
  const auto propose = [this]<class Request>(Request& one) {
    std::optional<RegionError> error;
    if constexpr (std::is_same_v<Request, MergeRequest>) {
      // A frozen region must still be able to end its own merge, and to abort another's.
      error = CheckRequest(std::nullopt, PeerId());
      if (error && std::holds_alternative<Merging>(*error)) error.reset();
    } else {
      error = CheckRequest(one.epoch, one.peer);
    }
    if (!error && !raft_.is_leader()) error = members_.NotLeaderError(raft_.leader());
    if (error) return one.done(*std::move(error));
    AdminProposer proposer({.raft = raft_,
                            .members = members_,
                            .split_merge = split_merge_,
                            .proposals = proposals_,
                            .executor = deps_.executor,
                            .logger = deps_.logger,
                            .now = deps_.clock.Now(),
                            .max_entry_bytes = options_.max_entry_bytes,
                            .is_damaged = lifecycle_.is_damaged()});
    Handle(proposer.Propose(std::move(one)));
  };
  std::visit(propose, request);
}

// A removed peer does not receive the entry that removes it. It would query its membership when its
// leader falls silent, but a hibernated peer expects silence.
void Replica::NotifyRemoved(const Region& before, int times) {
  const std::vector<Peer> removed = members_.RemovedSince(before);
  for (const Peer& peer : removed) host_.NotifyRemovedPeer(peer.store, peer.id, region());
  if (removed.empty() || times == 1) return;
  deps_.executor.PostAfter(kRemovalNoticeInterval, WhileAlive([this, before, times] {
                             if (!lifecycle_.is_stopped()) NotifyRemoved(before, times - 1);
                           }));
}

void Replica::ReportRegion() {
  const RegionUpdate update = split_merge_.TakeReport(raft_.tail(), lifecycle_.is_stopped());
  const bool leads = raft_.is_leader() && !lifecycle_.is_stopped();
  if (!update.empty()) host_.OnRegionApplied(*update.region, update.children, leads);
  if (!update.children.empty()) {
    RUTILE_SOMETIMES(!leads, "store: a follower splits its region");
    split_merge_.OnChildrenStarted(deps_.engine.WrittenSequence());
    if (leads) {
      // This tells the followers that the split is committed, so they can vote in the children.
      Handle(raft_.BroadcastHeartbeat(deps_.clock.Now()));
    } else {
      split_merge_.RememberLeaderless(update.children, deps_.clock.Now());
    }
  }
  if (!split_merge_.awaits_range() || inbox_.HasRegionUpdate()) return;
  if (Rare<RangeExpansion> expansion = split_merge_.TakeExpansion()) {
    host_.AcquireRange(std::move(*expansion), deps_.executor,
                       [this, weak = weak_from_this()](RangeTransfer result) {
                         if (const auto alive = weak.lock()) apply_.OnRangeTransfer(result);
                       });
  }
}

bool Replica::DeferSnapshot(StoreId from, raft::Message& message) {
  if (split_merge_.MayHaveUnappliedSplit(raft_, lifecycle_.is_apply_stuck())) {
    split_merge_.DeferSnapshot({.from = from, .message = std::move(message)});
    return true;
  }
  if (!split_merge_.HasUnflushedSplit(deps_.engine.DurableSequence())) return false;
  deps_.background.Post(WhileAlive([this, from, deferred = std::move(message)]() mutable {
    if (Status status = deps_.engine.Flush(); !status.ok()) return host_.OnFailure(status);
    OnMessage(from, std::move(deferred));
  }));
  return true;
}

void Replica::RetryDeferredSnapshots() {
  for (SplitMergeState::DeferredSnapshot& snapshot : split_merge_.TakeDeferredSnapshots()) {
    Step(snapshot.from, snapshot.message, /*promise_epoch=*/0);
  }
}

// --- Rebuilds and teardown.

void Replica::Notify(lifecycle::Event event) {
  deps_.executor.Post([this, &host = host_, weak = weak_from_this(), event = std::move(event)] {
    if (const auto alive = weak.lock()) return StepLifecycle(event);
    if (const auto* committed = std::get_if<lifecycle::MergeCommitted>(&event)) {
      host.OnMergeSourceStopped(committed->merge.target, RangeTransfer::kSourceLost);
    }
  });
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
    StepLifecycle(lifecycle::ApplyStuck{});
    host_.OnStuck(region_id());
    RetryDeferredSnapshots();
  }));
}

void Replica::StepLifecycle(const lifecycle::Event& event) {
  ReplicaLifecycle::Effects effects =
      lifecycle_.Step(event, {.raft = raft_,
                              .members = members_,
                              .split_merge = split_merge_,
                              .liveness = deps_.liveness,
                              .random = random_,
                              .logger = deps_.logger,
                              .now = deps_.clock.Now(),
                              .is_installing = is_installing(),
                              .may_commit_merge = [this](const PendingMerge& merge) {
                                return host_.IsAwaitingMergeSource(merge);
                              }});
  if (effects.updates_priority) UpdatePriority();
  if (effects.starts_query_timer) {
    deps_.executor.PostAfter(kRebuildQueryInterval,
                             WhileAlive([this] { StepLifecycle(lifecycle::QueryTimer{}); }));
  }
  if (effects.message) host_.Send(effects.message->to, std::move(effects.message->bytes));
  if (effects.refused_merge_target != RegionId()) {
    host_.OnMergeSourceStopped(effects.refused_merge_target, RangeTransfer::kSourceLost);
  }
  // The replica that replaces this one will not know of its lease promise.
  if (effects.stop == Teardown::Disposal::kRebuild) deps_.liveness.WithdrawSupport();
  if (effects.stop) Stop();
}

void Replica::Stop() {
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
  if (split_merge_.awaits_range()) ReportRegion();  // Apply cannot end while it is paused.
  apply_.PushStop([this](const Region& applied) {
    deps_.executor.Post(WhileAlive([this, applied] {
      lifecycle_.teardown().OnApplyStopped(applied);
      MaybeFinishTeardown();
    }));
  });
}

void Replica::MaybeFinishTeardown() {
  Teardown& teardown = lifecycle_.teardown();
  if (!teardown.CanFinish() || !inbox_.DrainLogWrites()) return;
  teardown.Finish();
  split_merge_.AddUpdate(inbox_.TakeRegionUpdate());
  ReportRegion();
  const Region& applied = teardown.applied_region();
  if (teardown.disposal() == Teardown::Disposal::kRebuild) {
    return host_.OnReadyToRebuild(applied, self(),
                                  HardStateAfterLogLoss(raft_.hard_state(), raft_.tail().last()));
  }
  if (teardown.disposal() == Teardown::Disposal::kMerge) {
    // A source that could not apply its whole log is of no use to the target, and is destroyed.
    const bool is_lost = lifecycle_.is_apply_stuck();
    host_.OnMergeSourceStopped(region().pending_merge->target,
                               is_lost ? RangeTransfer::kSourceLost : RangeTransfer::kComplete);
    if (!is_lost) return;
  }
  host_.OnRetired(self(), applied, teardown.newest_region(), teardown.is_removed());
}

}  // namespace rutile::store
