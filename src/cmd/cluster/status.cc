#include <fmt/chrono.h>
#include <fmt/core.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>
#include <cstdio>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "admin/cluster_health.h"
#include "admin/node_versions.h"
#include "base/diagnostics/log.h"
#include "base/json.h"
#include "base/units.h"
#include "cmd/client_session.h"
#include "cmd/cluster/health_text.h"
#include "cmd/cluster/region_key.h"
#include "cmd/commands.h"
#include "cmd/jobs/job_text.h"
#include "codec/boundaries.h"
#include "mvcc/types.h"
#include "node/status/status_codec.h"
#include "proto/pdpb.pb.h"

namespace rutile::cmd {
namespace {

using Json = nlohmann::json;

// The members that have responded, each with its status.
using Statuses = std::vector<std::pair<std::string, const node::NodeStatus*>>;

Statuses StatusesOf(const std::vector<admin::Member>& members) {
  Statuses statuses;
  for (const admin::Member& member : members) {
    if (member.status.ok()) statuses.emplace_back(member.name, &member.status.value());
  }
  return statuses;
}

// Returns what deserves attention but does not make the cluster unhealthy.
std::vector<std::string> StatusWarnings(const Statuses& statuses, const node::Health& health) {
  std::vector<std::string> warnings = DescribeWarnings(health);
  std::map<std::string, std::uint64_t> unsupported;
  for (const auto& [name, status] : statuses) {
    for (const std::string& warning : status->warnings)
      warnings.push_back(fmt::format("node {}: {}", name, warning));
    for (const node::UnsupportedCall& call : status->unsupported_calls)
      unsupported[call.name] += call.count;
  }
  for (const auto& [call, count] : unsupported) {
    warnings.push_back("unsupported call " + call + " was refused " +
                       (count == 1 ? "once" : fmt::format("{} times", count)));
  }
  return warnings;
}

void PrintMembers(const std::vector<admin::Member>& members) {
  const admin::NodeVersions versions = FindNodeVersions(members);
  for (const admin::Member& member : members) {
    std::string state = "down";
    if (member.status.ok()) {
      const node::NodeStatus& status = member.status.value();
      state = fmt::format("up {:.0f} s, store {}, cluster {}", status.uptime_seconds,
                          status.store.value(), status.cluster.value());
    }
    PrintLine(fmt::format("{:8} {:21} {}  version {}", member.name, member.address, state,
                          versions.at(member.store)));
  }
}

// Prints the cluster version if it is held back, which normally happens only during an upgrade.
void PrintClusterVersion(const Statuses& statuses) {
  for (const auto& [name, status] : statuses) {
    if (!status->is_cluster_version_on_hold && status->cluster_version_held_by.empty()) continue;
    return PrintLine(fmt::format("cluster version {}, held {}", status->cluster_version,
                                 status->is_cluster_version_on_hold
                                     ? "until `rutile upgrade finalize`"
                                     : "by node " + status->cluster_version_held_by));
  }
}

// Prints the GC safe point and the GC progress summed over all nodes.
void PrintGcProgress(const Statuses& statuses) {
  mvcc::Timestamp safe_point;
  std::uint64_t removed = 0, waiting = 0;
  for (const auto& [name, status] : statuses) {
    safe_point = std::max(safe_point, mvcc::Timestamp(status->gc.safe_point));
    removed += status->gc.records_removed;
    waiting += status->gc.waiting_regions;
  }
  if (safe_point.IsZero()) return PrintLine("\ngarbage of transactions: none is removed yet");
  const auto seconds = static_cast<std::time_t>(mvcc::PhysicalMillis(safe_point) / 1000);
  PrintLine(
      fmt::format("\ngarbage of transactions: up to {:%F %T} UTC; {} records removed since the "
                  "nodes started, {} regions to go",
                  fmt::gmtime(seconds), removed, waiting));
}

struct StatusFlags {
  ClientFlags client = {};
  bool as_json = false;
  bool hot = false;
  bool all = false;
  int wait_seconds = 0;
  std::optional<std::uint64_t> region = {};
  RegionKey key = {};
};

// If --key is given, sets --region to the region that contains the key. It has its own session,
// because a placement call binds a session to one cluster.
Status FindRegion(StatusFlags* flags) {
  if (!flags->key.text) return {};
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags->client));
  RUTILE_ASSIGN_OR_RETURN(const auto region_key, flags->key.EncodeAsBoundary(*session));
  pdpb::GetRegionRequest request;
  request.mutable_header()->set_caller_id(codec::kExactBoundariesCaller);
  request.set_region_key(*region_key);
  RUTILE_ASSIGN_OR_RETURN(const auto response, session->CallPlacement<pdpb::GetRegionResponse>(
                                                   "/pdpb.PD/GetRegion", std::move(request)));
  if (!response.has_region())
    return Status(Code::kUnavailable, "placement has no region for that key");
  flags->region = response.region().id();
  return {};
}

