// Nodes that come and go: the verbs, and who has the data then.

#include <algorithm>
#include <memory>
#include <set>
#include <utility>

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
  AddVerb("join", "NODE", "a node that is no founder joins the cluster, and is up when this ends",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
            return ScenarioDo([=, this] { return Join(node); });
          });
  AddVerb("join-up-to", "NODE", "all nodes from the last founder up to that one join",
          [this](ScenarioWords& words) -> Result<ScenarioAction> {
            RUTILE_ASSIGN_OR_RETURN(const std::size_t last, words.Node());
            return ScenarioDo([=, this]() -> Status {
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
            return ScenarioDo([=, this]() -> Status {
              if (!cluster_->is_up(node - 1)) return Failure(NameOf(node) + " is down");
              const auto is_done = PauseScheduling(*cluster_->node(node - 1), ttl);
              if (world_->RunUntil([&] { return *is_done; }, Patience())) return {};
              return Failure(NameOf(node) + " cannot store the pause");
            });
          });
  const std::pair<const char*, StoreState> kOrders[] = {{"drain", StoreState::kDraining},
                                                        {"leave", StoreState::kLeaving},
                                                        {"stay", StoreState::kServing}};
  const char* const kWhat[] = {"the node is to lead nothing",
                               "the node is to have nothing, and to go",
                               "takes drain and leave back"};
  for (std::size_t i = 0; i < std::size(kOrders); ++i) {
    AddVerb(kOrders[i].first, "NODE", kWhat[i],
            [this, state = kOrders[i].second](ScenarioWords& words) -> Result<ScenarioAction> {
              RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
              return ScenarioDo([=, this] { cluster_->SetState(node - 1, state); });
            });
  }
}

Status ClusterLevel::Join(std::size_t node) {
  cluster_->Join(node - 1);
  const auto is_up = [&] { return cluster_->is_up(node - 1); };
  if (world_->RunUntil(is_up, Patience())) return {};
  return Failure(NameOf(node) + " cannot join");
}

Status ClusterLevel::ReadBalance(ScenarioWords& words) {
  RUTILE_RETURN_IF_ERROR(words.Need("dead-after"));
  RUTILE_ASSIGN_OR_RETURN(const Duration dead_after, words.Span());
  options_.balance = {.plan_every = Seconds(1), .dead_after = dead_after};
  return {};
}

// A dead node is replaced when it has been silent for long enough.
Duration ClusterLevel::Patience() const {
  const schedule::Balancer::Options& balance = options_.balance;
  return Seconds(20) +
         (balance.plan_every > Duration() ? balance.dead_after + Seconds(20) : Duration());
}

std::set<std::size_t> ClusterLevel::Away() const {
  std::set<std::size_t> away = lost_;
  for (std::size_t i = 0; i < nodes().size(); ++i) {
    if (!cluster_->has_joined(i) || cluster_->was_removed(i)) away.insert(i);
  }
  return away;
}

Result<std::optional<ScenarioCondition>> ClusterLevel::CompileOfNodes(ScenarioWords& words) {
  using Compiled = std::optional<ScenarioCondition>;
  if (words.Take("gone")) {
    RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
    return Compiled([=, this]() -> std::string {
      return cluster_->was_removed(node - 1) ? "" : NameOf(node) + " is still of the cluster";
    });
  }
  if (!words.Take("voters")) return Compiled();
  RUTILE_ASSIGN_OR_RETURN(const std::string key, words.Text());
  std::set<std::size_t> wanted;
  while (!words.done()) {
    RUTILE_ASSIGN_OR_RETURN(const std::size_t node, words.Node());
    wanted.insert(node);
  }
  return Compiled([=, this]() -> std::string {
    const auto gate = LeaderOf(key);
    if (!gate) return "nobody leads the region with " + key;
    std::set<std::size_t> found;
    std::string text;
    for (const std::size_t node : AllNodes()) {
      const store::Peer* peer = gate->region->PeerOn(cluster_->store(node - 1));
      if (peer == nullptr || peer->role != store::PeerRole::kVoter) continue;
      found.insert(node);
      text += " " + NameOf(node);
    }
    return found == wanted ? "" : "the voters of " + key + " are on" + text;
  });
}

}  // namespace rutile::sim
