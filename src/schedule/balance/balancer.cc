#include "schedule/balance/balancer.h"

#include <fmt/core.h>

#include <algorithm>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/diagnostics/probe.h"
#include "placement/rules/policy_map.h"
#include "schedule/balance/learner_check.h"
#include "schedule/balance/move_step.h"
#include "schedule/balance/operator_events.h"
#include "schedule/balance/stuck_operations.h"
#include "schedule/plan/affinity_groups.h"
#include "schedule/plan/placement_group.h"
#include "schedule/plan/planner.h"
#include "schedule/plan/scheduling_rules.h"
#include "schedule/plan/temporary_limits.h"
#include "store/repair/unsafe_recovery.h"
#include "store/store.h"

namespace rutile::schedule {
namespace {

using placement::Move;
using placement::Route;
using StepKind = store::MemberStep::Kind;

constexpr Duration kTickInterval = Seconds(1);
constexpr Duration kBusyTickInterval = Milliseconds(100);
constexpr Duration kEvictInterval = Milliseconds(50);
// The pause between two plans, as a multiple of the last plan's duration. In a large cluster
// planning must leave the executor time for its other work.
constexpr int kBusyPauseFactor = 10;
constexpr int kIdlePauseFactor = 1000;
// After this time a new placement leader has received a heartbeat from every running store.
constexpr Duration kLeaderWarmup = Seconds(20);

// A region leader that has lost contact with its peers has stepped down after this time, so a later
// heartbeat is from a current leader.
constexpr Duration kStaleRouteMargin = Seconds(2);

bool HasData(const std::optional<store::LeaseState>& replica, PeerId peer) {
  return replica && replica->self == peer && replica->has_consistent_data &&
         !replica->region->IsUninitialized();
}

void Deliver(Balancer& local, store::Store& store, StoreId to, const std::string& payload) {
  if (to == store.id()) return local.OnOperatorStep(payload);
  store.SendDatagram(to, {.channel = Balancer::kChannel, .payload = payload});
}

using ReasonedOperator = std::pair<Operator, std::string_view>;

// Runs one planning pass under the rules and limits in `state`.
std::vector<ReasonedOperator> PlanOperators(const ClusterInfo& cluster,
                                            const placement::State& state, std::uint64_t now_ms,
                                            std::uint64_t max_merged_bytes,
                                            const placement::KeyspaceBounds& keyspaces) {
  const SchedulingRules rules = ReadSchedulingRules(state.etcd, now_ms);
  const TemporaryLimits temporary = ReadTemporaryLimits(state.etcd, now_ms);
  ScheduleLimits limits = ScheduleLimits::Of(state, now_ms);
  if (temporary.by_name.contains(TemporaryLimits::kRegionScheduler)) limits.moves = 0;
  if (temporary.by_name.contains(TemporaryLimits::kLeaderScheduler)) limits.transfers = 0;
  Planner planner(cluster.view, cluster.in_progress, limits);
  for (const std::uint32_t region : FindPausedRegions(rules, cluster.regions))
    planner.Pause(region);
  const std::set<std::string> boundaries = IsolationBoundaries(rules.isolations);
  for (std::uint32_t i = 0; i < cluster.regions.size(); ++i) {
    const std::string& end = cluster.regions[i].region.end_key;
    if (boundaries.contains(end) || cluster.rules->Find(end).start_key == end ||
        keyspaces.Contains(end))
      planner.KeepEndKey(i);
    if (cluster.diverged.contains(cluster.regions[i].region.id)) planner.Pause(i);
  }
  std::vector<ReasonedOperator> ops;
  for (const Operator& op : planner.Repair()) ops.emplace_back(op, ExplainRepair(op, cluster.view));
  const auto add = [&ops](const std::vector<Operator>& planned, std::string_view reason) {
    for (const Operator& op : planned) ops.emplace_back(op, reason);
  };
  const bool moves_replicas = limits.moves > 0;
  if (moves_replicas) add(planner.Spread(), "zone balance");
  // Unlike a pause, this attribute lasts, so it must not keep a region from spreading.
  for (std::uint32_t i = 0; i < cluster.regions.size(); ++i) {
    if (cluster.rules->Find(cluster.regions[i].region.start_key).denies_scheduling)
      planner.Pause(i);
  }
  if (moves_replicas && limits.transfers > 0) add(planner.Colocate(), "affinity group");
  add(planner.Merge(static_cast<std::uint32_t>(max_merged_bytes >> 20)), "merge");
  add(planner.Scatter(), "scatter");
  if (moves_replicas) add(planner.BalanceReplicas(), "balance");
  add(planner.BalanceLeaders(), "balance");
  return ops;
}

}  // namespace

void Balancer::Start() {
  if (options_.plan_interval == Duration()) return;
  deps_.executor.PostAfter(kTickInterval, [this] { OnTimer(); });
}

void Balancer::OnOperatorStep(std::string_view payload) {
  if (const std::optional<DivergenceReport> report = DecodeDivergenceReport(payload)) {
    return diverged_.Add(*report, deps_.clock.Now());
  }
  if (std::optional<LearnerCheck> check = DecodeLearnerCheck(payload)) {
    if (const StoreId asker = std::exchange(check->reply_to, StoreId()); !asker.IsZero()) {
      if (!HasData(deps_.store.GetLeaseState(check->region), check->peer)) return;
      return Deliver(*this, deps_.store, asker, Encode(*check));
    }
    return deps_.executor.Post([this, region = check->region, peer = check->peer] {
      const std::shared_ptr<const placement::State> state = deps_.placement.View();
      const std::optional<Route> route = deps_.placement.regions().FindRoute(region);
      const auto move = state->moves.find(region);
      if (tenure_.term().IsZero() || move == state->moves.end() || !route || !route->leader) return;
      if (AwaitedLearner(route->region, move->second) != peer) return;
      const std::optional<OperatorStep> step = StepAfterLearnerCheck(route->region, move->second);
      step ? Send(*route, *step) : Execute(placement::EndMove{region});
    });
  }
  const std::optional<OperatorStep> op = DecodeOperatorStep(payload);
  if (!op) return;
  // Every node has a replica of placement's group, and so knows its term.
  const std::optional<store::LeaseState> group = deps_.store.GetLeaseState(store::kPlacementRegion);
  if (group && op->placement_term != Term() && op->placement_term < group->term) return;
  const std::optional<store::LeaseState> replica = deps_.store.GetLeaseState(op->region);
  if (!replica || !replica->is_leader || replica->region->epoch != op->epoch) return;
  if (EndangersDiverged(*op, *replica->region)) return;
  if (op->leader != PeerId()) {
    deps_.transfer_leadership(op->region, op->leader, ExplainTransfer(deps_.placement, op->region));
  }
  if (!op->merge_into.IsZero()) {
    deps_.merger.StartMerge(op->region, op->merge_into, MaxMergedBytes());
  }
  if (op->changes.empty()) return;
  // If the change is rejected, the placement leader sends the step again on a later tick.
  deps_.store.ChangeMembers({.region = op->region, .epoch = op->epoch}, op->changes,
                            [](const store::ChangeOutcome&) {});
}

void Balancer::ReportDiverged() {
  DivergenceReport report;
  for (const store::LeaseState& led : deps_.list_diverged())
    report.regions.push_back(led.region->id);
  if (report.regions.empty()) return;
  const std::string payload = Encode(report);
  for (const placement::StoreStatus& store : deps_.placement.Stores()) {
    Deliver(*this, deps_.store, store.info.id, payload);
  }
}

bool Balancer::EndangersDiverged(const OperatorStep& step, const store::Region& region) const {
  std::set<RegionId> regions = diverged();
  for (const store::LeaseState& led : deps_.list_diverged()) regions.insert(led.region->id);
  if (regions.contains(step.merge_into)) return true;
  if (!regions.contains(region.id)) return false;
  const auto removes_live_voter = [&](const store::MemberStep& change) {
    const store::Peer* peer = region.FindPeer(change.peer.id);
    return change.kind == StepKind::kRemove && peer != nullptr &&
           peer->role != store::PeerRole::kLearner &&
           (peer->store == deps_.store.id() || deps_.store.liveness().IsLive(peer->store));
  };
  return !step.merge_into.IsZero() || std::ranges::any_of(step.changes, removes_live_voter);
}

void Balancer::StartEvictingLeaders() {
  deps_.executor.PostAfter(kEvictInterval, [this] { StartEvictingLeaders(); });
  deps_.executor.Post([this] { EvictLeaders(store::TransferReason::kShutdown); });
}

ClusterInfo Balancer::BuildWithoutRegions() const {
  return BuildClusterInfo(deps_.placement,
                          KnowsAllStores() ? options_.max_down_time : Duration::max(),
                          tenure_.length(), {});
}

void Balancer::EvictLeaders(store::TransferReason reason) {
  const ClusterInfo cluster = BuildWithoutRegions();
  const Fitter fitter(cluster.view);
  const auto rank = [&](const store::Region& region, StoreId store) {
    const ClusterView::StoreIndex index = cluster.store_indexes.at(store);
    if (region.id == store::kPlacementRegion) return cluster.stores[index].clock_skew ? 0 : 1;
    return fitter.LeaderRank(cluster.ViewOf({.region = region}), index);
  };
  for (const Handover& one : handover_.Next(deps_.placement.self(), deps_.store.ListLeaseStates(),
                                            cluster.stores, deps_.clock.Now(), rank)) {
    deps_.transfer_leadership(one.region, one.to, reason);
  }
}

void Balancer::OnTimer() {
  Tick();
  tenure_.SkipTo(deps_.clock.Now());
  const bool has_work = needs_plan_ || !deps_.placement.View()->moves.empty();
  const bool is_busy = has_work && deps_.placement.IsLeader();
  deps_.executor.PostAfter(is_busy ? kBusyTickInterval : kTickInterval, [this] { OnTimer(); });
}

void Balancer::Tick() {
  ReportDiverged();
  const placement::StoreState own = deps_.placement.View()->StateOf(deps_.placement.self());
  if (!IsServing(own)) EvictLeaders(store::TransferReason::kDrain);
  const Instant now = deps_.clock.Now();
  const std::optional<store::LeaseState> replica =
      deps_.store.GetLeaseState(store::kPlacementRegion);
  const bool leads = replica && replica->is_leader;
  if (tenure_.Observe(leads ? replica->term : Term(), now)) {
    empty_since_.clear();
    ReportStuck({});
  }
  const std::shared_ptr<const placement::State> state = deps_.placement.View();
  history_.Observe(
      state->moves, [this](RegionId region) { return deps_.placement.regions().FindRoute(region); },
      now);
  if (const auto before = std::exchange(last_state_, leads ? state : nullptr); before && leads) {
    ReportEndedMoves(*before, *state, deps_.placement.regions(), deps_.logger);
  }
  if (!leads || state->cluster_version < placement::cluster_version::kMoves) return;
  DispatchOperators(*state);
  CheckPlacementGroup();
  if (!KnowsAllStores() || !IsPlanDue(*state, now)) return;
  last_plan_at_ = now;
  Plan(*state);
  last_plan_duration_ = deps_.clock.Now() - now;
}

bool Balancer::IsPlanDue(const placement::State& state, Instant now) {
  // A finished move frees quota for the next one, and a store that joins or is decommissioned
  // creates work.
  const std::size_t changing = static_cast<std::size_t>(
      std::ranges::count_if(deps_.placement.Stores(), [](const placement::StoreStatus& store) {
        const bool is_new = store.state == placement::StoreState::kPreparing && store.heartbeat_age;
        return is_new || store.state == placement::StoreState::kDecommissioning;
      }));
  needs_plan_ =
      needs_plan_ || state.moves.size() < last_move_count_ || changing > last_changing_count_;
  const auto rules = PoliciesOf(state, deps_.placement.replicas());
  const auto before = std::exchange(last_rules_, rules);
  needs_plan_ = needs_plan_ || (before != nullptr && before->policies != rules->policies);
  last_move_count_ = state.moves.size();
  last_changing_count_ = changing;
  // Only a plan clears a reported problem, which should happen soon after its cause is resolved.
  // An exhausted store limit also needs plans, because nothing else uses its new tokens.
  if ((stuck_count_ > 0 || limiter_.IsExhausted()) && pending_proposals_ == 0)
    return now - last_plan_at_ >= kBusyPauseFactor * last_plan_duration_ &&
           (needs_plan_ || now - last_plan_at_ >= kTickInterval);
  // The next plan must see the operators of the last one in the replicated state.
  if (pending_proposals_ > 0 || (!needs_plan_ && !is_merging_)) {
    return now - last_plan_at_ >= std::clamp(kIdlePauseFactor * last_plan_duration_,
                                             options_.plan_interval, 3 * options_.plan_interval);
  }
  return now - last_plan_at_ >= kBusyPauseFactor * last_plan_duration_;
}

// --- Operators in progress.

Duration Balancer::HeartbeatAgeOf(const placement::StoreStatus& store) const {
  if (deps_.store.unsafe_recovery().fence().Contains(store.info.id)) return Duration::max();
  // A store that has not reported since this node started has been unreachable for at least the
  // whole tenure.
  return store.heartbeat_age.value_or(tenure_.length());
}

bool Balancer::KnowsAllStores() const {
  return tenure_.length() >= std::min(kLeaderWarmup, options_.max_down_time);
}

bool Balancer::IsDown(const placement::StoreStatus& store) const {
  return KnowsAllStores() && HeartbeatAgeOf(store) > options_.max_down_time;
}

void Balancer::Execute(const placement::Command& command) {
  // If it fails, the next tick decides again.
  deps_.placement.ExecuteInTerm(tenure_.term(), command, [](const Result<std::string>&) {});
}

void Balancer::DispatchOperators(const placement::State& state) {
  UsableStores nodes;
  std::set<StoreId> silent;
  fencing_stores_.clear();
  for (const placement::StoreStatus& store : deps_.placement.Stores()) {
    if (store.heartbeat.abilities.accepts_fenced_steps) fencing_stores_.insert(store.info.id);
    const bool stays = !IsDown(store) && store.state != placement::StoreState::kDecommissioning;
    if (HasMissedHeartbeats(store)) silent.insert(store.info.id);
    if (!IsDown(store)) nodes.up.insert(store.info.id);
    if (store.heartbeat.disk != store::DiskCondition::kHealthy) continue;
    if (IsServing(store.state) && !IsDown(store) && !HasMissedHeartbeats(store))
      nodes.live.insert(store.info.id);
    if (stays) nodes.expected.insert(store.info.id);
  }
  if (state.moves.empty()) return;
  const ClusterInfo cluster = BuildWithoutRegions();
  const Fitter fitter(cluster.view);
  const std::set<RegionId> frozen = diverged();
  for (const auto& [region, move] : state.moves) {
    const auto source = cluster.store_indexes.find(move.from);
    nodes.keeps_source = frozen.contains(region) && source != cluster.store_indexes.end() &&
                         !IsGone(cluster.view.stores[source->second]);
    const std::optional<Route> route = deps_.placement.regions().FindRoute(region);
    const Demand& demand = fitter.DemandOf(route ? cluster.ViewOf(*route).policy : 0);
    nodes.wanted_voters = demand.wanted_voters;
    nodes.prefers_leaders = demand.prefers_leaders;
    // A region without a route was merged into another one.
    bool is_done = !route && tenure_.length() > kLeaderWarmup;
    if (const auto op = route ? NextStep(*route, move, nodes, &is_done) : std::nullopt) {
      const store::Peer* successor = route->region.FindPeer(op->leader);
      if (successor == nullptr || !silent.contains(successor->store)) Send(*route, *op);
    } else if (is_done) {
      Execute(placement::EndMove{region});
    } else if (route) {
      const LearnerCheck check{.region = region,
                               .peer = AwaitedLearner(route->region, move),
                               .reply_to = deps_.store.id()};
      if (!check.peer.IsZero()) Deliver(*this, deps_.store, move.to, Encode(check));
    }
  }
}

void Balancer::Send(const Route& route, OperatorStep op) {
  if (fencing_stores_.contains(route.leader->store)) op.placement_term = tenure_.term();
  Deliver(*this, deps_.store, route.leader->store, Encode(op));
}

// --- Placement's own group.

void Balancer::CheckPlacementGroup() {
  const std::optional<store::LeaseState> replica =
      deps_.store.GetLeaseState(store::kPlacementRegion);
  if (is_changing_group_ || !replica || !replica->is_leader || replica->term != tenure_.term())
    return;
  std::vector<GroupNode> nodes;
  for (const placement::StoreStatus& store : deps_.placement.Stores()) {
    using State = GroupNode::State;
    const Duration age = HeartbeatAgeOf(store);
    const bool is_decommissioning = store.state == placement::StoreState::kDecommissioning;
    // The group must not shrink just before the replacement for one of its voters starts.
    const bool is_starting =
        store.state == placement::StoreState::kPreparing && !store.heartbeat_age;
    const bool is_down = (IsDown(store) && !(is_starting && age > kDisconnectedAfter)) ||
                         HasFailedDisk(store, options_.max_down_time);
    nodes.push_back({.store = store.info.id,
                     .state = is_decommissioning         ? State::kDecommissioning
                              : is_down                  ? State::kDown
                              : age > kDisconnectedAfter ? State::kDisconnected
                                                         : State::kUp,
                     .labels = store.labels,
                     .has_unhealthy_disk = store.heartbeat.disk != store::DiskCondition::kHealthy,
                     .avoids_leading = store.clock_skew || !IsServing(store.state),
                     .has_missed_heartbeats = HasMissedHeartbeats(store)});
  }
  const auto rules = PoliciesOf(*deps_.placement.View(), deps_.placement.replicas());
  std::optional<GroupStep> step =
      NextGroupStep(*replica->region, replica->self, nodes, rules->domains);
  if (!step) return;
  if (step->leader != PeerId()) {
    return deps_.transfer_leadership(store::kPlacementRegion, step->leader,
                                     store::TransferReason::kMove);
  }
  is_changing_group_ = true;
  if (step->changes.front().kind != StepKind::kAddLearner) {
    return ChangePlacementGroup(std::move(step->changes));
  }
  deps_.placement.NewIds(1, [this, term = replica->term, changes = std::move(step->changes)](
                                const Result<std::uint64_t>& id) mutable {
    const std::optional<store::LeaseState> current =
        deps_.store.GetLeaseState(store::kPlacementRegion);
    if (!id.ok() || !current || current->term != term)
      return deps_.executor.Post([this] { is_changing_group_ = false; });
    changes.front().peer.id = PeerId(id.value());
    ChangePlacementGroup(std::move(changes));
  });
}

void Balancer::ChangePlacementGroup(std::vector<store::MemberStep> changes) {
  // If the change is rejected, the next tick tries again.
  deps_.store.ChangeMembers({.region = store::kPlacementRegion}, std::move(changes),
                            [this](const store::ChangeOutcome&) {
                              deps_.executor.Post([this] { is_changing_group_ = false; });
                            });
}

// --- Planning.

bool Balancer::IsKnownToBeEmpty(const placement::StoreStatus& store, const ClusterInfo& cluster) {
  const Instant now = deps_.clock.Now();
  const Instant since = empty_since_.try_emplace(store.info.id, now).first->second;
  const bool is_unreachable =
      HeartbeatAgeOf(store) > std::min(kDisconnectedAfter, options_.max_down_time);
  // A store with a blocked disk cannot delete the replicas that were removed from it.
  if (!is_unreachable && !IsBlocked(store.heartbeat.disk) &&
      store.heartbeat.replicas.value_or(0) > 0)
    return false;
  return std::ranges::all_of(
      cluster.regions, [&](const Route& route) { return route.at >= since + kStaleRouteMargin; });
}

void Balancer::FinishDecommissions(const ClusterInfo& cluster) {
  const std::optional<store::LeaseState> replica =
      deps_.store.GetLeaseState(store::kPlacementRegion);
  if (!cluster.has_all_keys || !replica) return;
  std::set<ClusterView::StoreIndex> move_targets;
  for (const Operator& op : cluster.in_progress) move_targets.insert(op.to);
  for (const placement::StoreStatus& store : cluster.stores) {
    if (store.state != placement::StoreState::kDecommissioning) continue;
    const store::Peer* peer = replica->region->PeerOn(store.info.id);
    const bool votes = peer != nullptr && peer->role != store::PeerRole::kLearner;
    const ClusterView::StoreIndex index = cluster.store_indexes.at(store.info.id);
    if (votes || cluster.totals[index].regions > 0 || move_targets.contains(index)) {
      empty_since_.erase(store.info.id);
      continue;
    }
    if (!IsKnownToBeEmpty(store, cluster)) continue;
    RUTILE_LOG(deps_.logger, kInfo, "decommissioned node has no replicas left and is removed",
               {"node", store.info.name}, {"store", ToString(store.info.id)});
    Execute(placement::SetStoreState{.store = store.info.id,
                                     .state = placement::StoreState::kTombstone});
  }
}

void Balancer::FinishPreparing(const ClusterInfo& cluster, bool is_settled) {
  // With few regions, none may be worth moving, so a new store would never reach its share.
  constexpr std::size_t kFewRegions = 100;
  constexpr double kPreparedFraction = 0.9;
  std::uint64_t all = 0;
  for (const ClusterInfo::StoreTotals& share : cluster.totals) all += share.mib;
  for (std::size_t i = 0; i < cluster.stores.size(); ++i) {
    const double share = static_cast<double>(all) / static_cast<double>(cluster.stores.size());
    const bool is_filled = cluster.regions.size() < kFewRegions ||
                           (is_settled && cluster.view.stores[i].IsLive()) ||
                           static_cast<double>(cluster.totals[i].mib) >= kPreparedFraction * share;
    if (cluster.stores[i].state != placement::StoreState::kPreparing || !is_filled) continue;
    Execute(placement::SetStoreState{.store = cluster.stores[i].info.id});
  }
}

void Balancer::MarkCandidates(ClusterInfo* cluster) const {
  const std::set<RegionId> hot = deps_.placement.regions().RecentlyHot(),
                           to_scatter = deps_.placement.regions().ToScatter();
  const bool merges =
      options_.merge_after > Duration() && deps_.region_bytes > 0 && cluster->has_all_keys &&
      deps_.placement.View()->cluster_version >= placement::cluster_version::kManyRegions;
  const Instant now = deps_.clock.Now();
  for (std::size_t i = 0; i < cluster->regions.size(); ++i) {
    const RegionId id = cluster->regions[i].region.id;
    ClusterView::Region& region = cluster->view.regions[i];
    region.may_merge = merges && now - cluster->regions[i].split_at >= options_.merge_after &&
                       !hot.contains(id) &&
                       !cluster->rules->Find(cluster->regions[i].region.start_key).denies_merge;
    if (to_scatter.contains(id))
      region.scatter = static_cast<std::uint16_t>(1 + id.value() % UINT16_MAX);
  }
}

void Balancer::BeginMove(const Operator& op, std::string_view reason, const ClusterInfo& cluster) {
  const auto store = [&](ClusterView::StoreIndex index) {
    return index == ClusterView::kNoStore ? StoreId() : cluster.stores[index].info.id;
  };
  const Move move{.kind = op.kind, .from = store(op.from), .to = store(op.to)};
  const RegionId region = cluster.regions[op.region].region.id;
  ReportMove("starting a replica move", reason, region, move, deps_.logger);
  limiter_.Charge(move);
  needs_plan_ = true;
  ++pending_proposals_;
  deps_.placement.ExecuteInTerm(tenure_.term(),
                                placement::BeginMove{.region = region, .move = move},
                                [this](const Result<std::string>&) {
                                  deps_.executor.Post([this] { --pending_proposals_; });
                                });
}

void Balancer::RecordLearnerRules(ClusterInfo* cluster) {
  ClusterView& view = cluster->view;
  const bool has_rules = std::ranges::any_of(view.policies, [](const placement::Policy& policy) {
    return std::ranges::count(policy, placement::ReplicaRule::Role::kLearner,
                              &placement::ReplicaRule::role) > 0;
  });
  if (has_rules == view.rules_own_learners) return;
  view.rules_own_learners = true;
  if (has_rules) return Execute(placement::PutValue{.key = kRulesOwnLearnersKey, .value = "1"});
  const auto has_only_voters = [](const auto& region) { return region.count == region.voters; };
  if (cluster->has_all_keys && cluster->in_progress.empty() &&
      std::ranges::all_of(view.regions, has_only_voters)) {
    Execute(placement::PutValue{.key = kRulesOwnLearnersKey});
  }
}

void Balancer::RemoveOrphanedLearners(ClusterInfo* cluster) {
  for (std::size_t i = 0; i < cluster->regions.size(); ++i) {
    ClusterView::Region& region = cluster->view.regions[i];
    if (region.is_changing || region.count == region.voters) continue;
    const Route& route = cluster->regions[i];
    const std::optional<PeerId> orphan = history_.FindOrphan(route.region);
    if (!orphan) continue;
    RUTILE_LOG(deps_.logger, kInfo, "removing a learner that a replica move has left behind",
               {"region", ToString(route.region.id)}, {"peer", ToString(*orphan)});
    Send(route, {.region = route.region.id,
                 .epoch = route.region.epoch,
                 .changes = {{StepKind::kRemove, {.id = *orphan}}}});
    region.is_changing = true;  // The planner must not count on that learner.
  }
}

void Balancer::ReportStuck(std::vector<Problem> problems) {
  const auto key = [](std::size_t i) { return fmt::format("stuck operation {}", i); };
  for (std::size_t i = problems.size(); i < stuck_count_; ++i) deps_.problems.Clear(key(i));
  stuck_count_ = problems.size();
  for (std::size_t i = 0; i < stuck_count_; ++i) deps_.problems.Set(key(i), std::move(problems[i]));
}

void Balancer::Plan(const placement::State& state) {
  if (!deps_.clock.IsWallTimeKnown()) return;  // Pauses may seem expired, and stores down.
  needs_plan_ = false;
  if (state.replicas == 0) return;  // The replication factor has not been set yet.
  ClusterInfo cluster = BuildClusterInfo(deps_.placement, options_.max_down_time,
                                         /*unreported_age=*/tenure_.length());
  cluster.move_ages = history_.Ages(deps_.clock.Now());
  cluster.diverged = diverged();
  const bool has_operations = !cluster.in_progress.empty() || !state.store_states.empty();
  ReportStuck(has_operations ? StuckOperations(cluster).Problems() : std::vector<Problem>());
  FreezeDiverged(&cluster);
  RecordLearnerRules(&cluster);
  if (!cluster.view.rules_own_learners) RemoveOrphanedLearners(&cluster);
  MarkCandidates(&cluster);
  FinishDecommissions(cluster);
  cluster.view.affinities = FindAffinitySpans(ReadAffinityGroups(state.etcd), cluster.regions);
  limiter_.GrantQuotas(deps_.clock.Now(), &cluster);
  const std::vector<ReasonedOperator> ops = PlanOperators(
      cluster, state, deps_.clock.WallMillis(), MaxMergedBytes(), deps_.keyspace_bounds());
  FinishPreparing(cluster, ops.empty() && cluster.in_progress.empty() && !limiter_.IsExhausted());
  // Plans follow each other quickly only while merges succeed, because each failed merge blocks
  // clients for a while.
  is_merging_ = cluster.regions.size() < std::exchange(last_region_count_, cluster.regions.size());
  for (const auto& [op, reason] : ops) {
    const Route& route = cluster.regions[op.region];
    OperatorStep step{.region = route.region.id, .epoch = route.region.epoch};
    if (op.kind == Operator::Kind::kMerge) {
      const auto is_silent = [&](ClusterView::StoreIndex store) {
        return HasMissedHeartbeats(cluster.stores[store]);
      };
      if (std::ranges::any_of(cluster.view.regions[op.region].replicas(), is_silent)) continue;
      step.merge_into = cluster.regions[op.region + 1].region.id;
    } else if (op.kind == Operator::Kind::kLead) {
      if (HasMissedHeartbeats(cluster.stores[op.to])) continue;
      step.leader = route.region.PeerOn(cluster.stores[op.to].info.id)->id;
    } else {
      BeginMove(op, reason, cluster);
      continue;
    }
    Send(route, std::move(step));
  }
}

}  // namespace rutile::schedule