// Drops all replicas except those of `region`. Fails if that leaves none.
Status SelectRegion(RegionId region, std::vector<admin::Member>* members) {
  bool is_found = false, have_all_responded = true;
  for (admin::Member& member : *members) {
    have_all_responded = have_all_responded && member.status.ok();
    if (!member.status.ok()) continue;
    node::NodeStatus& status = member.status.value();
    std::erase_if(status.replicas,
                  [region](const auto& replica) { return replica.region != region; });
    status.unlisted.reset();
    is_found = is_found || !status.replicas.empty();
  }
  if (is_found) return {};
  if (have_all_responded) {
    return Status(Code::kNotFound, fmt::format("region {} does not exist; see `rutile region list`",
                                               region.value()));
  }
  return Status(Code::kUnavailable,
                fmt::format("region {}: no reachable node has a replica of it", region.value()));
}

// Returns the totals of a node's listed and unlisted replicas.
node::ReplicaTotals SumReplicas(const node::NodeStatus& status) {
  node::ReplicaTotals totals = status.unlisted.value_or(node::ReplicaTotals());
  for (const node::ListedReplica& replica : status.replicas) {
    totals.Add({.replicas = 1,
                .leaders = IsLeader(replica) ? 1U : 0U,
                .hibernated = replica.is_hibernated ? 1U : 0U,
                .log_bytes = replica.log_bytes_in_memory});
  }
  return totals;
}

// Returns the number of regions, including placement's. It is an estimate if a node has omitted
// replicas from its status while regions have no leader.
std::size_t CountRegions(const Statuses& statuses) {
  std::set<RegionId> regions;
  std::uint64_t leaders = 0, max_replicas = 0;
  bool has_all = true;
  for (const auto& [name, status] : statuses) {
    const node::ReplicaTotals totals = SumReplicas(*status);
    has_all = has_all && !status->unlisted;
    leaders += totals.leaders;
    max_replicas = std::max(max_replicas, totals.replicas);
    for (const node::ListedReplica& replica : status->replicas) regions.insert(replica.region);
  }
  return has_all ? regions.size() : std::max(leaders, max_replicas);
}

// Returns the hot ranges of all nodes in descending order of CPU usage, each with its node's name.
node::NamedValues<node::ListedHotRange> CollectHotRanges(const Statuses& statuses) {
  node::NamedValues<node::ListedHotRange> ranges;
  for (const auto& [name, status] : statuses) {
    for (const node::ListedHotRange& range : status->hot) ranges.emplace_back(name, range);
  }
  std::ranges::sort(ranges, std::greater(), [](const auto& one) { return one.second.cpus; });
  return ranges;
}

