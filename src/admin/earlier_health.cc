#include "admin/earlier_health.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <map>
#include <set>
#include <utility>

namespace rutile::admin {
namespace {

// Returns the regions that certainly have no leader. A node with many replicas omits the healthy
// ones from its status, so it may be the leader of a region that only other nodes list.
node::RegionSample RegionsWithoutLeader(const std::vector<Member>& members) {
  std::set<StoreId> brief_stores;
  std::set<RegionId> led;
  std::map<RegionId, std::map<StoreId, const node::ListedReplica*>> listed;
  for (const Member& member : members) {
    if (!member.status.ok()) continue;
    const node::NodeStatus& status = member.status.value();
    if (status.unlisted) brief_stores.insert(status.store);
    for (const node::ListedReplica& replica : status.replicas) {
      listed[replica.region][status.store] = &replica;
      if (IsLeader(replica)) led.insert(replica.region);
    }
  }
  node::RegionSample leaderless;
  for (const auto& [region, by_store] : listed) {
    bool may_be_led = led.contains(region);
    for (const node::ListedPeer& peer : by_store.begin()->second->members) {
      may_be_led =
          may_be_led || (brief_stores.contains(peer.store) && !by_store.contains(peer.store));
    }
    if (!may_be_led) leaderless.Add(region);
  }
  return leaderless;
}

}  // namespace

std::vector<node::HealthProblem> DiagnoseOldNode(const std::string& name,
                                                 const node::NodeStatus& status) {
  using Kind = node::Finding::Kind;
  constexpr std::uint64_t kFarBehind = 1000;
  std::vector<node::HealthProblem> problems;
  if (status.disk.refuses_growth) {
    problems.push_back({node::DiskFullProblem(name, *status.disk.refuses_growth), name});
  }
  for (const std::string& damage : status.disk.damage) {
    problems.push_back({node::DamageProblem(name, damage), name});
  }
  std::map<StoreId, std::string> names;
  for (const node::ListedMember& member : status.members) names[member.store] = member.name;
  std::map<std::pair<Kind, std::string>, node::RegionSample> findings;
  for (const node::ListedReplica& replica : status.replicas) {
    if (replica.poisoned) findings[{Kind::kPoisoned, name}].Add(replica.region);
    if (replica.impaired_until) findings[{Kind::kImpaired, name}].Add(replica.region);
    for (const node::ListedFollower& follower : replica.followers) {
      const bool is_learner =
          std::ranges::any_of(replica.members, [&](const node::ListedPeer& peer) {
            return peer.peer == follower.peer && peer.is_learner();
          });
      const bool lags = follower.state != "replicate" && follower.lag > kFarBehind;
      if (!is_learner && (lags || follower.state == "snapshot")) {
        findings[{Kind::kBehind, names[follower.store]}].Add(replica.region);
      }
    }
  }
  for (const auto& [key, regions] : findings) {
    problems.push_back(node::DescribeFinding(key.first, regions, key.second));
  }
  return problems;
}

std::vector<node::HealthProblem> DiagnoseOldCluster(const std::vector<Member>& members,
                                                    const node::NodeStatus& primary) {
  std::vector<node::HealthProblem> problems;
  for (const node::ListedMember& member : primary.members) {
    if (!member.clock_off_by_seconds) continue;
    const std::chrono::duration<double> seconds(*member.clock_off_by_seconds);
    problems.push_back(
        {node::ClockProblem(member.name, std::chrono::duration_cast<Duration>(seconds)),
         member.name});
  }
  if (const node::RegionSample regions = RegionsWithoutLeader(members); regions.count > 0) {
    problems.push_back(node::DescribeFinding(node::Finding::Kind::kNoLeader, regions, ""));
  }
  return problems;
}

}  // namespace rutile::admin
