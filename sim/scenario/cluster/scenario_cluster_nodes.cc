// The verbs that add, drain and decommission nodes, and the conditions about nodes and voters.

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

#include "node/health/health_monitor.h"
#include "schedule/plan/scheduling_rules.h"
#include "sim/scenario/cluster/scenario_cluster.h"
#include "sim/scenario/scenario_words.h"

namespace rutile::sim {

using placement::StoreState;

namespace {

// Returns a flag that is set when the pause is stored.
std::shared_ptr<bool> PauseScheduling(node::Node& node, Duration ttl) {
  schedule::SchedulingRules rules;
  rules.pauses["all"] = {.ranges = {KeyRange()},
                         .expires_at_ms = node.cluster_clock().WallMillis() +
                                          static_cast<std::uint64_t>(ToMilliseconds(ttl))};
  auto is_done = std::make_shared<bool>(false);
  node.placement().Execute(
      placement::PutValue{.key = schedule::SchedulingRules::kKey,
                          .value = EncodeSchedulingRules(rules)},
      [is_done](const Result<std::string>& result) { *is_done = result.ok(); });
  return is_done;
}

}  // namespace

void ClusterLevel::AddNodeVerbs() {
  AddVerb("join", "NODE",
          "adds a node that is not a founder to the cluster, and waits until it is up",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return MakeAction([=, this] { return Join(node); });
          });
  AddVerb("join-up-to", "NODE",
          "adds all nodes after the last founder, up to and including this one",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t last, words.Node());
            return MakeAction([=, this]() -> Status {
              for (std::size_t node = cluster_->founders() + 1; node <= last; ++node) {
                RUTILE_RETURN_IF_ERROR(Join(node));
              }
              return {};
            });
          });
  AddVerb("deny-scheduling", "NODE SPAN", "asks the node to pause the scheduling of all regions",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            RUTILE_ASSIGN_OR_RETURN(const Duration ttl, words.Span());
            return MakeAction([=, this]() -> Status {
              if (!cluster_->is_up(node - 1)) return Failure(NameOf(node) + " is down");
              const auto is_done = PauseScheduling(*cluster_->node(node - 1), ttl);
              if (world_->RunUntil([&] { return *is_done; }, StatementTimeout())) return {};
              return Failure(NameOf(node) + " cannot store the pause");
            });
          });
  const std::pair<const char*, StoreState> kStateVerbs[] = {{"drain", StoreState::kDraining},
                                                            {"leave", StoreState::kDecommissioning},
                                                            {"stay", StoreState::kServing}};
  const char* const kDescriptions[] = {
      "drains the node: all leaders move off it",
      "decommissions the node: all replicas move off it, then it is removed",
      "cancels `drain` and `leave`"};
  for (std::size_t i = 0; i < std::size(kStateVerbs); ++i) {
    AddVerb(kStateVerbs[i].first, "NODE", kDescriptions[i],
            [this, state = kStateVerbs[i].second](ScenarioWords& words) -> Result<ScenarioAction> {
              RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
              return MakeAction([=, this] { cluster_->SetState(node - 1, state); });
            });
  }
}

Status ClusterLevel::Join(std::size_t node) {
  cluster_->Join(node - 1);
  const auto is_up = [&] { return cluster_->is_up(node - 1); };
  if (world_->RunUntil(is_up, StatementTimeout())) return {};
  return Failure(NameOf(node) + " cannot join");
}

Status ClusterLevel::ReadBalance(ScenarioWords& words) {
  RUTILE_RETURN_IF_ERROR(words.Require("dead-after"));
  RUTILE_ASSIGN_OR_RETURN(const Duration dead_after, words.Span());
  options_.balance = {.plan_interval = Seconds(1), .max_down_time = dead_after};
  return {};
}

// With the balancer enabled, a statement may have to wait until a store is declared down and its
// replicas are replaced.
Duration ClusterLevel::StatementTimeout() const {
  const schedule::Balancer::Options& balance = options_.balance;
  return Seconds(20) +
         (balance.plan_interval > Duration() ? balance.max_down_time + Seconds(20) : Duration());
}

std::set<std::size_t> ClusterLevel::NonMembers() const {
  std::set<std::size_t> non_members = lost_;
  for (std::size_t i = 0; i < nodes().size(); ++i) {
    if (!cluster_->has_joined(i) || cluster_->was_removed(i)) non_members.insert(i);
  }
  return non_members;
}

Result<std::optional<ScenarioCondition>> ClusterLevel::CompileNodeCondition(ScenarioWords& words) {
  using Compiled = std::optional<ScenarioCondition>;
  if (words.Accept("gone")) {
    RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
    return Compiled([=, this]() -> std::string {
      return cluster_->was_removed(node - 1) ? "" : NameOf(node) + " is still in the cluster";
    });
  }
  for (const bool healthy : {true, false}) {
    if (!words.Accept(healthy ? "healthy" : "unhealthy")) continue;
    RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
    std::string text;
    if (!healthy && words.PeekIsString()) {
      RUTILE_ASSIGN_OR_RETURN(text, words.QuotedString());
    }
    return Compiled([=, this]() -> std::string {
      if (!cluster_->is_up(node - 1)) return NameOf(node) + " is down";
      const node::Health health = cluster_->node(node - 1)->health().Evaluate();
      if (health.healthy()) return healthy ? "" : NameOf(node) + " reports a healthy cluster";
      std::string reported;
      for (const auto& one : health.problems) reported += one.problem.what + "; ";
      const bool matches = !healthy && reported.find(text) != std::string::npos;
      return matches ? "" : NameOf(node) + " reports " + reported;
    });
  }
  if (words.Accept("punctual")) {
    RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
    return Compiled([=, this]() -> std::string {
      if (!cluster_->is_up(node - 1)) return NameOf(node) + " is down";
      const Clock& clock = cluster_->node(node - 1)->cluster_clock();
      const bool is_late =
          clock.IsWallTimeKnown() &&
          clock.WallMillis() + 5000 < cluster_->machine(node - 1).clock().WallMillis();
      return is_late ? "the cluster time of " + NameOf(node) + " is behind" : "";
    });
  }
  if (!words.Accept("voters")) return Compiled();
  RUTILE_ASSIGN_OR_RETURN(const std::string key, words.QuotedString());
  std::set<std::size_t> wanted;
  while (!words.done()) {
    RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
    wanted.insert(node);
  }
  return Compiled([=, this]() -> std::string {
    const auto lease = LeaderOf(key);
    if (!lease) return "no leader for the region with " + key;
    std::set<std::size_t> found;
    std::string text;
    for (const std::size_t node : AllNodes()) {
      const store::Peer* peer = lease->region->PeerOn(cluster_->store(node - 1));
      if (peer == nullptr || peer->role != store::PeerRole::kVoter) continue;
      found.insert(node);
      text += " " + NameOf(node);
    }
    return found == wanted ? "" : "the voters of " + key + " are on" + text;
  });
}

}  // namespace rutile::sim
