#include <fmt/core.h>
#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "admin/cluster_health.h"
#include "admin/node_admin.h"
#include "admin/node_versions.h"
#include "admin/stop_check.h"
#include "base/json.h"
#include "base/units.h"
#include "cmd/client_session.h"
#include "cmd/cluster/health_text.h"
#include "cmd/cluster/rule_warnings.h"
#include "cmd/commands.h"
#include "cmd/pd_http.h"
#include "node/status/status_codec.h"

namespace rutile::cmd {
namespace {

using Json = nlohmann::json;

struct NodeFlags {
  ClientFlags client = {};
  std::string node = {};
  std::string replacement = {};
  std::vector<std::string> nodes = {};
  std::vector<std::string> zones = {};
  std::vector<std::string> labels = {};
  std::vector<std::string> removed_labels = {};
  std::uint64_t replicas = 0;
  std::optional<std::int64_t> wait_seconds = {};  // If unset, the command waits until it is done.
  bool as_json = false;
  bool is_dry_run = false;
};

Duration WaitOf(const NodeFlags& flags) {
  constexpr std::int64_t kCentury = std::int64_t{100} * 365 * 24 * 3600;  // More would overflow.
  return Seconds(std::min(flags.wait_seconds.value_or(0), kCentury));
}

admin::NodeAdmin NewNodeAdmin(const NodeFlags& flags, ClientSession& session) {
  admin::NodeAdmin::Options options{.on_progress = PrintNow};
  if (flags.wait_seconds) options.wait = WaitOf(flags);
  return {session.members(), std::move(options)};
}

Status Drain(const NodeFlags& flags, ClientSession& session) {
  return NewNodeAdmin(flags, session).Drain(flags.node);
}

Status PlanRemoval(const NodeFlags& flags, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(const node::ClusterStatus cluster, session.members().FetchCluster());
  const node::ListedNode* node = cluster.Find(flags.node);
  if (node == nullptr) return admin::NoSuchNode(flags.node);
  // A replacement that has yet to join would change the answer.
  const bool has_all_nodes =
      flags.replacement.empty() || cluster.Find(flags.replacement) != nullptr;
  if (has_all_nodes && SelectUpgradedNode(session).ok()) {
    const std::string target = fmt::format("store/{}/removable", node->store.value());
    RUTILE_RETURN_IF_ERROR(CallPdHttp(session, "GET", target).status());
  }
  return PrintDryRun("remove " + flags.node + ", if other nodes can take its " +
                     admin::DescribeReplicas(*node));
}

Status Remove(const NodeFlags& flags, ClientSession& session) {
  return flags.is_dry_run ? PlanRemoval(flags, session)
                          : NewNodeAdmin(flags, session).Remove(flags.node);
}

Status Replace(const NodeFlags& flags, ClientSession& session) {
  if (!flags.is_dry_run) return NewNodeAdmin(flags, session).Replace(flags.node, flags.replacement);
  RUTILE_RETURN_IF_ERROR(admin::CheckReplacement(flags.node, flags.replacement));
  return PlanRemoval(flags, session);
}

Status SetReplicaCount(const NodeFlags& flags, ClientSession& session) {
  if (flags.is_dry_run) {
    RUTILE_ASSIGN_OR_RETURN(const node::ClusterStatus cluster, session.members().FetchCluster());
    WarnIfDefaultRuleIsOverridden(session);
    return PrintDryRun(fmt::format("keep {} replicas of each region instead of {}", flags.replicas,
                                   cluster.replicas));
  }
  RUTILE_RETURN_IF_ERROR(NewNodeAdmin(flags, session).SetReplicas(flags.replicas));
  WarnIfDefaultRuleIsOverridden(session);
  return {};
}

using NodeAction = Status (*)(const NodeFlags&, ClientSession&);

// Returns the "state" column. For a serving node that is not up, the health (such as "silent")
// replaces the state, because it says more.
std::string StateOf(const node::ListedNode& node) {
  if (node.health == "up") return node.state;
  return node.state == "serving" ? node.health : node.state + ", " + node.health;
}

void PrintNodes(const std::vector<node::ListedNode>& nodes, const admin::NodeVersions& versions) {
  static constexpr char kRow[] = "{:10} {:22} {:17} {:>8} {:>8} {:>10} {:>10}  {:8} {}";
  PrintLine(fmt::format(kRow, "node", "address", "state", "regions", "leaders", "size", "free",
                        "zone", "version"));
  for (const node::ListedNode& node : nodes) {
    const auto version = versions.find(node.store);
    PrintLine(
        fmt::format(kRow, node.name, node.address, StateOf(node), node.regions, node.leaders,
                    FormatRoundedSize(node.bytes), FormatRoundedSize(node.free_bytes),
                    node.zone.empty() ? "-" : node.zone,
                    version == versions.end() ? admin::kUnknownNodeVersion : version->second));
  }
}

void PrintMoves(const node::ClusterStatus& cluster) {
  if (cluster.moves_under_way == 0) return;
  PrintLine(fmt::format("\n{} replicas on their way:", cluster.moves_under_way));
  for (const node::ListedMove& move : cluster.moves) {
    PrintLine(fmt::format("- region {} ({}){}{}: {}", move.region.value(),
                          FormatRoundedSize(move.bytes), move.from ? " from " + *move.from : "",
                          move.to ? " to " + *move.to : "", move.why));
    if (!move.stuck.empty()) PrintLine("  stuck: " + move.stuck);
  }
}

void PrintStuck(const node::ListedNode& node) {
  const std::string waits = node.removal_waits.value_or("");
  if (!waits.empty()) PrintLine("\n" + node.name + " is not removed yet: " + waits);
  if (node.stuck_regions == 0) return;
  PrintLine(fmt::format("\n{} regions do not leave {}:", node.stuck_regions, node.name));
  for (const node::StuckRegion& stuck : node.stuck) {
    PrintLine("- region " + ToString(stuck.region) + ": " + stuck.why);
  }
}

// Returns `cluster` with the combined verdict in place of that of the node that described it. It
// edits the JSON, so that exactly the fields of that node's release are printed.
std::string WithHealth(const std::string& cluster, const admin::ClusterHealth& combined) {
  using Ordered = nlohmann::ordered_json;
  Ordered json = ParseJson<Ordered>(cluster);
  const Ordered verdict = ParseJson<Ordered>(ToJson(ToHealthStatus(combined.health)));
  for (const char* field : {"healthy", "problems", "warnings"}) json[field] = verdict[field];
  json["survival"] = ParseJson<Json>(ToJson(SurvivalOf(combined)));
  return DumpJson(json);
}

Result<int> List(NodeFlags flags) {
  flags.client.allows_mixed_clusters = true;
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  const Result<admin::ClusterHealth> verdict = FetchHealth(session->members(), {.is_brief = true});
  if (!verdict.ok()) return FailWithoutVerdict(verdict.status());
  const auto& [members, health, primary] = verdict.value();
  RUTILE_ASSIGN_OR_RETURN(const std::string json,
                          FetchPrimaryView(session->members(), verdict.value()));
  RUTILE_ASSIGN_OR_RETURN(const node::ClusterStatus cluster, admin::DecodeCluster(json));
  if (flags.as_json) {
    PrintLine(WithHealth(json, verdict.value()));
  } else {
    PrintNodes(cluster.nodes, FindNodeVersions(members));
    PrintMoves(cluster);
    for (const node::ListedNode& node : cluster.nodes) PrintStuck(node);
    PrintHealth(health, DescribeWarnings(health));
  }
  return ExitCodeOf(health);
}

Status AcceptClock(const NodeFlags& flags, ClientSession& session) {
  RUTILE_RETURN_IF_ERROR(SelectUpgradedNode(session));
  RUTILE_ASSIGN_OR_RETURN(const admin::ClusterHealth cluster,
                          FetchHealth(session.members(), {.is_brief = true}));
  std::string offset = "no node reports that the cluster time differs from the wall clock";
  for (const node::HealthProblem& one : cluster.health.problems) {
    if (one.problem.kind == "cluster_time_off") offset = one.problem.what;
  }
  PrintNow(offset);
  if (flags.is_dry_run) return PrintDryRun("set the cluster time to the wall clock");
  return CallPdHttp(session, "POST", "admin/accept-clock", "{}").status();
}

Status LabelNode(const NodeFlags& flags, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(placement::Labels changes,
                          placement::ParseLabels(fmt::format("{}", fmt::join(flags.labels, ","))));
  for (const std::string& key : flags.removed_labels)
    RUTILE_RETURN_IF_ERROR(placement::AddLabel(key, "", &changes));
  RUTILE_ASSIGN_OR_RETURN(const node::ClusterStatus cluster, session.members().FetchCluster());
  const node::ListedNode* named = cluster.Find(flags.node);
  if (named == nullptr && !flags.node.empty()) return admin::NoSuchNode(flags.node);
  if (named != nullptr && !changes.empty()) {
    for (const auto& [key, value] : changes) {
      if (!value.empty() || LabelsOf(*named).contains(key)) continue;
      return Status(Code::kNotFound, fmt::format("node {} has no label {}; see `rutile node label`",
                                                 flags.node, key));
    }
    RUTILE_RETURN_IF_ERROR(SelectUpgradedNode(session));
    const std::string target = fmt::format("store/{}/label", named->store.value());
    RUTILE_RETURN_IF_ERROR(CallPdHttp(session, "POST", target, DumpJson(Json(changes))).status());
  }
  Json all = Json::object();
  for (const node::ListedNode& node : cluster.nodes) {
    if (named != nullptr && named != &node) continue;
    placement::StoreLabels labels{.effective = LabelsOf(node)};
    labels.Change(changes);
    const std::string text = placement::FormatLabels(labels.effective);
    all[node.name] = labels.effective;
    if (!flags.as_json) PrintLine(fmt::format("{:10} {}", node.name, text.empty() ? "-" : text));
  }
  if (flags.as_json) PrintLine(DumpJson(all));
  return {};
}

Result<node::OutageStatus> PredictOutage(ClientSession& session, const std::set<StoreId>& stopped,
                                         const std::set<StoreId>& doubted) {
  std::vector<std::string> query;
  query.reserve(stopped.size() + doubted.size());
  for (const StoreId store : stopped) query.push_back("stop=" + ToString(store));
  for (const StoreId store : doubted) query.push_back("doubt=" + ToString(store));
  RUTILE_RETURN_IF_ERROR(SelectUpgradedNode(session));
  RUTILE_ASSIGN_OR_RETURN(
      const Json outage,
      CallPdHttp(session, "GET", fmt::format("stores/outage?{}", fmt::join(query, "&"))));
  return node::ParseOutageStatus(DumpJson(outage)).value_or(node::OutageStatus());
}

void PrintStopVerdict(const admin::StopVerdict& verdict, bool as_json) {
  if (as_json) {
    Json json = ParseJson<Json>(ToJson(verdict.outage));
    json.update({{"nodes", verdict.nodes}, {"unreliable_nodes", verdict.unreliable_nodes}});
    return PrintLine(DumpJson(json));
  }
  PrintLine(fmt::format("{}: losing {} {}", verdict.can_stop() ? "yes" : "no",
                        fmt::join(verdict.nodes, ", "), verdict.outage.effect));
  if (verdict.can_stop()) return;
  for (const auto& [name, why] : verdict.unreliable_nodes)
    PrintLine(fmt::format("- node {} {}", name, why));
}

// Such a node may still be stopped, because that is the first step in replacing its disk.
void WarnIfUnableToRestart(const node::Health& health, const std::set<std::string>& stopped) {
  for (const auto& [problem, node] : health.problems) {
    const bool is_final = problem.kind == "files_deleted" ||
                          problem.kind == "encryption_key_missing" ||
                          problem.kind == "credentials_unusable";
    if (is_final && stopped.contains(node)) PrintWarning(problem.what + "; " + problem.action);
  }
}

Result<int> CanStop(const NodeFlags& flags) {
  if (flags.nodes.empty() && flags.zones.empty() && flags.labels.empty()) {
    return Status(Code::kInvalidArgument, "name the nodes to stop, or give --zone or --label");
  }
  admin::StopRequest request{.nodes = flags.nodes, .wait = WaitOf(flags)};
  for (const std::string& zone : flags.zones)
    request.domains.emplace_back()[placement::kZoneLabel] = zone;
  for (const std::string& text : flags.labels) {
    RUTILE_ASSIGN_OR_RETURN(request.domains.emplace_back(), placement::ParseLabels(text));
  }
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  request.predict = std::bind_front(PredictOutage, std::ref(*session));
  RUTILE_ASSIGN_OR_RETURN(const admin::StopVerdict verdict, CheckStop(session->members(), request));
  if (!verdict.no_health.ok()) return FailWithoutVerdict(verdict.no_health);
  WarnIfUnableToRestart(verdict.health, verdict.nodes);
  PrintStopVerdict(verdict, flags.as_json);
  return verdict.can_stop() ? kExitOk : kExitUnhealthy;
}

void AddNodeLabel(CLI::App& node, const std::shared_ptr<NodeFlags>& flags, int* exit_code) {
  CLI::App* command =
      AddSessionCommand(node, "label", "Show or change the labels of nodes, such as their zones",
                        flags, LabelNode, exit_code);
  CLI::Option* name = command->add_option(
      "NODE", flags->node, "Name, address or store id of the node (default: show all)");
  command->add_option("LABEL", flags->labels, "Label to set, as KEY=VALUE");
  command->add_option("--remove", flags->removed_labels, "Remove the label with this key")
      ->option_text("KEY")
      ->allow_extra_args(false)
      ->needs(name);
}

void AddCanStop(CLI::App& node, const std::shared_ptr<NodeFlags>& flags, int* exit_code) {
  CLI::App* command = node.add_subcommand(
      "can-stop", "Check that nodes or a zone can be stopped now; exits with 4 if not");
  flags->client.AddTo(*command);
  command->add_option("NODE", flags->nodes, "Names, addresses or store ids of the nodes");
  command->add_option("--zone", flags->zones, "Add the nodes in this zone")
      ->option_text("NAME")
      ->allow_extra_args(false);
  command
      ->add_option("--label", flags->labels,
                   "Add the nodes that have all of these comma-separated labels")
      ->option_text("KEY=VALUE")
      ->allow_extra_args(false);
  command
      ->add_option("--wait-seconds", flags->wait_seconds,
                   "Maximum time to wait until they can be stopped (default: 0)")
      ->check(CLI::NonNegativeNumber);
  command->add_flag("--json", flags->as_json, "Print JSON");
  OnRunWithCode(*command, exit_code, [flags] { return CanStop(*flags); });
}

}  // namespace

void AddNode(CLI::App& app, int* exit_code) {
  CLI::App* node = app.add_subcommand("node", "List, label, drain, decommission and replace nodes");
  const auto flags = std::make_shared<NodeFlags>();
  const auto add = [&](const char* name, const char* what, NodeAction action) {
    const auto run = [flags, action](ClientSession& session) {
      Status status = action(*flags, session);
      if (status.ok() && !flags->is_dry_run) PrintLine("done");
      return status;
    };
    return AddSessionCommand(*node, name, what, &flags->client, nullptr, run, exit_code);
  };
  const auto add_node_argument = [&](CLI::App* command) {
    command->add_option("NODE", flags->node, "Name, address or store id of the node")->required();
    return command;
  };
  const auto add_wait_option = [&](CLI::App* command) {
    command
        ->add_option(
            "--wait-seconds", flags->wait_seconds,
            "Maximum time to wait for completion; 0 returns immediately (default: no limit)")
        ->check(CLI::NonNegativeNumber);
  };

  CLI::App* list = node->add_subcommand(
      "list", "List nodes, their data and replica moves in progress; exits with 4 if unhealthy");
  flags->client.AddTo(*list);
  list->add_flag("--json", flags->as_json, "Print JSON");
  OnRunWithCode(*list, exit_code, [flags] { return List(*flags); });
  AddNodeLabel(*node, flags, exit_code);
  AddCanStop(*node, flags, exit_code);

  add_wait_option(add_node_argument(
      add("drain", "Move all leaders off a node, for example before maintenance", Drain)));
  add_wait_option(add_node_argument(add(
      "remove", "Decommission a node: move its replicas to other nodes, then remove it", Remove)));
  CLI::App* replace = add_node_argument(
      add("replace", "Wait for a new node to join, then decommission the old one", Replace));
  replace->add_option("BY", flags->replacement, "Name of the new node")->required();
  add_wait_option(replace);
  add_node_argument(add("resume", "Cancel the drain or decommissioning of a node",
                        [](const NodeFlags& given, ClientSession& session) {
                          return NewNodeAdmin(given, session).Resume(given.node);
                        }));
  CLI::App* clock =
      add("accept-clock", "Set the cluster time to the nodes' wall clocks; keys expire accordingly",
          AcceptClock);
  CLI::App* replicas = add("replicas", "Set the number of replicas per region", SetReplicaCount);
  for (CLI::App* command : {node->get_subcommand("remove"), replace, replicas, clock}) {
    AddDryRun(*command, &flags->is_dry_run);
  }
  replicas
      ->add_option(
          "COUNT", flags->replicas,
          "Replicas per region. 3 replicas survive the loss of one node, 5 of two and 7 of three")
      ->check(CLI::IsMember({1, 3, 5, 7}))
      ->required();
}

}  // namespace rutile::cmd
