#include "schedule/balance/stuck_operations.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <utility>

namespace rutile::schedule {
namespace {

// The obstacles of more nodes than this are not listed.
constexpr std::size_t kMaxObstacles = 8;

void AppendClause(const std::string& clause, std::string* list) {
  if (!clause.empty()) list->append(list->empty() ? "" : ", ").append(clause);
}

std::string WholeSeconds(Duration duration) {
  return fmt::format("{} s", std::chrono::duration_cast<std::chrono::seconds>(duration).count());
}

}  // namespace

std::string StuckOperations::ObstacleAt(StoreIndex store, Role role) const {
  const placement::StoreStatus& status = drawn_.stores[store];
  const Picture::Store& drawn = drawn_.picture.stores[store];
  const std::string& name = NameOf(store);
  if (drawn.is_silent || drawn.state == Picture::Store::State::kDead) return name + " is silent";
  if (drawn.has_unhealthy_disk) {
    return "the disk of " + name + " is " + std::string(ToString(status.news.disk));
  }
  if (drawn.state == Picture::Store::State::kLeaving) return name + " is leaving";
  if (status.news.is_stopping) return name + " is stopping";
  if (drawn.state == Picture::Store::State::kDraining) return name + " is draining";
  if (role == Role::kLeader) return {};
  if (drawn.IsFull()) return name + " is more than 85 % full";
  return drawn.is_slow ? "the Raft log of " + name + " is slow" : std::string();
}

std::string StuckOperations::WhyNoQuorum(std::uint32_t region) const {
  const Picture::Region& drawn = drawn_.picture.regions[region];
  std::string silent;
  std::string obstacles;
  std::size_t answering = 0;
  std::size_t writing = 0;
  for (const StoreIndex store : drawn.replicas().first(drawn.voters)) {
    const Picture::Store& node = drawn_.picture.stores[store];
    const bool answers = !node.is_silent && node.state != Picture::Store::State::kDead;
    const bool writes = answers && !IsBlocked(drawn_.stores[store].news.disk);
    answering += answers ? 1 : 0;
    writing += writes ? 1 : 0;
    if (!answers) AppendClause(NameOf(store), &silent);
    if (!writes) AppendClause(ObstacleAt(store, Role::kLeader), &obstacles);
  }
  // During a joint configuration the picture lacks some voters.
  if (obstacles.empty() || writing * 2 > drawn.voters) return {};
  if (answering * 2 <= drawn.voters) {
    return "a majority of its replicas does not answer: start " + silent;
  }
  return "a majority of its replicas cannot write: " + obstacles;
}

std::string StuckOperations::WhyNoMembershipChange(std::uint32_t region) const {
  if (std::string why = WhyNoQuorum(region); !why.empty()) return why;
  const placement::Route& route = drawn_.regions[region];
  if (route.region.frozen) {
    return "it is frozen for a merge into region " + ToString(route.region.frozen->target);
  }
  if (!route.leader || route.region.FindPeer(route.leader->id) == nullptr) {
    return "it has no leader";
  }
  const auto leader = drawn_.places.find(route.leader->store);
  if (leader != drawn_.places.end() && drawn_.picture.stores[leader->second].is_silent) {
    return "its last known leader is on " + NameOf(leader->second) + ", which is silent";
  }
  return route.region.joint ? "its last membership change has not finished" : "";
}

std::string StuckOperations::WhyNoTarget(std::uint32_t region) const {
  const Picture::Region& drawn = drawn_.picture.regions[region];
  const auto voters = drawn.replicas().first(drawn.voters);
  std::string obstacles;
  std::size_t count = 0;
  for (std::size_t i = 0; i < drawn_.stores.size(); ++i) {
    const auto store = static_cast<StoreIndex>(i);
    if (std::ranges::find(voters, store) != voters.end()) continue;
    if (++count > kMaxObstacles) {
      obstacles += ", ...";
      break;
    }
    AppendClause(ObstacleAt(store, Role::kReplica), &obstacles);
  }
  return "no other node can take it: " + (count == 0 ? "each has a replica already" : obstacles);
}

std::string StuckOperations::WhyMoveIsStuck(const Order& move) const {
  const placement::Route& route = drawn_.regions[move.region];
  const auto age = drawn_.move_ages.find(route.region.id);
  if (age == drawn_.move_ages.end() || age->second < kBlockedMoveTime) return {};
  if (std::string why = WhyNoQuorum(move.region); !why.empty()) return why;
  const bool has_target = move.to != Picture::kNoStore;
  if (has_target && (drawn_.picture.stores[move.to].is_silent ||
                     drawn_.picture.stores[move.to].has_unhealthy_disk)) {
    return "its new replica cannot catch up: " + ObstacleAt(move.to, Role::kReplica);
  }
  // A long move passes through a joint configuration and an election, which are no obstacles.
  if (age->second < kSlowMoveTime + Seconds(drawn_.picture.regions[move.region].size_mib)) {
    return {};
  }
  if (std::string why = WhyNoMembershipChange(move.region); !why.empty()) return why;
  const store::Peer* added =
      has_target ? route.region.PeerOn(drawn_.stores[move.to].info.id) : nullptr;
  if (added != nullptr && added->role == store::PeerRole::kLearner) {
    return "its new replica on " + NameOf(move.to) + " has not caught up after " +
           WholeSeconds(age->second);
  }
  return "its leader on " + NameOf(drawn_.picture.regions[move.region].leading()) +
         " has not made the membership change after " + WholeSeconds(age->second);
}

std::string StuckOperations::WhyReplicaStays(std::uint32_t region) const {
  if (std::string why = WhyNoQuorum(region); !why.empty()) return why;
  switch (planner_.DelayOf(region)) {
    case Planner::Delay::kUnderWay:
      return WhyMoveIsStuck(*std::ranges::find(drawn_.under_way, region, &Order::region));
    case Planner::Delay::kTurn: break;
    case Planner::Delay::kNoQuorum:
    case Planner::Delay::kChanging: return WhyNoMembershipChange(region);
    case Planner::Delay::kNoPlace: return WhyNoTarget(region);
  }
  return {};
}

std::string StuckOperations::WhyLeaderStays(std::uint32_t region) const {
  if (std::string why = WhyNoQuorum(region); !why.empty()) return why;
  const Picture::Region& drawn = drawn_.picture.regions[region];
  if (drawn.is_changing) return {};
  const store::DiskCondition source = drawn_.stores[drawn.leading()].news.disk;
  std::string obstacles;
  for (const StoreIndex store : drawn.replicas().first(drawn.voters)) {
    if (store == drawn.leading()) continue;
    const Picture::Store& node = drawn_.picture.stores[store];
    if (node.state == Picture::Store::State::kUp && !node.is_silent &&
        CanTakeLeadership(drawn_.stores[store].news.disk, source)) {
      return {};
    }
    AppendClause(ObstacleAt(store, Role::kLeader), &obstacles);
  }
  return "no other node can lead it: " + (obstacles.empty() ? "it has no other voter" : obstacles);
}

std::string StuckOperations::WhyEmptyNodeStays(StoreIndex store, bool is_placement_voter) const {
  if (is_placement_voter) return "another node has to take over its vote in placement's group";
  if (!drawn_.has_all_keys) {
    return "some keys have no known region, and that region may still have a replica on it";
  }
  for (std::uint32_t region = 0; region < drawn_.regions.size(); ++region) {
    const std::string why = WhyNoQuorum(region);
    if (why.empty()) continue;
    return "region " + ToString(drawn_.regions[region].region.id) +
           " cannot confirm that it does not need the node, because " + why;
  }
  const placement::NodeNews& news = drawn_.stores[store].news;
  if (news.replicas.value_or(0) > 0 && !IsBlocked(news.disk)) {
    return fmt::format("it has not reported that it has deleted its last {} replicas",
                       *news.replicas);
  }
  return "the leader of each region has to confirm that it does not need the node";
}

std::vector<Problem> StuckOperations::Problems() const {
  std::vector<Problem> problems;
  if (std::optional<Problem> moves = StuckMoves()) problems.push_back(*std::move(moves));
  for (std::size_t store = 0; store < drawn_.stores.size(); ++store) {
    if (std::optional<Problem> node = StuckNode(static_cast<StoreIndex>(store))) {
      problems.push_back(*std::move(node));
    }
  }
  return problems;
}

std::optional<Problem> StuckOperations::StuckNode(StoreIndex store) const {
  const bool leaves = drawn_.stores[store].state == placement::StoreState::kLeaving;
  if (!leaves && drawn_.stores[store].state != placement::StoreState::kDraining) {
    return std::nullopt;
  }
  for (std::uint32_t region = 0; region < drawn_.regions.size(); ++region) {
    const Picture::Region& drawn = drawn_.picture.regions[region];
    if (drawn.is_changing || std::ranges::count(drawn.replicas(), store) == 0) continue;
    if (leaves ? planner_.DelayOf(region) == Planner::Delay::kUnderWay : drawn.leading() != store) {
      continue;
    }
    const std::string why = leaves ? WhyReplicaStays(region) : WhyLeaderStays(region);
    if (why.empty()) continue;
    return Problem{
        .kind = "operation_stuck",
        .what = std::string(leaves ? "the removal" : "the drain") + " of node " + NameOf(store) +
                " is stuck at region " + ToString(drawn_.regions[region].region.id) + ", because " +
                why,
        .action = "remove the cause, or cancel with `rutile node resume " + NameOf(store) + "`"};
  }
  return std::nullopt;
}

std::optional<Problem> StuckOperations::StuckMoves() const {
  std::size_t count = 0;
  std::string example;
  for (const Order& move : drawn_.under_way) {
    const std::string why = WhyMoveIsStuck(move);
    if (why.empty() || count++ > 0) continue;
    example = "region " + ToString(drawn_.regions[move.region].region.id) + ", because " + why;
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