void PrintHotRanges(const node::NamedValues<node::ListedHotRange>& ranges) {
  if (ranges.empty()) {
    std::printf("\nno range was busy in the last ten seconds\n");
    return;
  }
  std::printf("\n%-7s %-8s %9s %9s %9s %6s  %s\n", "region", "node", "reads/s", "writes/s", "KiB/s",
              "cores", "keys");
  for (const auto& [name, range] : ranges) {
    std::printf("%-7s %-8s %9.0f %9.0f %9.0f %6.2f  [\"%s\", \"%s\")\n",
                ToString(range.region).c_str(), name.c_str(), range.reads_per_second,
                range.writes_per_second, range.bytes_per_second / 1024, range.cpus,
                range.start_key.c_str(), range.end_key.c_str());
    if (!range.key) continue;
    std::printf("        hot key \"%s\": %.0f requests/s; no split can spread those\n",
                range.key->c_str(), range.key_requests_per_second.value_or(0));
  }
}

// With more regions than this, the full table is too long to read.
constexpr std::size_t kMaxListedRegions = 20;
constexpr std::size_t kMaxAbnormalRows = 20;
// A replica that is more entries behind than this counts as lagging.
constexpr std::uint64_t kFarBehind = 1000;

std::uint64_t LagOf(const node::ListedReplica& replica) {
  return replica.last.value() - replica.applied.value();
}

bool IsAbnormal(const node::ListedReplica& replica) {
  if (replica.poisoned || replica.impaired_until || replica.frozen_for) return true;
  if (replica.leader.IsZero() || LagOf(replica) > kFarBehind) return true;
  return std::ranges::any_of(replica.followers, [](const node::ListedFollower& follower) {
    return !follower.is_active || follower.lag > kFarBehind;
  });
}

constexpr char kReplicaRow[] =
    "{:7} {:10} {:8} {:15} {:>6} {:>10} {:>10} {:>10} {:>10} {:>8} {:>8} {:>8}";

void PrintHeader() {
  PrintLine("\n" + fmt::format(kReplicaRow, "region", "kind", "node", "role", "term", "applied",
                               "durable", "committed", "last", "lag", "KiB", "segments"));
}

void PrintReplica(const std::string& node, const node::ListedReplica& replica) {
  PrintLine(fmt::format(kReplicaRow, ToString(replica.region), replica.kind, node,
                        replica.role + (replica.is_hibernated ? ", quiet" : ""),
                        replica.term.value(), replica.applied.value(), replica.durable.value(),
                        replica.committed.value(), replica.last.value(), LagOf(replica),
                        (replica.log_bytes_in_memory + 1023) / 1024, replica.log_segments));
  if (replica.frozen_for) {
    PrintLine("        frozen, to be merged into region " + ToString(*replica.frozen_for));
  }
  for (const node::ListedFollower& follower : replica.followers) {
    if (follower.lag == 0 && follower.is_active) continue;
    PrintLine(fmt::format("        follower on store {}: {}, {} entries behind{}",
                          follower.store.value(), follower.state, follower.lag,
                          follower.is_active ? "" : ", silent"));
  }
}

// Prints per-node totals and the abnormal replicas, for a cluster with too many regions to list.
void PrintSummary(const Statuses& statuses, std::size_t regions) {
  static constexpr char kTotalsRow[] = "{:8} {:>9} {:>9} {:>9} {:>9}";
  PrintLine("\n" + fmt::format(kTotalsRow, "node", "replicas", "leads", "quiet", "log KiB"));
  for (const auto& [name, status] : statuses) {
    const node::ReplicaTotals totals = SumReplicas(*status);
    PrintLine(fmt::format(kTotalsRow, name, totals.replicas, totals.leaders, totals.hibernated,
                          (totals.log_bytes + 1023) / 1024));
  }
  std::size_t abnormal = 0;
  for (const auto& [name, status] : statuses) {
    for (const node::ListedReplica& replica : status->replicas) {
      if (!IsAbnormal(replica) || ++abnormal > kMaxAbnormalRows) continue;
      if (abnormal == 1) PrintHeader();
      PrintReplica(name, replica);
    }
  }
  if (abnormal > kMaxAbnormalRows) {
    std::printf("and %zu more replicas like these\n", abnormal - kMaxAbnormalRows);
  }
  std::printf("\n%zu regions; --region ID or --key KEY shows one, --all every one\n", regions);
}

