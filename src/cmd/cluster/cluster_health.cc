#include "cmd/cluster/cluster_health.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <map>
#include <nlohmann/json.hpp>
#include <set>
#include <thread>
#include <tuple>
#include <utility>

#include "base/json.h"
#include "client/routing/placement_client.h"
#include "cmd/commands.h"
#include "node/bootstrap/cluster_conflicts.h"
#include "node/health/health_json.h"

namespace rutile::cmd {
namespace {

using Json = nlohmann::json;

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

// Derives disk and replica problems from the status of a node that runs an earlier release.
std::vector<node::HealthProblem> DiagnoseOldNode(const std::string& name, const Json& status) {
  using Kind = node::Finding::Kind;
  constexpr std::uint64_t kFarBehind = 1000;
  std::vector<node::HealthProblem> problems;
  const Json disk = status.value("disk", Json::object());
  if (disk.contains("refuses_growth")) {
    problems.push_back({node::DiskFullProblem(name, disk["refuses_growth"]), name});
  }
  for (const Json& damage : disk.value("damage", Json::array())) {
    problems.push_back({node::DamageProblem(name, damage), name});
  }
  std::map<std::uint64_t, std::string> names;
  for (const Json& member : status["members"]) names[member["store_id"]] = member["name"];
  std::map<std::pair<Kind, std::string>, node::RegionSample> findings;
  for (const Json& replica : status["replicas"]) {
    const RegionId region(replica["region"].get<std::uint64_t>());
    if (replica.contains("poisoned")) findings[{Kind::kPoisoned, name}].Add(region);
    if (replica.contains("impaired_until")) findings[{Kind::kImpaired, name}].Add(region);
    const Json members = replica.value("members", Json::array());
    for (const Json& peer : replica["peers"]) {
      const bool is_learner = std::ranges::any_of(members, [&](const Json& member) {
        return member["peer"] == peer["peer"] && member["role"] == "learner";
      });
      const bool lags = peer["state"] != "replicate" && peer["lag"] > kFarBehind;
      if (!is_learner && (lags || peer["state"] == "snapshot")) {
        findings[{Kind::kBehind, names[peer["store"]]}].Add(region);
      }
    }
  }
  for (const auto& [key, regions] : findings) {
    problems.push_back(node::DescribeFinding(key.first, regions, key.second));
  }
  return problems;
}

// Returns the regions that certainly have no leader. A node with many replicas omits the healthy
// ones from its status, so it may be the leader of a region that only other nodes list.
node::RegionSample RegionsWithoutLeader(const std::vector<Json>& statuses) {
  std::set<std::uint64_t> brief_stores, led;
  // Keyed by region and store.
  std::map<std::uint64_t, std::map<std::uint64_t, const Json*>> listed;
  for (const Json& status : statuses) {
    if (status.is_null()) continue;
    const auto store = status["store_id"].get<std::uint64_t>();
    if (status.contains("unlisted")) brief_stores.insert(store);
    for (const Json& replica : status["replicas"]) {
      const auto region = replica["region"].get<std::uint64_t>();
      listed[region][store] = &replica;
      if (replica["role"] == "leader") led.insert(region);
    }
  }
  node::RegionSample leaderless;
  for (const auto& [region, by_store] : listed) {
    bool may_be_led = led.contains(region);
    for (const Json& member : by_store.begin()->second->value("members", Json::array())) {
      const auto store = member["store"].get<std::uint64_t>();
      may_be_led = may_be_led || (brief_stores.contains(store) && !by_store.contains(store));
    }
    if (!may_be_led) leaderless.Add(RegionId(region));
  }
  return leaderless;
}

// Derives cluster-wide problems from the statuses when no node gives a verdict.
std::vector<node::HealthProblem> DiagnoseOldCluster(const std::vector<Json>& statuses,
                                                    const Json& primary) {
  std::vector<node::HealthProblem> problems;
  for (const Json& member : primary["members"]) {
    const Json offset = member.value("clock_off_by_seconds", Json());
    if (!offset.is_number()) continue;
    const std::string name = member["name"];
    const std::chrono::duration<double> seconds(offset.get<double>());
    problems.push_back(
        {node::ClockProblem(name, std::chrono::duration_cast<Duration>(seconds)), name});
  }
  if (const node::RegionSample regions = RegionsWithoutLeader(statuses); regions.count > 0) {
    problems.push_back(node::DescribeFinding(node::Finding::Kind::kNoLeader, regions, ""));
  }
  return problems;
}

std::optional<node::Health> VerdictOf(const Json& status) {
  if (!status.contains("health")) return std::nullopt;
  return node::ParseHealthJson(DumpJson(status["health"]));
}

// Picks the node whose view is used. It prefers nodes that give a verdict, and among those the
// placement leader.
std::optional<std::size_t> ChoosePrimary(const std::vector<Json>& statuses) {
  const auto rank = [](const Json& status) {
    const bool leads =
        !status.is_null() && status.value("placement_leader", Json()) == status["name"];
    return std::tuple(!status.is_null(), status.contains("health"), leads);
  };
  const auto best = std::ranges::max_element(statuses, {}, rank);
  if (best == statuses.end() || best->is_null()) return std::nullopt;
  return static_cast<std::size_t>(best - statuses.begin());
}

bool IsAboutToBeReady(const ClusterHealth& cluster) {
  const auto has_responded = [](const MemberResponse& member) { return member.status.ok(); };
  const auto has_just_started = [](const MemberResponse& member) {
    return ParseJson<Json>(member.status.value())["uptime_seconds"] < ToSeconds(kJustStarted);
  };
  return cluster.health.Has(node::problem_kind::kNodeStarting) &&
         std::ranges::all_of(cluster.members, has_responded) &&
         std::ranges::any_of(cluster.members, has_just_started);
}

std::vector<std::string> DescribeHealthItems(const node::Health& health, bool warnings) {
  std::vector<std::string> lines;
  for (const auto& [problem, name] : health.problems) {
    if ((problem.severity == Problem::Severity::kWarning) != warnings) continue;
    lines.push_back(problem.action.empty() ? problem.what : problem.what + ": " + problem.action);
  }
  return lines;
}

}  // namespace

ClusterHealth CombineHealth(std::vector<MemberResponse> members) {
  ClusterHealth cluster{.members = std::move(members)};
  std::vector<Json> statuses;
  for (const MemberResponse& member : cluster.members) {
    statuses.push_back(member.status.ok() ? ParseJson<Json>(member.status.value()) : Json());
    if (member.status.ok()) continue;
    if (member.is_foreign) {
      cluster.health.problems.push_back(
          {{.kind = node::ClusterConflicts::kProblemKind,
            .what = "node " + member.name + " at " + member.address + ": " +
                    std::string(member.status.status().message()),
            .action = std::string("if the endpoints are right, ") + node::ClusterConflicts::kSteps},
           member.name});
      continue;
    }
    cluster.health.problems.push_back(
        {{.kind = node::problem_kind::kNodeDown,
          .what = "node " + member.name + " at " + member.address + " does not answer (" +
                  std::string(member.status.status().message()) + ")",
          .action = member.is_leaving ? "wait until its replicas are replaced and it is removed"
                                      : "start it, or check its log"},
         member.name});
  }
  cluster.primary = ChoosePrimary(statuses);
  if (!cluster.primary) return cluster;
  const Json& primary = statuses[*cluster.primary];
  const std::optional<node::Health> verdict = VerdictOf(primary);
  AddNewProblems(verdict ? verdict->problems : DiagnoseOldCluster(statuses, primary),
                 &cluster.health);
  for (std::size_t i = 0; i < statuses.size(); ++i) {
    if (statuses[i].is_null()) continue;
    const std::string& name = cluster.members[i].name;
    std::optional<node::Health> own = VerdictOf(statuses[i]);
    if (own) std::erase_if(own->problems, [&](const auto& one) { return one.node != name; });
    AddNewProblems(own ? own->problems : DiagnoseOldNode(name, statuses[i]), &cluster.health);
  }
  return cluster;
}

Result<ClusterHealth> FetchHealth(ClientSession& session, node::StatusScope scope) {
  const Duration limit = session.timeout();
  const Instant deadline = session.Now() + std::min(kStartupWait, limit);
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(
        std::vector<MemberResponse> members,
        FetchMemberStatuses(session, std::min(kHealthCallTimeout, limit), scope));
    ClusterHealth cluster = CombineHealth(std::move(members));
    if (session.Now() >= deadline || !IsAboutToBeReady(cluster)) return cluster;
    std::this_thread::sleep_for(kStartupPoll);
  }
}

