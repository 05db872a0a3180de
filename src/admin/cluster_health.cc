#include "admin/cluster_health.h"

#include <fmt/core.h>

#include <algorithm>
#include <set>
#include <tuple>
#include <utility>

#include "admin/earlier_health.h"
#include "client/routing/placement_client.h"
#include "node/bootstrap/cluster_conflicts.h"
#include "placement/cluster/cluster_version.h"
#include "proto/rutile/node.pb.h"

namespace rutile::admin {
namespace {

constexpr Duration kHealthCallTimeout = Seconds(2);
// A node needs a few exchanges of reports to become ready. One that has run for longer than
// kJustStarted without becoming ready is waiting for something else.
constexpr Duration kStartupWait = Seconds(3);
constexpr Duration kStartupPoll = Milliseconds(100);
constexpr Duration kJustStarted = Seconds(5);

// Adds each problem unless its node already has one of the same kind, because two nodes may
// describe one problem with slightly different numbers.
void AddNewProblems(const std::vector<node::HealthProblem>& problems, node::Health* health) {
  std::set<std::pair<std::string, std::string>> known;
  for (const auto& [problem, name] : health->problems) known.emplace(problem.kind, name);
  for (const node::HealthProblem& one : problems) {
    const bool is_repeated =
        std::ranges::count(health->problems, one.problem, &node::HealthProblem::problem) > 0;
    if (is_repeated || known.contains({one.problem.kind, one.node})) continue;
    health->problems.push_back(one);
  }
}

// REQUIRES: `member` has not responded with its status.
Problem ProblemOfSilent(const Member& member) {
  const std::string node = "node " + member.name + " at " + member.address;
  const std::string why(member.status.status().message());
  if (member.is_foreign) {
    return {.kind = node::ClusterConflicts::kProblemKind,
            .what = node + ": " + why,
            .action = std::string("if the endpoints are right, ") + node::ClusterConflicts::kSteps};
  }
  return {.kind = node::problem_kind::kNodeDown,
          .what = node + " does not answer (" + why + ")",
          .action = member.is_leaving ? "wait until its replicas are replaced and it is removed"
                                      : "start it, or check its log"};
}

// Picks the node whose view is used. It prefers nodes that give a verdict, and among those the
// placement leader.
std::optional<std::size_t> ChoosePrimary(const std::vector<Member>& members) {
  const auto rank = [](const Member& member) {
    if (!member.status.ok()) return std::tuple(false, false, false);
    const node::NodeStatus& status = member.status.value();
    return std::tuple(true, status.health.has_value(), status.placement_leader == status.name);
  };
  const auto best = std::ranges::max_element(members, {}, rank);
  if (best == members.end() || !best->status.ok()) return std::nullopt;
  return static_cast<std::size_t>(best - members.begin());
}

ClusterHealth CombineHealth(std::vector<Member> members) {
  ClusterHealth cluster{.members = std::move(members)};
  for (const Member& member : cluster.members) {
    if (!member.status.ok())
      cluster.health.problems.push_back({ProblemOfSilent(member), member.name});
  }
  cluster.primary = ChoosePrimary(cluster.members);
  if (!cluster.primary) return cluster;
  const node::NodeStatus& primary = cluster.members[*cluster.primary].status.value();
  AddNewProblems(
      primary.health ? ProblemsOf(*primary.health) : DiagnoseOldCluster(cluster.members, primary),
      &cluster.health);
  for (const Member& member : cluster.members) {
    if (!member.status.ok()) continue;
    const node::NodeStatus& status = member.status.value();
    auto own = status.health ? ProblemsOf(*status.health) : DiagnoseOldNode(member.name, status);
    if (status.health) std::erase_if(own, [&](const auto& one) { return one.node != member.name; });
    AddNewProblems(own, &cluster.health);
  }
  return cluster;
}

bool IsAboutToBeReady(const ClusterHealth& cluster) {
  const auto has_responded = [](const Member& member) { return member.status.ok(); };
  const auto has_just_started = [](const Member& member) {
    return member.status.value().uptime_seconds < ToSeconds(kJustStarted);
  };
  return cluster.health.Has(node::problem_kind::kNodeStarting) &&
         std::ranges::all_of(cluster.members, has_responded) &&
         std::ranges::any_of(cluster.members, has_just_started);
}

// A new cluster is healthy a moment before it raises its version. A hold that is set in between
// would keep it at the first one.
bool IsAboutToRaiseVersion(const ClusterHealth& cluster) {
  return std::ranges::any_of(cluster.members, [](const Member& member) {
    return member.status.ok() && member.status.value().uptime_seconds < ToSeconds(kJustStarted) &&
           member.status.value().cluster_version == placement::cluster_version::kFirst;
  });
}

node::HealthStatus OwnHealthOf(const Member& member) {
  return member.status.ok() ? member.status.value().health.value_or(node::HealthStatus())
                            : node::HealthStatus();
}

}  // namespace

Result<ClusterHealth> FetchHealth(const Members& members, node::StatusScope scope) {
  job::Process& process = members.cluster().process();
  const Duration limit = members.cluster().timeout();
  const Instant deadline = process.Now() + std::min(kStartupWait, limit);
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(std::vector<Member> all,
                            members.FetchAll(std::min(kHealthCallTimeout, limit), scope));
    ClusterHealth cluster = CombineHealth(std::move(all));
    if (process.Now() >= deadline || !IsAboutToBeReady(cluster)) return cluster;
    RUTILE_RETURN_IF_ERROR(process.Sleep(kStartupPoll));
  }
}