// Some schedules use a new location every day, so only the one that reaches furthest is shown.
void PrintRestorable(const std::vector<node::RestorableBackups>& all) {
  const auto newest = std::ranges::max_element(all, {}, &node::RestorableBackups::to_seconds);
  if (newest == all.end()) return;
  const std::string to = FormatUtcTime(newest->to_seconds * 1000);
  const std::string times =
      newest->from_seconds == newest->to_seconds
          ? "the backup of " + to
          : "any time from " + FormatUtcTime(newest->from_seconds * 1000) + " to " + to;
  PrintLine("restore:  " + times + ", in " + newest->location);
}

void PrintProtection(const node::NodeStatus& status) {
  PrintRestorable(status.backups);
  if (const auto seconds = static_cast<std::int64_t>(status.min_retention_seconds); seconds > 0) {
    PrintLine("history:  GC keeps versions for at least " + FormatDuration(Seconds(seconds)));
  }
  for (const node::ListedJob& job : status.jobs) PrintLine("job:      " + FormatJob(job));
  for (const node::ListedFence& fence : status.fences) PrintLine("fence:    " + FormatFence(fence));
}

// Every line starts with a label, so that no script takes it for the row of a node or a replica.
void PrintOverview(const admin::ClusterHealth& cluster, std::size_t regions, std::size_t warnings) {
  const auto& [nodes, health, primary] = cluster;
  const auto count_of = [](std::size_t count, const char* noun) {
    return count == 0 ? "" : fmt::format(", {} {}{}", count, noun, count == 1 ? "" : "s");
  };
  std::map<std::string, std::size_t> nodes_by_version;
  const admin::NodeVersions by_store = FindNodeVersions(nodes);
  for (const admin::Member& node : nodes) ++nodes_by_version[by_store.at(node.store)];
  std::string versions;
  for (const auto& [version, count] : nodes_by_version) {
    versions += (versions.empty() ? "" : ", ") + version;
    if (count < nodes.size()) versions += fmt::format(" on {}", count);
  }
  PrintLine(fmt::format("health:   {}{}{}", health.healthy() ? "healthy" : "not healthy",
                        count_of(DescribeProblems(health).size(), "problem"),
                        count_of(warnings, "warning")));
  PrintLine(fmt::format("nodes:    {} of {} responding", StatusesOf(nodes).size(), nodes.size()));
  PrintLine(fmt::format("regions:  {}, including placement's", regions));
  PrintLine("version:  " + versions);
  for (const node::SurvivalLevel& level : SurvivalOf(cluster).levels)
    PrintLine("survival: " + level.summary);
  if (primary) PrintProtection(nodes[*primary].status.value());
  PrintLine("");
}

void PrintStatusText(const StatusFlags& flags, const admin::ClusterHealth& cluster) {
  const Statuses statuses = StatusesOf(cluster.members);
  const std::vector<std::string> warnings = StatusWarnings(statuses, cluster.health);
  const std::size_t regions = CountRegions(statuses);
  if (!flags.region) PrintOverview(cluster, regions, warnings.size());
  PrintMembers(cluster.members);
  PrintClusterVersion(statuses);
  if (flags.hot) {
    PrintHotRanges(CollectHotRanges(statuses));
  } else if (!flags.all && regions > kMaxListedRegions) {
    PrintSummary(statuses, regions);
  } else {
    PrintHeader();
    for (const auto& [name, status] : statuses) {
      for (const node::ListedReplica& replica : status->replicas) PrintReplica(name, replica);
    }
  }
  PrintGcProgress(statuses);
  PrintHealth(cluster.health, warnings);
}

