// The verbs for clusters with many nodes and regions. They create regions, move a hot spot, and
// check that the cluster becomes balanced and stays so.

#include <fmt/core.h>

#include <algorithm>
#include <cmath>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "schedule/plan/planner.h"
#include "sim/scenario/cluster/scenario_cluster.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

// Region number n contains the key "key-<kFirstKey + n>". All these keys have the same length, so
// they sort by number.
constexpr std::uint64_t kFirstKey = 1'000'000;
constexpr std::uint64_t kHotRegions = 4;
constexpr std::uint64_t kMaxKeysPerSplit = 500;

schedule::ClusterInfo ClusterInfoAtLeader(Cluster& cluster) {
  const placement::Placement* placement = cluster.AnyPlacement();
  if (placement == nullptr) return {};
  return cluster.node(placement->self().value() - 1)->GetClusterInfo();
}

// Describes why the cluster is not yet repaired and balanced. Returns an empty string if it is.
std::string DescribeImbalance(const schedule::ClusterInfo& cluster_info) {
  using State = schedule::ClusterView::Store::State;
  if (!cluster_info.has_all_keys) return "some keys have no route";
  if (!cluster_info.in_progress.empty()) return "replica moves are in progress";
  schedule::Planner planner(cluster_info.view, {});
  if (!planner.Repair().empty() || !planner.BalanceReplicas().empty())
    return "replicas still need to move";
  if (!planner.BalanceLeaders().empty()) return "leaders still need to move";
  // The remaining checks are independent of the planner.
  std::vector<std::size_t> replicas;
  for (std::size_t i = 0; i < cluster_info.stores.size(); ++i) {
    const schedule::ClusterView::Store& store = cluster_info.view.stores[i];
    const std::string& name = cluster_info.stores[i].info.name;
    if (store.state == State::kDecommissioning) return name + " is still decommissioning";
    if (store.is_disconnected && cluster_info.totals[i].regions > 0)
      return name + " is disconnected but still has replicas";
    if (store.state == State::kDraining && cluster_info.totals[i].leaders > 0)
      return name + " is draining but still has leaders";
    if (store.state == State::kUp) replicas.push_back(cluster_info.totals[i].regions);
  }
  if (replicas.empty()) return "no node is up";
  const auto [min_replicas, max_replicas] = std::ranges::minmax(replicas);
  if (max_replicas - min_replicas <= std::max<std::size_t>(max_replicas / 20, 6)) return {};
  return fmt::format("nodes have from {} to {} replicas", min_replicas, max_replicas);
}

std::string DescribeRoute(const placement::Route& route) {
  return fmt::format("{} (term {}, leader on store {})", ToString(route.region), route.term.value(),
                     route.leader ? ToString(route.leader->store) : "none");
}

}  // namespace

void ClusterLevel::AddScaleVerbs() {
  AddVerb("split-into", "N", "splits the only user region into N regions, numbered from 0",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::uint64_t regions, words.Number());
            return MakeAction([=, this] { return SplitInto(std::min(regions, kFirstKey)); });
          });
  AddVerb("heat", "N", "makes clients read and write region N and the next three from now on",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::uint64_t region, words.Number());
            return MakeAction([=, this] { MoveHotSpot(region); });
          });
  AddVerb("settle", "within SPAN",
          "runs until all regions are fully replicated and the cluster is balanced",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_RETURN_IF_ERROR(words.Require("within"));
            RUTILE_ASSIGN_OR_RETURN(const Duration span, words.Span());
            return MakeAction([=, this] { return AwaitBalanced(span); });
          });
  AddVerb("rest", "for SPAN",
          "runs for SPAN; no replica or leader may move, and idle regions must hibernate",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_RETURN_IF_ERROR(words.Require("for"));
            RUTILE_ASSIGN_OR_RETURN(const Duration span, words.Span());
            return MakeAction([=, this] { return CheckStable(span); });
          });
}