Result<ClusterHealth> AwaitHealth(const Members& members, node::StatusScope scope, Duration wait) {
  constexpr Duration kHealthPollInterval = Milliseconds(500);
  job::Process& process = members.cluster().process();
  const Instant deadline = process.Now() + wait;
  const auto is_final = [](const Result<ClusterHealth>& cluster) {
    if (!cluster.ok()) return client::IsDenial(cluster.status());
    return cluster.value().health.healthy() && !IsAboutToRaiseVersion(cluster.value());
  };
  while (true) {
    // Listing all replicas is too expensive to repeat.
    if (scope.is_brief || process.Now() >= deadline ||
        is_final(FetchHealth(members, {.is_brief = true}))) {
      Result<ClusterHealth> cluster = FetchHealth(members, scope);
      if (is_final(cluster) || process.Now() >= deadline) return cluster;
    }
    RUTILE_RETURN_IF_ERROR(process.Sleep(kHealthPollInterval));
  }
}

node::SurvivalStatus SurvivalOf(const ClusterHealth& cluster) {
  node::SurvivalStatus survival;
  if (cluster.primary)
    survival = OwnHealthOf(cluster.members[*cluster.primary]).survival.value_or(survival);
  for (const Member& member : cluster.members) {
    if (OwnHealthOf(member).ready || survival.IsInDoubt(member.name)) continue;
    const char* const why = member.status.ok() ? "is not ready" : "does not answer";
    survival.unreliable_nodes[member.name] = why;
    for (node::SurvivalLevel& level : survival.levels) {
      if (!std::exchange(level.survives, false)) continue;
      level.summary = fmt::format("the effect of losing a {} is not known yet, because node {} {}",
                                  level.domain, member.name, why);
    }
  }
  return survival;
}

Result<std::string> FetchPrimaryView(const Members& members, const ClusterHealth& cluster) {
  const auto responses = members.cluster().CallNodes<StatusResponse>(
      cluster.primary ? std::vector{cluster.members[*cluster.primary].address}
                      : members.endpoints(),
      "/rutile.Node/Cluster", StatusRequest(), members.cluster().timeout());
  const auto response = std::ranges::find_if(responses, &Result<StatusResponse>::ok);
  if (response == responses.end()) return responses.back().status();
  return response->value().json();
}

}  // namespace rutile::admin