// Returns the status as the node has sent it, so that it has exactly the fields of that release.
Json SentStatus(const admin::Member& member, std::optional<std::uint64_t> region) {
  if (!member.status.ok()) return {};
  Json status = ParseJson<Json>(member.json);
  if (auto* replicas = region ? status["replicas"].get_ptr<Json::array_t*>() : nullptr) {
    std::erase_if(*replicas,
                  [&](const Json& replica) { return replica.value("region", Json()) != *region; });
    status.erase("unlisted");
  }
  return status;
}

void PrintStatusJson(const StatusFlags& flags, const admin::ClusterHealth& cluster) {
  const Statuses statuses = StatusesOf(cluster.members);
  Json out = {{"healthy", cluster.health.healthy()},
              {"complaints", DescribeProblems(cluster.health)},
              {"problems", ParseJson<Json>(ToJson(ToHealthStatus(cluster.health)))["problems"]},
              {"warnings", StatusWarnings(statuses, cluster.health)},
              {"survival", ParseJson<Json>(ToJson(SurvivalOf(cluster)))}};
  if (flags.region) out["region"] = *flags.region;
  if (flags.hot) {
    out["hot"] = Json::array();
    for (const auto& [name, range] : CollectHotRanges(statuses)) {
      out["hot"].emplace_back(ParseJson<Json>(ToJson(range)))["node"] = name;
    }
  }
  out["nodes"] = Json::array();
  const admin::NodeVersions versions = FindNodeVersions(cluster.members);
  for (const admin::Member& member : cluster.members) {
    Json entry = {
        {"name", member.name}, {"address", member.address}, {"build", versions.at(member.store)}};
    entry["status"] = SentStatus(member, flags.region);
    if (!member.status.ok()) entry["error"] = std::string(member.status.status().message());
    out["nodes"].push_back(std::move(entry));
  }
  PrintLine(DumpJson(out, 2));
}

Result<int> RunStatus(StatusFlags flags) {
  flags.client.allows_mixed_clusters = true;
  RUTILE_RETURN_IF_ERROR(FindRegion(&flags));
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  const bool lists_all = !flags.region && !flags.hot && (flags.as_json || flags.all);
  const node::StatusScope scope{.is_brief = !lists_all,
                                .region = RegionId(flags.region.value_or(0))};
  Result<admin::ClusterHealth> found =
      AwaitHealth(session->members(), scope, Seconds(flags.wait_seconds));
  if (!found.ok()) return FailWithoutVerdict(found.status());
  admin::ClusterHealth& cluster = found.value();
  if (flags.region) RUTILE_RETURN_IF_ERROR(SelectRegion(scope.region, &cluster.members));
  flags.as_json ? PrintStatusJson(flags, cluster) : PrintStatusText(flags, cluster);
  return ExitCodeOf(cluster.health);
}

}  // namespace

void AddStatus(CLI::App& app, int* exit_code) {
  CLI::App* command = app.add_subcommand(
      "status", "Show cluster health, nodes and replica progress; exits with 4 if unhealthy");
  auto flags = std::make_shared<StatusFlags>();
  flags->client.AddTo(*command);
  command->add_flag("--all", flags->all, "List all regions, even in a large cluster");
  CLI::Option* region =
      command->add_option("--region", flags->region, "Show only the region with this id");
  flags->key.AddTo(*command, "--key", "Show only the region that contains this key");
  flags->client.AddKeyspaceTo(*command);
  command->add_flag("--json", flags->as_json,
                    "Print JSON, with all regions unless some are selected");
  command
      ->add_flag("--hot", flags->hot,
                 "Show hot ranges and keys with their request rates instead of replicas")
      ->excludes(region)
      ->excludes("--key")
      ->excludes("--all");
  command
      ->add_option("--wait-seconds", flags->wait_seconds,
                   "Maximum time to wait until the cluster is healthy (default: 0)")
      ->check(CLI::NonNegativeNumber)
      ->excludes("--key");
  OnRunWithCode(*command, exit_code, [flags] { return RunStatus(*flags); });
}

}  // namespace rutile::cmd
