#include "schedule/balance/balancer.h"

#include <fmt/core.h>

#include <algorithm>
#include <iterator>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "base/diagnostics/probe.h"
#include "schedule/balance/stuck_operations.h"
#include "schedule/plan/placement_group.h"
#include "schedule/plan/scheduling_rules.h"
#include "store/repair/unsafe_recovery.h"

namespace rutile::schedule {
namespace {

using placement::Move;
using placement::Route;
using StepKind = store::MemberStep::Kind;

constexpr Duration kLookEvery = Seconds(1);
constexpr Duration kLookAtMovesEvery = Milliseconds(100);
constexpr Duration kHandOverEvery = Milliseconds(50);
// In times of the last plan: a large cluster has other work for this thread, too.
constexpr int kRestAfterPlan = 10;
constexpr int kRestWhenIdle = 1000;
// By then whoever leads placement has heard from all nodes that are there.
constexpr Duration kGetToKnow = Seconds(20);

// Whoever led a region has given up by then if it was not heard any more.
constexpr Duration kOutOfDate = Seconds(2);

const store::Peer* LeaderOf(const Route& route) {
  return route.leader ? route.region.FindPeer(route.leader->id) : nullptr;
}

// Of those who vote and do not go, on one of the nodes that live if there is one.
PeerId OtherVoter(const store::Region& region, PeerId than, const std::set<StoreId>& live) {
  PeerId other;
  for (const store::Peer& peer : region.peers) {
    if (peer.id == than || peer.role != store::PeerRole::kVoter) continue;
    if (other == PeerId() || live.contains(peer.store)) other = peer.id;
  }
  return other;
}

struct NodesToUse {
  std::set<StoreId> live = {};
  std::set<StoreId> kept = {};  // And those that are expected back.
};

// What brings the region nearer to what the move wants; nothing: it is there, or nobody is to be
// asked at the moment (`is_done` says which).
std::optional<RegionOrder> NextStep(const Route& route, const Move& move, const NodesToUse& nodes,
                                    bool* is_done) {
  const store::Region& region = route.region;
  RegionOrder order{.region = region.id, .epoch = region.epoch};
  const store::Peer* leader = LeaderOf(route);
  if (region.joint || leader == nullptr) return std::nullopt;
  const store::Peer* from = move.from == StoreId() ? nullptr : region.PeerOn(move.from);
  const store::Peer* to = move.to == StoreId() ? nullptr : region.PeerOn(move.to);
  const bool is_learner = to != nullptr && to->role != store::PeerRole::kVoter;
  // A copy that will never be whole goes. Another one is begun elsewhere then.
  if (move.to != StoreId() && !nodes.kept.contains(move.to) && (to == nullptr || is_learner)) {
    *is_done = to == nullptr;
    if (*is_done) return std::nullopt;
    order.steps = {{StepKind::kRemove, {.id = to->id}}};
    return order;
  }
  if (move.to != StoreId() && to == nullptr) {
    // Somebody else has changed the region since, and the id can never be one of its peers.
    *is_done = move.peer <= region.LastPeer();
    if (*is_done) return std::nullopt;
    order.steps = {{StepKind::kAddLearner, {.id = move.peer, .store = move.to}}};
    return order;
  }
  if (is_learner) order.steps.push_back({StepKind::kPromote, {.id = to->id}});
  if (from != nullptr && from->id == leader->id) {
    order.leader = OtherVoter(region, from->id, nodes.live);
    if (order.leader != PeerId()) {
      order.steps.clear();
    } else if (order.steps.empty()) {
      // The others have gone since this one was found to be spare: it needs a new plan.
      *is_done = true;
      return std::nullopt;
    }  // Else the new one votes first, and leads then.
    return order;
  }
  if (from != nullptr) order.steps.push_back({StepKind::kRemove, {.id = from->id}});
  *is_done = order.steps.empty();
  if (*is_done) return std::nullopt;
  return order;
}

}  // namespace

void Balancer::Start() {
  if (options_.plan_every == Duration()) return;
  parts_.executor.PostAfter(kLookEvery, [this] { Look(); });
}

void Balancer::OnOrder(std::string_view payload) {
  const std::optional<RegionOrder> order = DecodeRegionOrder(payload);
  if (!order) return;
  // Every node has a replica of placement's group, and so knows its term.
  const std::optional<store::GateState> group = parts_.store.Gate(store::kPlacementRegion);
  if (group && order->placement_term != Term() && order->placement_term < group->term) return;
  const std::optional<store::GateState> gate = parts_.store.Gate(order->region);
  if (!gate || !gate->is_leader || gate->region->epoch != order->epoch) return;
  if (order->leader != PeerId()) parts_.transfer_leadership(order->region, order->leader);
  if (!order->merge_into.IsZero()) {
    parts_.merger.Begin(order->region, order->merge_into, MostMergedBytes());
  }
  if (order->steps.empty()) return;
  // If it is refused, the next one comes soon.
  parts_.store.ChangeMembers({.region = order->region, .epoch = order->epoch}, order->steps,
                             [](const store::ChangeOutcome&) {});
}

void Balancer::HandOver() {
  parts_.executor.PostAfter(kHandOverEvery, [this] { HandOver(); });
  parts_.executor.Post([this] { HandOverNow(); });
}

void Balancer::HandOverNow() {
  for (const Handover& one : handover_.Next(parts_.placement.self(), parts_.store.Gates(),
                                            parts_.placement.Stores(), parts_.clock.Now())) {
    parts_.transfer_leadership(one.region, one.to);
  }
}

void Balancer::Look() {
  Tend();
  tenure_.SkipTo(parts_.clock.Now());
  const bool has_work = may_go_on_ || !parts_.placement.View()->moves.empty();
  const bool is_busy = has_work && parts_.placement.IsLeader();
  parts_.executor.PostAfter(is_busy ? kLookAtMovesEvery : kLookEvery, [this] { Look(); });
}

void Balancer::Tend() {
  const placement::StoreState own = parts_.placement.View()->StateOf(parts_.placement.self());
  if (!Serves(own)) HandOverNow();
  const Instant now = parts_.clock.Now();
  const std::optional<store::GateState> gate = parts_.store.Gate(store::kPlacementRegion);
  const bool leads = gate && gate->is_leader;
  if (tenure_.Observe(leads ? gate->term : Term(), now)) {
    empty_since_.clear();
    ReportStuck({});
  }
  const std::shared_ptr<const placement::State> state = parts_.placement.View();
  history_.Observe(
      state->moves,
      [this](RegionId region) { return parts_.placement.regions().FindRoute(region); }, now);
  if (!leads || state->cluster_version < placement::cluster_version::kMoves) return;
  GoOn(*state);
  TendPlacement();
  if (!KnowsAllStores() || !IsPlanDue(*state, now)) return;
  planned_ = now;
  Plan(*state);
  took_to_plan_ = parts_.clock.Now() - now;
}

bool Balancer::IsPlanDue(const placement::State& state, Instant now) {
  // A move that has ended makes room for the next, and a node that has joined or leaves has work.
  const std::size_t changing = static_cast<std::size_t>(
      std::ranges::count_if(parts_.placement.Stores(), [](const placement::StoreStatus& store) {
        const bool is_new = store.state == placement::StoreState::kFilling && store.silent_for;
        return is_new || store.state == placement::StoreState::kLeaving;
      }));
  may_go_on_ = may_go_on_ || state.moves.size() < moves_ || changing > changing_;
  moves_ = state.moves.size();
  changing_ = changing;
  // A problem is withdrawn by a plan, and should be soon after its cause has gone.
  if (stuck_ > 0 && unsettled_orders_ == 0)
    return now - planned_ >= kRestAfterPlan * took_to_plan_ &&
           (may_go_on_ || now - planned_ >= kLookEvery);
  // The next plan must count what the last one has ordered.
  if (unsettled_orders_ > 0 || (!may_go_on_ && !is_merging_)) {
    return now - planned_ >=
           std::clamp(kRestWhenIdle * took_to_plan_, options_.plan_every, 3 * options_.plan_every);
  }
  return now - planned_ >= kRestAfterPlan * took_to_plan_;
}

// --- What was begun.

Duration Balancer::SilenceOf(const placement::StoreStatus& store) const {
  if (parts_.store.salvage().fence().Contains(store.info.id)) return Duration::max();
  // Who was not heard of since this node began was silent for at least as long as it leads.
  return store.silent_for.value_or(tenure_.length());
}

bool Balancer::KnowsAllStores() const {
  return tenure_.length() >= std::min(kGetToKnow, options_.dead_after);
}

bool Balancer::IsDead(const placement::StoreStatus& store) const {
  return KnowsAllStores() && SilenceOf(store) > options_.dead_after;
}

void Balancer::Execute(const placement::Command& command) {
  // If it fails, the next look decides again.
  parts_.placement.ExecuteInTerm(tenure_.term(), command, [](const Result<std::string>&) {});
}

void Balancer::GoOn(const placement::State& state) {
  NodesToUse nodes;
  accept_order_terms_.clear();
  for (const placement::StoreStatus& store : parts_.placement.Stores()) {
    if (store.news.accepts_order_terms) accept_order_terms_.insert(store.info.id);
    if (store.news.disk != store::DiskCondition::kHealthy) continue;
    if (Serves(store.state) && SilenceOf(store) <= kSilence) nodes.live.insert(store.info.id);
    const bool stays = store.state != placement::StoreState::kLeaving;
    if (stays && !IsDead(store)) nodes.kept.insert(store.info.id);
  }
  for (const auto& [region, move] : state.moves) {
    const std::optional<Route> route = parts_.placement.regions().FindRoute(region);
    // Without a route it was merged into another.
    bool is_done = !route && tenure_.length() > kGetToKnow;
    if (const auto order = route ? NextStep(*route, move, nodes, &is_done) : std::nullopt) {
      Send(*route, *order);
    } else if (is_done) {
      Execute(placement::EndMove{region});
    }
  }
}

void Balancer::Send(const Route& route, RegionOrder order) {
  if (accept_order_terms_.contains(route.leader->store)) order.placement_term = tenure_.term();
  const std::string payload = Encode(order);
  if (route.leader->store == parts_.placement.self()) return OnOrder(payload);
  parts_.store.SendDatagram(route.leader->store, {.channel = kChannel, .payload = payload});
}

// --- Placement's own group.

void Balancer::TendPlacement() {
  const std::optional<store::GateState> gate = parts_.store.Gate(store::kPlacementRegion);
  if (changes_placement_ || !gate || !gate->is_leader || gate->term != tenure_.term()) return;
  std::vector<GroupNode> nodes;
  for (const placement::StoreStatus& store : parts_.placement.Stores()) {
    using State = GroupNode::State;
    const Duration silent = SilenceOf(store);
    const bool leaves = store.state == placement::StoreState::kLeaving;
    // The group must not shrink just before the replacement for one of its voters starts.
    const bool is_starting = store.state == placement::StoreState::kFilling && !store.silent_for;
    const bool is_dead = (IsDead(store) && !(is_starting && silent > kSilence)) ||
                         HasFailedDisk(store, options_.dead_after);
    nodes.push_back({.store = store.info.id,
                     .state = leaves              ? State::kLeaving
                              : is_dead           ? State::kDead
                              : silent > kSilence ? State::kSilent
                                                  : State::kUp,
                     .zone = store.news.zone,
                     .has_unhealthy_disk = store.news.disk != store::DiskCondition::kHealthy});
  }
  std::optional<GroupStep> step = NextGroupStep(*gate->region, gate->self, nodes);
  if (!step) return;
  if (step->leader != PeerId()) {
    return parts_.transfer_leadership(store::kPlacementRegion, step->leader);
  }
  changes_placement_ = true;
  if (step->steps.front().kind != StepKind::kAddLearner) {
    return ChangePlacement(std::move(step->steps));
  }
  parts_.placement.NewIds(1, [this, term = gate->term, steps = std::move(step->steps)](
                                 const Result<std::uint64_t>& id) mutable {
    const std::optional<store::GateState> now = parts_.store.Gate(store::kPlacementRegion);
    if (!id.ok() || !now || now->term != term)
      return parts_.executor.Post([this] { changes_placement_ = false; });
    steps.front().peer.id = PeerId(id.value());
    ChangePlacement(std::move(steps));
  });
}

void Balancer::ChangePlacement(std::vector<store::MemberStep> steps) {
  // If it is refused, the next look tries again.
  parts_.store.ChangeMembers({.region = store::kPlacementRegion}, std::move(steps),
                             [this](const store::ChangeOutcome&) {
                               parts_.executor.Post([this] { changes_placement_ = false; });
                             });
}

// --- What is to be done.

bool Balancer::IsKnownToBeEmpty(const placement::StoreStatus& store, const DrawnCluster& drawn) {
  const Instant now = parts_.clock.Now();
  const Instant since = empty_since_.try_emplace(store.info.id, now).first->second;
  const bool is_gone = SilenceOf(store) > std::min(kSilence, options_.dead_after);
  // A store with a blocked disk cannot delete the replicas that it has been told to give up.
  if (!is_gone && !IsBlocked(store.news.disk) && store.news.replicas.value_or(0) > 0) return false;
  return std::ranges::all_of(drawn.regions,
                             [&](const Route& route) { return route.at >= since + kOutOfDate; });
}

void Balancer::LetGo(const DrawnCluster& drawn) {
  const std::optional<store::GateState> gate = parts_.store.Gate(store::kPlacementRegion);
  if (!drawn.has_all_keys || !gate) return;
  std::set<Picture::StoreIndex> awaited;
  for (const Order& order : drawn.under_way) awaited.insert(order.to);
  for (const placement::StoreStatus& store : drawn.stores) {
    if (store.state != placement::StoreState::kLeaving) continue;
    const store::Peer* peer = gate->region->PeerOn(store.info.id);
    const bool votes = peer != nullptr && peer->role != store::PeerRole::kLearner;
    const Picture::StoreIndex place = drawn.places.at(store.info.id);
    if (votes || drawn.shares[place].regions > 0 || awaited.contains(place)) {
      empty_since_.erase(store.info.id);
      continue;
    }
    if (!IsKnownToBeEmpty(store, drawn)) continue;
    RUTILE_LOG(parts_.logger, kInfo, "a node has nothing left and is removed",
               {"node", store.info.name}, {"store", ToString(store.info.id)});
    Execute(
        placement::SetStoreState{.store = store.info.id, .state = placement::StoreState::kGone});
  }
}

void Balancer::Welcome(const DrawnCluster& drawn) {
  // With few regions there may be none that is worth to be moved.
  constexpr std::size_t kFewRegions = 100;
  constexpr double kEnough = 0.9;
  std::uint64_t all = 0;
  for (const DrawnCluster::Share& share : drawn.shares) all += share.mib;
  for (std::size_t i = 0; i < drawn.stores.size(); ++i) {
    const double share = static_cast<double>(all) / static_cast<double>(drawn.stores.size());
    const bool is_filled = drawn.regions.size() < kFewRegions ||
                           static_cast<double>(drawn.shares[i].mib) >= kEnough * share;
    if (drawn.stores[i].state != placement::StoreState::kFilling || !is_filled) continue;
    Execute(placement::SetStoreState{.store = drawn.stores[i].info.id});
  }
}

void Balancer::Mark(DrawnCluster* drawn) const {
  const std::set<RegionId> busy = parts_.placement.regions().BusyOfLate(),
                           to_scatter = parts_.placement.regions().ToScatter();
  const bool merges =
      options_.merge_after > Duration() && parts_.region_bytes > 0 && drawn->has_all_keys &&
      parts_.placement.View()->cluster_version >= placement::cluster_version::kManyRegions;
  const Instant now = parts_.clock.Now();
  for (std::size_t i = 0; i < drawn->regions.size(); ++i) {
    const RegionId id = drawn->regions[i].region.id;
    Picture::Region& region = drawn->picture.regions[i];
    region.may_merge =
        merges && now - drawn->regions[i].split_at >= options_.merge_after && !busy.contains(id);
    if (to_scatter.contains(id))
      region.scatter = static_cast<std::uint16_t>(1 + id.value() % UINT16_MAX);
  }
}

void Balancer::BeginMove(const Order& order, const DrawnCluster& drawn) {
  const auto store = [&](Picture::StoreIndex place) {
    return place == Picture::kNoStore ? StoreId() : drawn.stores[place].info.id;
  };
  const Move move{.kind = order.kind, .from = store(order.from), .to = store(order.to)};
  const RegionId region = drawn.regions[order.region].region.id;
  RUTILE_LOG(parts_.logger, kInfo, "a replica is to move", {"region", ToString(region)},
             {"from_store", ToString(move.from)}, {"to_store", ToString(move.to)});
  may_go_on_ = true;
  ++unsettled_orders_;
  parts_.placement.ExecuteInTerm(tenure_.term(),
                                 placement::BeginMove{.region = region, .move = move},
                                 [this](const Result<std::string>&) {
                                   parts_.executor.Post([this] { --unsettled_orders_; });
                                 });
}

void Balancer::RemoveOrphanedLearners(DrawnCluster* drawn) {
  for (std::size_t i = 0; i < drawn->regions.size(); ++i) {
    Picture::Region& region = drawn->picture.regions[i];
    if (region.is_changing || region.count == region.voters) continue;
    const Route& route = drawn->regions[i];
    const std::optional<PeerId> orphan = history_.FindOrphan(route.region);
    if (!orphan) continue;
    RUTILE_LOG(parts_.logger, kInfo, "removing a learner that a replica move has left behind",
               {"region", ToString(route.region.id)}, {"peer", ToString(*orphan)});
    Send(route, {.region = route.region.id,
                 .epoch = route.region.epoch,
                 .steps = {{StepKind::kRemove, {.id = *orphan}}}});
    region.is_changing = true;  // The planner must not count on that learner.
  }
}

void Balancer::ReportStuck(std::vector<Problem> problems) {
  const auto key = [](std::size_t i) { return fmt::format("stuck operation {}", i); };
  for (std::size_t i = problems.size(); i < stuck_; ++i) parts_.problems.Clear(key(i));
  stuck_ = problems.size();
  for (std::size_t i = 0; i < stuck_; ++i) parts_.problems.Set(key(i), std::move(problems[i]));
}

void Balancer::Plan(const placement::State& state) {
  may_go_on_ = false;
  if (state.replicas == 0) return;  // Nobody has said it yet.
  DrawnCluster drawn = DrawCluster(parts_.placement, options_.dead_after,
                                   /*at_least=*/tenure_.length());
  drawn.move_ages = history_.Ages(parts_.clock.Now());
  const bool has_operations = !drawn.under_way.empty() || !state.store_states.empty();
  ReportStuck(has_operations ? StuckOperations(drawn).Problems() : std::vector<Problem>());
  RemoveOrphanedLearners(&drawn);
  Mark(&drawn);
  LetGo(drawn);
  Welcome(drawn);
  const SchedulingRules rules = ReadSchedulingRules(state.values, parts_.clock.WallMillis());
  Planner::Limits limits;
  limits.merges = rules.merge_limit.value_or(limits.merges);
  Planner planner(drawn.picture, drawn.under_way, limits);
  for (const std::uint32_t region : FindPausedRegions(rules, drawn.regions)) planner.Pause(region);
  std::vector<Order> orders = planner.Heal();
  const auto more = std::back_inserter(orders);
  std::ranges::move(planner.SpreadOverZones(), more);
  std::ranges::move(planner.Merge(static_cast<std::uint32_t>(MostMergedBytes() >> 20)), more);
  std::ranges::move(planner.Scatter(), more);
  std::ranges::move(planner.SpreadReplicas(), more);
  // Only while merges get somewhere: each that fails has kept clients waiting.
  is_merging_ = drawn.regions.size() < std::exchange(regions_, drawn.regions.size());
  for (const Order& order : orders) {
    if (order.kind != Order::Kind::kMerge) {
      BeginMove(order, drawn);
      continue;
    }
    const Route& source = drawn.regions[order.region];
    Send(source, {.region = source.region.id,
                  .epoch = source.region.epoch,
                  .merge_into = drawn.regions[order.region + 1].region.id});
  }
  for (const Order& order : planner.SpreadLeaders()) {
    const Route& route = drawn.regions[order.region];
    const store::Peer* to = route.region.PeerOn(drawn.stores[order.to].info.id);
    Send(route, {.region = route.region.id, .epoch = route.region.epoch, .leader = to->id});
  }
}

}  // namespace rutile::schedule
