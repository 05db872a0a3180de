#include "schedule/balance/stuck_operations.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <utility>

#include "schedule/balance/diverged_regions.h"

namespace rutile::schedule {
namespace {

// The maximum number of nodes whose obstacles are listed.
constexpr std::size_t kMaxObstacles = 8;

void AppendClause(const std::string& clause, std::string* list) {
  if (!clause.empty()) list->append(list->empty() ? "" : ", ").append(clause);
}

std::string WholeSeconds(Duration duration) {
  return fmt::format("{} s", std::chrono::duration_cast<std::chrono::seconds>(duration).count());
}

}  // namespace

std::string StuckOperations::ObstacleAt(StoreIndex store, Role role) const {
  const placement::StoreStatus& status = cluster_.stores[store];
  const ClusterView::Store& node = cluster_.view.stores[store];
  const std::string& name = NameOf(store);
  if (node.is_disconnected || node.state == ClusterView::Store::State::kDown)
    return name + " is disconnected";
  if (node.has_unhealthy_disk) {
    return "the disk of " + name + " is " + std::string(ToString(status.heartbeat.disk));
  }
  if (node.state == ClusterView::Store::State::kDecommissioning)
    return name + " is being decommissioned";
  if (status.heartbeat.is_stopping) return name + " is stopping";
  if (node.state == ClusterView::Store::State::kDraining) return name + " is draining";
  if (role == Role::kLeader) return {};
  if (node.IsFull()) return name + " is more than 85 % full";
  return node.is_slow ? "the Raft log of " + name + " is slow" : std::string();
}

std::string StuckOperations::WhyNoQuorum(std::uint32_t region) const {
  const ClusterView::Region& region_view = cluster_.view.regions[region];
  std::string unreachable;
  std::string obstacles;
  std::size_t responding = 0;
  std::size_t writing = 0;
  for (const StoreIndex store : region_view.replicas().first(region_view.voters)) {
    const ClusterView::Store& node = cluster_.view.stores[store];
    const bool responds = !node.is_disconnected && node.state != ClusterView::Store::State::kDown;
    const bool writes = responds && !IsBlocked(cluster_.stores[store].heartbeat.disk);
    responding += responds ? 1 : 0;
    writing += writes ? 1 : 0;
    if (!responds) AppendClause(NameOf(store), &unreachable);
    if (!writes) AppendClause(ObstacleAt(store, Role::kLeader), &obstacles);
  }
  // During a joint configuration the view lacks some voters.
  if (obstacles.empty() || writing * 2 > region_view.voters) return {};
  if (responding * 2 <= region_view.voters) {
    return "a majority of its replicas does not answer: start " + unreachable;
  }
  return "a majority of its replicas cannot write: " + obstacles;
}

std::string StuckOperations::WhyNoMembershipChange(std::uint32_t region) const {
  if (std::string why = WhyNoQuorum(region); !why.empty()) return why;
  const placement::Route& route = cluster_.regions[region];
  if (route.region.pending_merge) {
    return "it is frozen for a merge into region " + ToString(route.region.pending_merge->target);
  }
  if (!route.leader || route.region.FindPeer(route.leader->id) == nullptr) {
    return "it has no leader";
  }
  const auto leader = cluster_.store_indexes.find(route.leader->store);
  if (leader != cluster_.store_indexes.end() &&
      cluster_.view.stores[leader->second].is_disconnected) {
    return "its last known leader is on " + NameOf(leader->second) + ", which is disconnected";
  }
  return route.region.joint ? "its last membership change has not finished" : "";
}

std::string StuckOperations::WhyNoTarget(std::uint32_t region) const {
  const ClusterView::Region& region_view = cluster_.view.regions[region];
  const auto voters = region_view.replicas().first(region_view.voters);
  std::string obstacles;
  std::size_t count = 0;
  for (std::size_t i = 0; i < cluster_.stores.size(); ++i) {
    const auto store = static_cast<StoreIndex>(i);
    if (std::ranges::find(voters, store) != voters.end()) continue;
    if (++count > kMaxObstacles) {
      obstacles += ", ...";
      break;
    }
    const std::string obstacle = ObstacleAt(store, Role::kReplica);
    AppendClause(obstacle.empty() ? "its placement rules exclude " + NameOf(store) : obstacle,
                 &obstacles);
  }
  return "no other node can take it: " + (count == 0 ? "each has a replica already" : obstacles);
}

std::string StuckOperations::WhyMoveIsStuck(const Operator& move) const {
  const placement::Route& route = cluster_.regions[move.region];
  const auto age = cluster_.move_ages.find(route.region.id);
  if (age == cluster_.move_ages.end() || age->second < kBlockedMoveTime) return {};
  if (std::string why = WhyNoQuorum(move.region); !why.empty()) return why;
  const bool has_target = move.to != ClusterView::kNoStore;
  if (has_target && (cluster_.view.stores[move.to].is_disconnected ||
                     cluster_.view.stores[move.to].has_unhealthy_disk)) {
    return "its new replica cannot catch up: " + ObstacleAt(move.to, Role::kReplica);
  }
  // A long move passes through a joint configuration and an election, which are no obstacles.
  if (age->second < kSlowMoveTime + Seconds(cluster_.view.regions[move.region].size_mib)) {
    return {};
  }
  if (std::string why = WhyNoMembershipChange(move.region); !why.empty()) return why;
  const store::Peer* added =
      has_target ? route.region.PeerOn(cluster_.stores[move.to].info.id) : nullptr;
  if (added != nullptr && added->role == store::PeerRole::kLearner) {
    return "its new replica on " + NameOf(move.to) + " has not caught up after " +
           WholeSeconds(age->second);
  }
  return "its leader on " + NameOf(cluster_.view.regions[move.region].leader_store()) +
         " has not made the membership change after " + WholeSeconds(age->second);
}

std::string StuckOperations::WhyReplicaStays(std::uint32_t region) const {
  if (std::string why = WhyNoQuorum(region); !why.empty()) return why;
  const auto is_gone = [this](StoreIndex store) { return IsGone(cluster_.view.stores[store]); };
  if (cluster_.diverged.contains(cluster_.regions[region].region.id) &&
      std::ranges::none_of(cluster_.view.regions[region].replicas(), is_gone)) {
    return "its replicas have different data; see `rutile region check`";
  }
  switch (planner_.DelayOf(region)) {
    case Planner::Delay::kInProgress:
      return WhyMoveIsStuck(*std::ranges::find(cluster_.in_progress, region, &Operator::region));
    case Planner::Delay::kQueued: {
      const auto limit = cluster_.settings.schedule.find(ScheduleLimits::kReplicaLimit);
      if (limit == cluster_.settings.schedule.end() || limit->second > 0) break;
      return "replica-schedule-limit is 0; raise it with `pd-ctl config set`";
    }
    case Planner::Delay::kNoQuorum:
    case Planner::Delay::kChanging: return WhyNoMembershipChange(region);
    case Planner::Delay::kNoTarget: return WhyNoTarget(region);
  }
  return {};
}

std::string StuckOperations::WhyLeaderStays(std::uint32_t region) const {
  if (std::string why = WhyNoQuorum(region); !why.empty()) return why;
  const ClusterView::Region& region_view = cluster_.view.regions[region];
  if (region_view.is_changing) return {};
  const store::DiskCondition source = cluster_.stores[region_view.leader_store()].heartbeat.disk;
  std::string obstacles;
  for (const StoreIndex store : region_view.replicas().first(region_view.voters)) {
    if (store == region_view.leader_store()) continue;
    const ClusterView::Store& node = cluster_.view.stores[store];
    if (node.state == ClusterView::Store::State::kUp && !node.is_disconnected &&
        CanTakeLeadership(cluster_.stores[store].heartbeat.disk, source)) {
      return {};
    }
    AppendClause(ObstacleAt(store, Role::kLeader), &obstacles);
  }
  return "no other node can lead it: " + (obstacles.empty() ? "it has no other voter" : obstacles);
}

std::string StuckOperations::WhyEmptyNodeStays(StoreIndex store, bool is_placement_voter) const {
  if (is_placement_voter) return "another node has to take over its vote in placement's group";
  if (!cluster_.has_all_keys) {
    return "some keys have no known region, and that region may still have a replica on it";
  }
  for (std::uint32_t region = 0; region < cluster_.regions.size(); ++region) {
    const std::string why = WhyNoQuorum(region);
    if (why.empty()) continue;
    return "region " + ToString(cluster_.regions[region].region.id) +
           " cannot confirm that it does not need the node, because " + why;
  }
  const placement::StoreHeartbeat& news = cluster_.stores[store].heartbeat;
  if (news.replicas.value_or(0) > 0 && !IsBlocked(news.disk)) {
    return fmt::format("it has not reported that it has deleted its last {} replicas",
                       *news.replicas);
  }
  return "the leader of each region has to confirm that it does not need the node";
}

std::vector<Problem> StuckOperations::Problems() const {
  std::vector<Problem> problems;
  if (std::optional<Problem> moves = StuckMoves()) problems.push_back(*std::move(moves));
  for (std::size_t store = 0; store < cluster_.stores.size(); ++store) {
    if (std::optional<Problem> node = StuckNode(static_cast<StoreIndex>(store))) {
      problems.push_back(*std::move(node));
    }
  }
  return problems;
}

std::optional<Problem> StuckOperations::StuckNode(StoreIndex store) const {
  const bool is_decommissioning =
      cluster_.stores[store].state == placement::StoreState::kDecommissioning;
  if (!is_decommissioning && cluster_.stores[store].state != placement::StoreState::kDraining) {
    return std::nullopt;
  }
  for (std::uint32_t region = 0; region < cluster_.regions.size(); ++region) {
    const ClusterView::Region& region_view = cluster_.view.regions[region];
    if (region_view.is_changing || std::ranges::count(region_view.replicas(), store) == 0) continue;
    if (is_decommissioning ? planner_.DelayOf(region) == Planner::Delay::kInProgress
                           : region_view.leader_store() != store) {
      continue;
    }
    const std::string why = is_decommissioning ? WhyReplicaStays(region) : WhyLeaderStays(region);
    if (why.empty()) continue;
    return Problem{
        .kind = "operation_stuck",
        .what = std::string(is_decommissioning ? "the removal" : "the drain") + " of node " +
                NameOf(store) + " is stuck at region " +
                ToString(cluster_.regions[region].region.id) + ", because " + why,
        .action = "remove the cause, or cancel with `rutile node resume " + NameOf(store) + "`"};
  }
  return std::nullopt;
}

std::optional<Problem> StuckOperations::StuckMoves() const {
  std::size_t count = 0;
  std::string example;
  for (const Operator& move : cluster_.in_progress) {
    const std::string why = WhyMoveIsStuck(move);
    if (why.empty() || count++ > 0) continue;
    example = "region " + ToString(cluster_.regions[move.region].region.id) + ", because " + why;
  }
  if (count == 0) return std::nullopt;
  return Problem{.kind = "operation_stuck",
                 .what = count == 1 ? "a replica move is stuck in " + example
                                    : fmt::format("{} replica moves are stuck, for example in {}",
                                                  count, example),
                 .action =
                     "`rutile node list` gives the reason for each move; check the nodes "
                     "that it names"};
}

}  // namespace rutile::schedule
