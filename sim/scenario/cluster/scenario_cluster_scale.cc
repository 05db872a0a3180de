// Verbs for clusters with many nodes and regions: hot spots that move, and order at the end.

#include <fmt/core.h>

#include <algorithm>
#include <cmath>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "schedule/plan/planner.h"
#include "sim/scenario/cluster/scenario_cluster.h"

namespace rutile::sim {
namespace {

// Region number n has the key "key-<kFirstKey + n>". All are as long, so they sort by number.
constexpr std::uint64_t kFirstKey = 1'000'000;
constexpr std::uint64_t kHotRegions = 4;
constexpr std::uint64_t kPartsAtOnce = 500;

schedule::DrawnCluster DrawAtLeader(Cluster& cluster) {
  const placement::Placement* placement = cluster.AnyPlacement();
  if (placement == nullptr) return {};
  return cluster.node(placement->self().value() - 1)->Draw();
}

// Empty if there is none.
std::string Disorder(const schedule::DrawnCluster& drawn) {
  using State = schedule::Picture::Store::State;
  if (!drawn.has_all_keys) return "some keys have no route";
  if (!drawn.under_way.empty()) return "replicas are on their way";
  schedule::Planner planner(drawn.picture, {});
  if (!planner.Heal().empty() || !planner.SpreadReplicas().empty()) return "replicas are to move";
  if (!planner.SpreadLeaders().empty()) return "leaders are to move";
  // Whatever the planner thinks of it.
  std::vector<std::size_t> replicas;
  for (std::size_t i = 0; i < drawn.stores.size(); ++i) {
    const schedule::Picture::Store& store = drawn.picture.stores[i];
    const std::string& name = drawn.stores[i].info.name;
    if (store.state == State::kLeaving) return name + " has not left";
    if (store.is_silent && drawn.shares[i].regions > 0) return name + " is not replaced";
    if (store.state == State::kDraining && drawn.shares[i].leaders > 0) return name + " leads";
    if (store.state == State::kUp) replicas.push_back(drawn.shares[i].regions);
  }
  if (replicas.empty()) return "no node serves";
  const auto [least, most] = std::ranges::minmax(replicas);
  if (most - least <= std::max<std::size_t>(most / 20, 6)) return {};
  return fmt::format("nodes have from {} to {} replicas", least, most);
}

}  // namespace

void ClusterLevel::AddScaleVerbs() {
  AddVerb("split-into", "N", "the users' only region becomes N, which are numbered from 0",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::uint64_t regions, words.Number());
            return ScenarioDo([=, this] { return SplitInto(std::min(regions, kFirstKey)); });
          });
  AddVerb("heat", "N", "from now on clients read and write in that region and the next three",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::uint64_t region, words.Number());
            return ScenarioDo([=, this] { Heat(region); });
          });
  AddVerb("settle", "within SPAN", "time passes until all is healed and spread",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_RETURN_IF_ERROR(words.Need("within"));
            RUTILE_ASSIGN_OR_RETURN(const Duration span, words.Span());
            return ScenarioDo([=, this] { return Settle(span); });
          });
  AddVerb("rest", "for SPAN", "time passes, no replica or leader moves, and idle regions sleep",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_RETURN_IF_ERROR(words.Need("for"));
            RUTILE_ASSIGN_OR_RETURN(const Duration span, words.Span());
            return ScenarioDo([=, this] { return Rest(span); });
          });
}

Status ClusterLevel::SplitInto(std::uint64_t regions) {
  const std::vector<std::size_t> all = AllNodes();
  const auto key_of = [](std::uint64_t n) { return fmt::format("key-{}", kFirstKey + n); };
  const Duration limit = world_->Now() + Patience();
  for (std::uint64_t next = 1; next < regions; world_->RunFor(Milliseconds(200))) {
    if (world_->Now() > limit) return Failure("there is no border at " + key_of(next));
    const auto leader = std::ranges::find_if(all, [this](std::size_t node) { return Leads(node); });
    if (leader == all.end()) continue;
    node::Node& leading = *cluster_->node(*leader - 1);
    const auto last = leading.store().Gate(kRegion)->region;
    while (next < regions && key_of(next) <= last->start_key) ++next;
    std::vector<std::string> keys;
    for (std::uint64_t n = next; n < std::min(regions, next + kPartsAtOnce); ++n) {
      keys.push_back(key_of(n));
    }
    if (keys.empty()) break;
    leading.splitter().Split({.region = kRegion, .epoch = last->epoch}, std::move(keys),
                             [](const store::SplitOutcome&) {});
  }
  return {};
}

void ClusterLevel::Heat(std::uint64_t region) {
  if (hot_spot_ == nullptr) {
    hot_spot_ = std::make_unique<RegisterWorkload>(
        *world_, *cluster_,
        RegisterWorkload::Options{
            .keys = kHotRegions, .max_think = Milliseconds(200), .fresh_percent = 0});
    hot_spot_->Start();
  }
  hot_spot_->MoveTo(kFirstKey + region);
}

Status ClusterLevel::EndHeat() {
  if (hot_spot_ == nullptr) return {};
  hot_spot_->Stop();
  const bool has_ended = world_->RunUntil([this] { return hot_spot_->is_idle(); }, Patience());
  if (!has_ended || hot_spot_->completed() == 0) {
    return Failure("clients are not served: " + hot_spot_->last_failure());
  }
  const std::vector<std::string> problems = hot_spot_->Check();
  return problems.empty() ? Status() : Failure("Q1: " + problems.front());
}

Status ClusterLevel::Settle(Duration within) {
  const Duration limit = world_->Now() + within;
  while (Violation().empty()) {
    world_->RunFor(schedule::kSilence +
                   Seconds(1));  // So that a node that has just died is missed.
    const std::string disorder = Disorder(DrawAtLeader(*cluster_));
    if (disorder.empty()) break;
    if (world_->Now() > limit) return Failure(disorder);
  }
  return {};
}

Status ClusterLevel::Rest(Duration span) {
  const std::vector<placement::Route> before = DrawAtLeader(*cluster_).regions;
  world_->RunFor(span);
  const auto is_same = [](const placement::Route& a, const placement::Route& b) {
    return a.region == b.region && a.term == b.term;
  };
  const std::vector<placement::Route> after = DrawAtLeader(*cluster_).regions;
  const auto changed = std::ranges::mismatch(before, after, is_same).in1;
  if (changed != before.end()) return Failure(ToString(changed->region) + " has changed");
  std::set<RegionId> awake;
  for (const std::size_t node : AllNodes()) {
    for (const store::ReplicaStatus& status : StatusesOf(node)) {
      if (!status.quiet && status.region.id >= kRegion) awake.insert(status.region.id);
    }
  }
  if (awake.size() <= (hot_spot_ == nullptr ? 0 : kHotRegions)) return {};
  return Failure(fmt::format("R12: {} regions are awake", awake.size()));
}

}  // namespace rutile::sim