Status ClusterLevel::SplitInto(std::uint64_t regions) {
  const std::vector<std::size_t> all = AllNodes();
  const auto key_of = [](std::uint64_t n) { return fmt::format("key-{}", kFirstKey + n); };
  const Duration limit = world_->Now() + StatementTimeout();
  for (std::uint64_t next = 1; next < regions; world_->RunFor(Milliseconds(200))) {
    if (world_->Now() > limit) return Failure("there is no region boundary at " + key_of(next));
    const auto leader =
        std::ranges::find_if(all, [this](std::size_t node) { return IsLeader(node); });
    if (leader == all.end()) continue;
    node::Node& leading = *cluster_->node(*leader - 1);
    const auto last = leading.store().GetLeaseState(kRegion)->region;
    while (next < regions && key_of(next) <= last->start_key) ++next;
    std::vector<std::string> keys;
    for (std::uint64_t n = next; n < std::min(regions, next + kMaxKeysPerSplit); ++n) {
      keys.push_back(key_of(n));
    }
    if (keys.empty()) break;
    leading.splitter().Split({.region = kRegion, .epoch = last->epoch}, std::move(keys),
                             [](const store::SplitOutcome&) {});
  }
  return {};
}

void ClusterLevel::MoveHotSpot(std::uint64_t region) {
  if (hot_spot_ == nullptr) {
    hot_spot_ = std::make_unique<RegisterWorkload>(
        *world_, *cluster_,
        RegisterWorkload::Options{
            .keys = kHotRegions, .max_think = Milliseconds(200), .fresh_percent = 0});
    hot_spot_->Start();
  }
  hot_spot_->MoveTo(kFirstKey + region);
}

Status ClusterLevel::StopHotSpot() {
  if (hot_spot_ == nullptr) return {};
  hot_spot_->Stop();
  const bool has_ended =
      world_->RunUntil([this] { return hot_spot_->is_idle(); }, StatementTimeout());
  if (!has_ended || hot_spot_->completed() == 0) {
    return Failure("clients are not served: " + hot_spot_->last_failure());
  }
  const std::vector<std::string> problems = hot_spot_->Check();
  return problems.empty() ? Status() : Failure("Q1: " + problems.front());
}

Status ClusterLevel::AwaitBalanced(Duration within) {
  const Duration limit = world_->Now() + within;
  while (Violation().empty()) {
    // Wait long enough for a node that has just died to count as disconnected.
    world_->RunFor(schedule::kDisconnectedAfter + Seconds(1));
    const std::string imbalance = DescribeImbalance(ClusterInfoAtLeader(*cluster_));
    if (imbalance.empty()) break;
    if (world_->Now() > limit) return Failure(imbalance);
  }
  return {};
}

Status ClusterLevel::CheckStable(Duration span) {
  const std::vector<placement::Route> before = ClusterInfoAtLeader(*cluster_).regions;
  world_->RunFor(span);
  const auto is_same = [](const placement::Route& a, const placement::Route& b) {
    return a.region == b.region && a.term == b.term;
  };
  const std::vector<placement::Route> after = ClusterInfoAtLeader(*cluster_).regions;
  const auto [was, is] = std::ranges::mismatch(before, after, is_same);
  if (was != before.end()) {
    return Failure(DescribeRoute(*was) + " has become " +
                   (is == after.end() ? "unknown" : DescribeRoute(*is)));
  }
  std::set<RegionId> awake;
  for (const std::size_t node : AllNodes()) {
    for (const store::ReplicaStatus& status : StatusesOf(node)) {
      if (!status.hibernated && status.region.id >= kRegion) awake.insert(status.region.id);
    }
  }
  if (awake.size() <= (hot_spot_ == nullptr ? 0 : kHotRegions)) return {};
  return Failure(fmt::format("R12: {} regions are not hibernated", awake.size()));
}

}  // namespace rutile::sim
