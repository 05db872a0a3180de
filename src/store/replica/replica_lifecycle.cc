#include "store/replica/replica_lifecycle.h"

#include <cstdint>

#include "base/diagnostics/event.h"
#include "base/diagnostics/probe.h"
#include "store/admin/member_change.h"

namespace rutile::store {

ReplicaLifecycle::Effects ReplicaLifecycle::Step(const lifecycle::Event& event,
                                                 const Context& context) {
  return std::visit([this, &context](const auto& one) { return this->On(one, context); }, event);
}

// --- Rebuilds. RebuildState describes the protocol.

ReplicaLifecycle::Effects ReplicaLifecycle::On(const lifecycle::DataChecked& event,
                                               const Context& context) {
  if (is_stopped() || !rebuild_.SetDataState(event.state)) return {};
  Effects effects = rebuild_.has_query_timer() ? Effects{.message = NextQuery(context)}
                                               : On(lifecycle::QueryTimer{}, context);
  effects.updates_priority = true;
  return effects;
}

ReplicaLifecycle::Effects ReplicaLifecycle::On(const lifecycle::ApplyStuck& /*event*/,
                                               const Context& context) {
  rebuild_.OnApplyStuck();
  if (is_retiring()) return Retire(context);
  return is_damaged() ? Effects() : On(lifecycle::DataChecked{DataState::kDamaged}, context);
}

ReplicaLifecycle::Effects ReplicaLifecycle::On(const lifecycle::QueryTimer& /*event*/,
                                               const Context& context) {
  if (!rebuild_.RenewQueryTimer(is_stopped())) return {};
  return {.starts_query_timer = true, .message = NextQuery(context)};
}

ReplicaLifecycle::Effects ReplicaLifecycle::On(const lifecycle::Query& event,
                                               const Context& context) {
  const Region& region = context.members.region();
  const RebuildQuery& query = event.query;
  if (is_stopped() || !context.raft.is_leader() ||
      !rebuild_.Permit(query, region, MakeLeaderView(context.raft), context.liveness,
                       context.now)) {
    return {};
  }
  const RebuildPermit permit{.region = region.id, .peer = query.peer, .number = query.number};
  return {.message = Message{.to = event.from, .bytes = Encode(permit)}};
}

ReplicaLifecycle::Effects ReplicaLifecycle::On(const RebuildPermit& permit,
                                               const Context& context) {
  if (!MayRebuild(context) || !rebuild_.AnswersLastQuery(permit)) return {};
  if (!RebuildState::CanDiscardLog(context.raft)) return {};
  RUTILE_SOMETIMES(true, "store: a damaged replica is rebuilt");
  RUTILE_EVENT(context.logger, kWarn, kRepair,
               "replica data is damaged: rebuilding the replica from a snapshot",
               "another replica is intact", {"region", ToString(context.members.region_id())},
               {"peer", ToString(context.members.self())},
               {"last", ToString(context.raft.tail().last())});
  return Stop(Teardown::Disposal::kRebuild);
}

bool ReplicaLifecycle::MayRebuild(const Context& context) const {
  return !is_stopped() && !context.raft.is_leader() &&
         !context.split_merge.MustReplay(context.raft, is_apply_stuck()) &&
         rebuild_.CanDiscardData(context.members.region(), context.is_installing);
}

std::optional<ReplicaLifecycle::Message> ReplicaLifecycle::NextQuery(const Context& context) {
  const std::optional<Peer> leader = context.members.Find(context.raft.leader());
  if (!leader || context.raft.is_leader()) return std::nullopt;
  const std::optional<std::uint64_t> number =
      rebuild_.NextQuery(MayRebuild(context), context.random);
  if (!number) return std::nullopt;
  const RebuildQuery query{
      .region = context.members.region_id(), .peer = context.members.self(), .number = *number};
  return Message{.to = leader->store, .bytes = Encode(query)};
}

// --- Retirement.

ReplicaLifecycle::Effects ReplicaLifecycle::On(const lifecycle::Removed& /*event*/,
                                               const Context& context) {
  teardown_.MarkRemoved();
  return Retire(context);
}

ReplicaLifecycle::Effects ReplicaLifecycle::On(const lifecycle::RemoteRegion& event,
                                               const Context& context) {
  teardown_.OnRemoteRegion(event.region);
  if (is_stopped()) return {};
  // A merge source stays while the target on this store may still need its data.
  const Rare<PendingMerge>& frozen = context.members.region().pending_merge;
  if (event.region.IsMergedAway() && frozen && context.may_commit_merge(*frozen)) return {};
  return context.members.OnRemoteRegion(event.region, context.raft) ? Retire(context) : Effects();
}

ReplicaLifecycle::Effects ReplicaLifecycle::On(const lifecycle::Applied& /*event*/,
                                               const Context& context) {
  const bool is_removed = context.members.region().HasRemoved(context.members.self());
  return is_retiring() || is_removed ? Retire(context) : Effects();
}

ReplicaLifecycle::Effects ReplicaLifecycle::Retire(const Context& context) {
  if (is_stopped()) return {};
  const Region& region = context.members.region();
  // A committed entry may be a split, and no other store may have the data of the child region.
  if (teardown_.BeginRetiring() && !region.IsUninitialized()) {
    context.split_merge.RequireReplay(context.raft.tail().committed());
  }
  if (context.split_merge.MustReplay(context.raft, is_apply_stuck())) return {};
  RUTILE_LOG(context.logger, kInfo,
             "replica is no longer needed on this store and will be destroyed",
             {"region", ToString(region.id)}, {"peer", ToString(context.members.self())});
  return Stop(Teardown::Disposal::kDestroy);
}

// --- Merges. MergeHandover describes the steps.

ReplicaLifecycle::Effects ReplicaLifecycle::On(const lifecycle::MergeCommitted& event,
                                               const Context& context) {
  const Rare<PendingMerge>& frozen = context.members.region().pending_merge;
  if (!is_stopped() && frozen && *frozen == event.merge) return Stop(Teardown::Disposal::kMerge);
  RUTILE_SOMETIMES(true, "store: a merge source loses its data before the merge is committed");
  return {.refused_merge_target = event.merge.target};
}

ReplicaLifecycle::Effects ReplicaLifecycle::Stop(Teardown::Disposal disposal) {
  teardown_.Stop(disposal);
  return {.stop = disposal};
}

}  // namespace rutile::store