bool IsInDoubt(const Json& unreliable_nodes, const std::string& name) {
  return unreliable_nodes.contains(name) && unreliable_nodes[name] != node::kHasBrokenLink;
}

Json SurvivalOf(const ClusterHealth& cluster) {
  const auto health_of = [](const MemberResponse& member) {
    return member.status.ok()
               ? ParseJson<Json>(member.status.value()).value("health", Json::object())
               : Json::object();
  };
  Json survival = {{"levels", Json::array()}, {"unreliable_nodes", Json::object()}};
  if (cluster.primary)
    survival = health_of(cluster.members[*cluster.primary]).value("survival", survival);
  for (const MemberResponse& member : cluster.members) {
    if (health_of(member).value("ready", false)) continue;
    const char* const why = member.status.ok() ? "is not ready" : "does not answer";
    if (IsInDoubt(survival["unreliable_nodes"], member.name)) continue;
    survival["unreliable_nodes"][member.name] = why;
    for (Json& level : survival["levels"]) {
      if (!level.value("survives", false)) continue;
      level["survives"] = false;
      level["summary"] =
          fmt::format("the effect of losing a {} is not known yet, because node {} {}",
                      level.value("domain", ""), member.name, why);
    }
  }
  return survival;
}

std::vector<std::string> DescribeWarnings(const node::Health& health) {
  return DescribeHealthItems(health, /*warnings=*/true);
}

std::vector<std::string> DescribeProblems(const node::Health& health) {
  return DescribeHealthItems(health, /*warnings=*/false);
}

void PrintHealth(const node::Health& health, const std::vector<std::string>& warnings) {
  if (!warnings.empty()) std::printf("\nwarnings:\n");
  for (const std::string& warning : warnings) std::printf("- %s\n", warning.c_str());
  std::printf("\n%s\n", health.healthy() ? "healthy" : "not healthy:");
  for (const std::string& problem : DescribeProblems(health)) {
    std::printf("- %s\n", problem.c_str());
  }
}

int ExitCodeOf(const node::Health& health) { return health.healthy() ? kExitOk : kExitUnhealthy; }

int FailWithoutVerdict(const Status& status) {
  const int failed = Fail(status);
  return client::IsDenial(status) ? failed : kExitUnreachable;
}

}  // namespace rutile::cmd
