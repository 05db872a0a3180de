#include "api/admin/node_changes.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstddef>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/printable.h"
#include "node/health/health_monitor.h"
#include "placement/cluster/replacement.h"
#include "placement/rules/policy_map.h"
#include "schedule/balance/cluster_info.h"
#include "schedule/plan/fitter.h"

namespace rutile::rpc {
namespace {

using placement::Placement;
using placement::StoreState;
using placement::StoreStatus;

// A store whose last heartbeat is older than this cannot take over leaders or replicas.
constexpr Duration kMaxLiveHeartbeatAge = Seconds(20);

// Finds a store by name, address or ID, in that order of precedence. Returns null if none matches.
const StoreStatus* FindStore(const std::vector<StoreStatus>& stores,
                             const std::string& identifier) {
  const StoreStatus* at_address = nullptr;
  for (const StoreStatus& store : stores) {
    if (store.info.name == identifier) return &store;
    // A replaced store may share its address with its successor.
    const bool is_better =
        at_address == nullptr || at_address->state == StoreState::kDecommissioning;
    if (store.info.address == identifier && is_better) at_address = &store;
  }
  if (at_address != nullptr) return at_address;
  const auto by_id = std::ranges::find_if(
      stores, [&](const StoreStatus& store) { return ToString(store.info.id) == identifier; });
  return by_id == stores.end() ? nullptr : &*by_id;
}

// Returns the name of a rule that `others` cannot fill, if `node` can serve it or has a replica
// that could then not leave. Otherwise the result is empty.
std::string FindRuleInNeed(const Placement& placement, const StoreStatus& node,
                           const std::set<StoreId>& others) {
  using State = schedule::ClusterView::Store::State;
  schedule::ClusterInfo cluster =
      schedule::BuildClusterInfo(placement, kMaxLiveHeartbeatAge, /*unreported_age=*/{});
  for (const auto& [id, index] : cluster.store_indexes) {
    cluster.view.stores[index].state = others.contains(id) ? State::kUp : State::kDecommissioning;
  }
  std::set<std::uint32_t> used, held;
  for (const placement::PolicyMap::Range& range : cluster.rules->ranges) used.insert(range.policy);
  for (std::size_t i = 0; i < cluster.regions.size(); ++i) {
    if (cluster.regions[i].region.PeerOn(node.info.id) != nullptr)
      held.insert(cluster.view.regions[i].policy);
  }
  const schedule::Fitter fitter(cluster.view);
  for (const std::uint32_t policy : used) {
    const schedule::Demand& demand = fitter.DemandOf(policy);
    const bool is_stuck =
        held.contains(policy) &&
        (demand.wanted_voters < demand.voters || others.size() < demand.voters + demand.learners);
    for (std::size_t i = 0; i < demand.missing.size(); ++i) {
      if (demand.missing[i] > 0 &&
          (is_stuck || cluster.rules->policies[policy][i].Matches(node.labels))) {
        return cluster.rules->names[policy][i];
      }
    }
  }
  return {};
}

// Returns why `node` cannot enter `state`, or an empty string if it can.
std::string CheckStateChange(const Placement& placement, const std::vector<StoreStatus>& stores,
                             const StoreStatus& node, StoreState state) {
  std::set<StoreId> others;
  for (const StoreStatus& other : stores) {
    const bool is_live = other.heartbeat_age && *other.heartbeat_age <= kMaxLiveHeartbeatAge;
    const bool is_starting = other.state == StoreState::kPreparing && !other.heartbeat_age;
    if (other.info.id != node.info.id && IsServing(other.state) && (is_live || is_starting)) {
      others.insert(other.info.id);
    }
  }
  if (state == StoreState::kDraining && others.empty()) {
    return "no other node can take over its leaders; stop draining another node first";
  }
  if (state == StoreState::kTombstone) {
    const bool is_live = node.heartbeat_age && *node.heartbeat_age <= kMaxLiveHeartbeatAge;
    return is_live ? "the node has sent a heartbeat recently; remove it instead" : "";
  }
  const std::uint64_t replicas = placement.replicas();
  if (state != StoreState::kDecommissioning) return {};
  const std::string rule = FindRuleInNeed(placement, node, others);
  if (rule.empty()) return {};
  if (others.size() >= replicas) {
    return fmt::format(
        "the other nodes cannot hold the replicas of the placement rule {}: add or label a node "
        "first, or change the rule (`rutile rule list` shows it)",
        Printable(rule));
  }
  return fmt::format(
      "regions have {} replicas, but only {} other nodes can hold them: let another node join "
      "first (`rutile node replace {} NEW` waits for it), or lower the number of replicas (`rutile "
      "node replicas`). If its disk is lost, start an empty node with `rutile serve --name {} "
      "--join ADDRESS`, which replaces it",
      replicas, others.size(), node.info.name, node.info.name);
}

// Executes `command` once the cluster version supports replica moves.
void Execute(Placement& placement, placement::Command command, UniqueFunction<void(Status)> done) {
  placement.version_raiser().ReachVersion(
      placement::cluster_version::kMoves, [&placement, command = std::move(command),
                                           done = std::move(done)](const Status& reached) mutable {
        if (!reached.ok()) return done(reached);
        placement.Execute(command,
                          [done = std::move(done)](const Result<std::string>& result) mutable {
                            done(result.status());
                          });
      });
}

// Undoes a replacement: the old store stays, and its successor is decommissioned instead.
void UndoReplacement(Placement& placement, const StoreStatus& old, const StoreStatus& successor,
                     UniqueFunction<void(Status)> done) {
  constexpr Duration kMaxRunningHeartbeatAge = Seconds(3);
  const auto is_running = [&](const StoreStatus& store) {
    return store.heartbeat_age && *store.heartbeat_age <= kMaxRunningHeartbeatAge;
  };
  if (is_running(successor) || !is_running(old)) {
    return done(Status(Code::kFailedPrecondition,
                       "store " + ToString(old.info.id) + " was replaced by store " +
                           ToString(successor.info.id) +
                           "; to undo that, stop the new node and start the old one first"));
  }
  Execute(placement, placement::SetStoreState{.store = old.info.id},
          [&placement, id = successor.info.id, done = std::move(done)](const Status& set) mutable {
            if (!set.ok()) return done(set);
            Execute(placement,
                    placement::SetStoreState{.store = id, .state = StoreState::kDecommissioning},
                    std::move(done));
          });
}

// Returns the store that has replaced `node`, or null.
const StoreStatus* SuccessorOf(const Placement& placement, const std::vector<StoreStatus>& stores,
                               const StoreStatus& node) {
  const auto state = placement.View();
  const auto recorded = state->stores.find(node.info.id);
  if (recorded == state->stores.end()) return nullptr;
  const std::optional<StoreId> id = placement::FindSuccessor(*state, recorded->second);
  const auto found =
      std::ranges::find_if(stores, [&](const StoreStatus& store) { return store.info.id == id; });
  return found == stores.end() ? nullptr : &*found;
}

}  // namespace

void SetNodeState(Placement& placement, const std::string& node, StoreState state,
                  UniqueFunction<void(Status)> done) {
  const std::vector<StoreStatus> stores = placement.Stores();
  const StoreStatus* found = FindStore(stores, node);
  if (found == nullptr) {
    std::string known;
    for (const StoreStatus& store : stores) known += (known.empty() ? "" : ", ") + store.info.name;
    return done(Status(Code::kNotFound, "there is no node " + node + "; known nodes: " + known));
  }
  if (const StoreStatus* successor = SuccessorOf(placement, stores, *found)) {
    if (state == StoreState::kServing) {
      return UndoReplacement(placement, *found, *successor, std::move(done));
    }
    if (state != StoreState::kTombstone) return done({});  // It is already being decommissioned.
  }
  if (const std::string why = CheckStateChange(placement, stores, *found, state); !why.empty()) {
    return done(Status(Code::kFailedPrecondition, why));
  }
  const placement::SetStoreState command{.store = found->info.id, .state = state};
  if (state != StoreState::kTombstone) return Execute(placement, command, std::move(done));
  // Do not wait for the cluster version, because this store may be what holds it back.
  placement.Execute(command, [done = std::move(done)](const Result<std::string>& result) mutable {
    done(result.status());
  });
}

std::string FindRemovalObstacle(const Placement& placement, const std::string& node) {
  const std::vector<StoreStatus> stores = placement.Stores();
  const StoreStatus* found = FindStore(stores, node);
  if (found == nullptr) return "there is no node " + node;
  if (SuccessorOf(placement, stores, *found) != nullptr) return {};
  return CheckStateChange(placement, stores, *found, StoreState::kDecommissioning);
}

void SetReplicas(Placement& placement, std::uint64_t replicas, UniqueFunction<void(Status)> done) {
  constexpr std::uint64_t kMax = placement::kMaxReplicas;
  if (replicas == 0 || replicas > kMax) {
    return done(Status(Code::kInvalidArgument,
                       fmt::format("a region has 1 to {} replicas, not {}", kMax, replicas)));
  }
  Execute(placement, placement::SetReplicas{replicas},
          [&placement, done = std::move(done)](const Status& set) mutable {
            if (!set.ok()) return done(set);
            // Placement stores the default with the same command, so a separate key records that an
            // operator chose the number.
            Execute(
                placement,
                placement::PutValue{.key = node::HealthMonitor::kReplicasChosenKey, .value = "1"},
                std::move(done));
          });
}

}  // namespace rutile::rpc
