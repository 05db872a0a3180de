#include <fmt/core.h>
#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdint>
#include <deque>
#include <memory>
#include <nlohmann/json.hpp>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "base/json.h"
#include "cmd/client_session.h"
#include "cmd/cluster/cluster_health.h"
#include "cmd/cluster/node_versions.h"
#include "cmd/cluster/rule_warnings.h"
#include "cmd/commands.h"
#include "cmd/pd_http.h"
#include "node/health/health_json.h"
#include "proto/rutile/node.pb.h"

namespace rutile::cmd {
namespace {

using Json = nlohmann::json;

constexpr Duration kPollInterval = Seconds(1);
constexpr Duration kReportInterval = Seconds(10);
// Waiting fails if the cluster is unreachable for this long.
constexpr Duration kUnreachableTimeout = Seconds(60);
// The rate is averaged over this window, because regions move one after another.
constexpr Duration kRateWindow = Seconds(60);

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

Result<Json> FetchCluster(ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(auto response, session.CallPlacement<StatusResponse>(
                                             "/rutile.Node/Cluster", StatusRequest()));
  return ParseJson<Json>(response.json());
}

// Finds a node by name, address or store id in the output of node::ClusterJson, or returns null.
const Json* FindListedNode(const Json& cluster, const std::string& name) {
  for (const Json& node : cluster["nodes"]) {
    if (node["name"] == name || node["address"] == name || node["store_id"].dump() == name)
      return &node;
  }
  return nullptr;
}

Status SetNode(ClientSession& session, const SetNodeRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const auto response,
                          session.CallPlacement<SetNodeResponse>("/rutile.Node/SetNode", request));
  if (response.error().empty()) return {};
  return Status(response.try_again() ? Code::kUnavailable : Code::kFailedPrecondition,
                response.error());
}

Status SetState(ClientSession& session, const std::string& node, SetNodeRequest::State state) {
  SetNodeRequest request;
  request.set_node(node);
  request.set_state(state);
  return SetNode(session, request);
}

// Waits until a node has given up its leaders or regions. It polls the cluster state and prints the
// progress. It only watches: the operation continues if the command exits.
class ProgressWatcher {
 public:
  // Describes what the node still has to give up, or returns an empty string when it is done.
  using DescribeRemaining = std::string (*)(const Json& node);

  ProgressWatcher(ClientSession& session, const NodeFlags& flags, DescribeRemaining describe)
      : session_(session), flags_(flags), describe_remaining_(describe) {}

  // Returns kDeadlineExceeded if --wait-seconds expires first. The operation continues in that
  // case.
  Status Run() {
    while (true) {
      const Result<Json> cluster = FetchCluster(session_);
      if (client::IsOtherCluster(cluster.status())) return cluster.status();
      const Instant now = session_.Now();
      if (cluster.ok()) {
        last_response_at_ = now;
        const Json* node = FindListedNode(cluster.value(), flags_.node);
        if (node == nullptr || describe_remaining_(*node).empty()) return {};
        ReportProgress(*node, now);
      } else if (now - last_response_at_ > kUnreachableTimeout) {
        return Status(cluster.status())
            .WithContext("the operation continues, but its progress cannot be read");
      }
      if (flags_.wait_seconds && now - started_at_ >= Seconds(*flags_.wait_seconds)) {
        if (*flags_.wait_seconds == 0) return {};
        return Status(Code::kDeadlineExceeded,
                      "the operation has not finished and continues in the background; see `rutile "
                      "node list`" +
                          FormatBlocker());
      }
      std::this_thread::sleep_for(kPollInterval);
    }
  }

 private:
  void ReportProgress(const Json& node, Instant now) {
    byte_samples_.emplace_back(now, node["bytes"].get<std::uint64_t>());
    while (now - byte_samples_.front().first > kRateWindow) byte_samples_.pop_front();
    if (std::exchange(stuck_, node["stuck"]) != node["stuck"]) {
      for (const Json& one : stuck_) {
        PrintNow("region " + one["region"].dump() + " does not move: " + one.value("why", ""));
      }
    }
    removal_waits_ = node.value("removal_waits", "");
    if (last_report_at_ && now - *last_report_at_ < kReportInterval) return;
    last_report_at_ = now;
    PrintNow(flags_.node + ": " + describe_remaining_(node) + " left" + FormatRate());
    if (!removal_waits_.empty()) PrintNow(flags_.node + " is not removed yet: " + removal_waits_);
  }

  // Returns the last known reason for the delay, as the end of an error message.
  std::string FormatBlocker() const {
    if (stuck_.empty()) return removal_waits_.empty() ? "" : ": " + removal_waits_;
    return fmt::format(": region {} does not move because {}", stuck_[0]["region"].dump(),
                       stuck_[0].value("why", ""));
  }

  // Returns the rate and the estimated time remaining, or an empty string if nothing has moved.
  std::string FormatRate() const {
    const auto& [now, left] = byte_samples_.back();
    const auto& [since, bytes] = byte_samples_.front();
    const double seconds = ToSeconds(now - since);
    if (bytes <= left || seconds <= 0) return {};
    const double rate = static_cast<double>(bytes - left) / seconds;
    const auto eta_seconds = static_cast<std::uint64_t>(static_cast<double>(left) / rate);
    return fmt::format(", {}/s, about {} s to go",
                       FormatRoundedSize(static_cast<std::uint64_t>(rate)), eta_seconds);
  }

  ClientSession& session_;
  const NodeFlags& flags_;
  const DescribeRemaining describe_remaining_;
  const Instant started_at_ = session_.Now();
  Instant last_response_at_ = started_at_;
  // The node's data size at each poll within kRateWindow.
  std::deque<std::pair<Instant, std::uint64_t>> byte_samples_;
  Json stuck_;  // The regions that cannot be moved off the node. The list may be incomplete.
  std::string removal_waits_;
  std::optional<Instant> last_report_at_;
};

std::string DescribeLeaders(const Json& node) {
  return node["leaders"] == 0 ? "" : node["leaders"].dump() + " leaders";
}

std::string DescribeReplicas(const Json& node) {
  return node["regions"].dump() + " regions with " + FormatRoundedSize(node["bytes"]) +
         (node["is_placement_member"].get<bool>() ? " and a part of placement" : "");
}

Status NoSuchNode(const std::string& node) {
  return Status(Code::kNotFound, "there is no node " + node + "; see `rutile node list`");
}

Status Drain(const NodeFlags& flags, ClientSession& session) {
  RUTILE_RETURN_IF_ERROR(SetState(session, flags.node, SetNodeRequest::DRAINING));
  return ProgressWatcher(session, flags, DescribeLeaders).Run();
}

Status Remove(const NodeFlags& flags, ClientSession& session) {
  if (flags.is_dry_run) {
    RUTILE_ASSIGN_OR_RETURN(const Json cluster, FetchCluster(session));
    const Json* node = FindListedNode(cluster, flags.node);
    if (node == nullptr) return NoSuchNode(flags.node);
    // A replacement that has yet to join would change the answer.
    const bool has_all_nodes =
        flags.replacement.empty() || FindListedNode(cluster, flags.replacement) != nullptr;
    if (has_all_nodes && SelectUpgradedNode(session).ok()) {
      const std::string target = fmt::format("store/{}/removable", (*node)["store_id"].dump());
      RUTILE_RETURN_IF_ERROR(CallPdHttp(session, "GET", target).status());
    }
    return PrintDryRun("remove " + flags.node + ", if other nodes can take its " +
                       DescribeReplicas(*node));
  }
  RUTILE_RETURN_IF_ERROR(SetState(session, flags.node, SetNodeRequest::LEAVING));
  return ProgressWatcher(session, flags, DescribeReplicas).Run();
}

Status SetReplicaCount(const NodeFlags& flags, ClientSession& session) {
  if (flags.is_dry_run) {
    RUTILE_ASSIGN_OR_RETURN(const Json cluster, FetchCluster(session));
    WarnIfDefaultRuleIsOverridden(session);
    return PrintDryRun(fmt::format("keep {} replicas of each region instead of {}", flags.replicas,
                                   cluster["replicas"].dump()));
  }
  SetNodeRequest request;
  request.set_replicas(flags.replicas);
  RUTILE_RETURN_IF_ERROR(SetNode(session, request));
  WarnIfDefaultRuleIsOverridden(session);
  return {};
}

// Waits for the new node to join, then removes the old one.
Status Replace(const NodeFlags& flags, ClientSession& session) {
  if (flags.node == flags.replacement) {
    return Status(Code::kInvalidArgument,
                  "to replace a node under the same name, stop it and start an empty one with "
                  "`rutile serve --name " +
                      flags.node + " --join ADDRESS`; no command is needed");
  }
  const Instant started_at = session.Now();
  for (bool has_printed = false;; has_printed = true) {
    RUTILE_ASSIGN_OR_RETURN(const Json cluster, FetchCluster(session));
    if (FindListedNode(cluster, flags.node) == nullptr) return NoSuchNode(flags.node);
    if (flags.is_dry_run || FindListedNode(cluster, flags.replacement) != nullptr)
      return Remove(flags, session);
    if (flags.wait_seconds && session.Now() - started_at >= Seconds(*flags.wait_seconds)) {
      return Status(Code::kNotFound, "node " + flags.replacement +
                                         " has not joined; start it with `rutile serve --join`");
    }
    if (!has_printed) {
      PrintNow(fmt::format(
          "waiting for node {0} to join: start it with `rutile serve --name {0} --join {1}`",
          flags.replacement, flags.client.EndpointList().front()));
    }
    std::this_thread::sleep_for(kPollInterval);
  }
}

using NodeAction = Status (*)(const NodeFlags&, ClientSession&);

// Returns the "state" column. For a serving node that is not up, the health (such as "silent")
// replaces the state, because it says more.
std::string StateOf(const Json& node) {
  std::string state = node["state"];
  const std::string health = node["health"];
  if (health == "up") return state;
  return state == "serving" ? health : state + ", " + health;
}

void PrintNodes(const Json& nodes, const NodeVersions& versions) {
  static constexpr char kRow[] = "{:10} {:22} {:17} {:>8} {:>8} {:>10} {:>10}  {:8} {}";
  PrintLine(fmt::format(kRow, "node", "address", "state", "regions", "leaders", "size", "free",
                        "zone", "version"));
  for (const Json& node : nodes) {
    const std::string zone = node["zone"];
    const auto version = versions.find(node["store_id"].get<std::uint64_t>());
    PrintLine(fmt::format(kRow, node.value("name", ""), node.value("address", ""), StateOf(node),
                          node["regions"].dump(), node["leaders"].dump(),
                          FormatRoundedSize(node["bytes"]), FormatRoundedSize(node["free_bytes"]),
                          zone.empty() ? "-" : zone,
                          version == versions.end() ? kUnknownNodeVersion : version->second));
  }
}

void PrintMoves(const Json& cluster) {
  if (cluster["moves_under_way"] == 0) return;
  PrintLine("\n" + cluster["moves_under_way"].dump() + " replicas on their way:");
  for (const Json& move : cluster["moves"]) {
    const std::string from = move["from"].is_null() ? "" : " from " + move.value("from", "");
    const std::string to = move["to"].is_null() ? "" : " to " + move.value("to", "");
    PrintLine(fmt::format("- region {} ({}){}{}: {}", move["region"].dump(),
                          FormatRoundedSize(move["bytes"]), from, to, move.value("why", "")));
    const std::string stuck = move.value("stuck", "");
    if (!stuck.empty()) PrintLine("  stuck: " + stuck);
  }
}

void PrintStuck(const Json& node) {
  const std::string name = node["name"];
  const std::string waits = node.value("removal_waits", "");
  if (!waits.empty()) PrintLine("\n" + name + " is not removed yet: " + waits);
  if (node["stuck_regions"] == 0) return;
  PrintLine("\n" + node["stuck_regions"].dump() + " regions do not leave " + name + ":");
  for (const Json& stuck : node["stuck"]) {
    PrintLine("- region " + stuck["region"].dump() + ": " + stuck.value("why", ""));
  }
}

// Returns `cluster` with the combined verdict in place of that of the node that described it.
std::string WithHealth(const std::string& cluster, const ClusterHealth& combined) {
  using Ordered = nlohmann::ordered_json;
  Ordered json = ParseJson<Ordered>(cluster);
  const Ordered verdict = ParseJson<Ordered>(node::HealthJson(combined.health));
  for (const char* field : {"healthy", "problems", "warnings"}) json[field] = verdict[field];
  json["survival"] = ParseJson<Ordered>(DumpJson(SurvivalOf(combined)));
  return DumpJson(json);
}

// Unlike FetchCluster(), this works without a placement leader.
Result<std::string> FetchPrimaryView(ClientSession& session, const ClusterHealth& cluster) {
  const auto responses = session.CallNodes<StatusResponse>(
      cluster.primary ? std::vector{cluster.members[*cluster.primary].address}
                      : session.flags().EndpointList(),
      "/rutile.Node/Cluster", StatusRequest(), session.timeout());
  const auto response = std::ranges::find_if(responses, &Result<StatusResponse>::ok);
  if (response == responses.end()) return responses.back().status();
  return response->value().json();
}

Result<int> List(NodeFlags flags) {
  flags.client.allows_mixed_clusters = true;
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  const Result<ClusterHealth> verdict = FetchHealth(*session, {.is_brief = true});
  if (!verdict.ok()) return FailWithoutVerdict(verdict.status());
  const auto& [members, health, primary] = verdict.value();
  RUTILE_ASSIGN_OR_RETURN(const std::string json, FetchPrimaryView(*session, verdict.value()));
  if (flags.as_json) {
    PrintLine(WithHealth(json, verdict.value()));
  } else {
    const Json cluster = ParseJson<Json>(json);
    PrintNodes(cluster["nodes"], FindNodeVersions(members));
    PrintMoves(cluster);
    for (const Json& node : cluster["nodes"]) PrintStuck(node);
    PrintHealth(health, DescribeWarnings(health));
  }
  return ExitCodeOf(health);
}

Status AcceptClock(const NodeFlags& flags, ClientSession& session) {
  RUTILE_RETURN_IF_ERROR(SelectUpgradedNode(session));
  RUTILE_ASSIGN_OR_RETURN(const ClusterHealth cluster, FetchHealth(session, {.is_brief = true}));
  std::string offset = "no node reports that the cluster time differs from the wall clock";
  for (const node::HealthProblem& one : cluster.health.problems) {
    if (one.problem.kind == "cluster_time_off") offset = one.problem.what;
  }
  PrintNow(offset);
  if (flags.is_dry_run) return PrintDryRun("set the cluster time to the wall clock");
  return CallPdHttp(session, "POST", "admin/accept-clock", "{}").status();
}

placement::Labels LabelsOfListed(const Json& node) {
  // Earlier releases list only the zone.
  placement::Labels labels = node.value("labels", placement::Labels());
  if (const std::string zone = node["zone"]; !zone.empty()) labels[placement::kZoneLabel] = zone;
  return labels;
}

Status LabelNode(const NodeFlags& flags, ClientSession& session) {
  RUTILE_ASSIGN_OR_RETURN(placement::Labels changes,
                          placement::ParseLabels(fmt::format("{}", fmt::join(flags.labels, ","))));
  for (const std::string& key : flags.removed_labels)
    RUTILE_RETURN_IF_ERROR(placement::AddLabel(key, "", &changes));
  RUTILE_ASSIGN_OR_RETURN(const Json cluster, FetchCluster(session));
  const Json* named = FindListedNode(cluster, flags.node);
  if (named == nullptr && !flags.node.empty()) return NoSuchNode(flags.node);
  if (named != nullptr && !changes.empty()) {
    for (const auto& [key, value] : changes) {
      if (!value.empty() || LabelsOfListed(*named).contains(key)) continue;
      return Status(Code::kNotFound, fmt::format("node {} has no label {}; see `rutile node label`",
                                                 flags.node, key));
    }
    RUTILE_RETURN_IF_ERROR(SelectUpgradedNode(session));
    const std::string target = fmt::format("store/{}/label", (*named)["store_id"].dump());
    RUTILE_RETURN_IF_ERROR(CallPdHttp(session, "POST", target, DumpJson(Json(changes))).status());
  }
  Json all = Json::object();
  for (const Json& node : cluster["nodes"]) {
    if (named != nullptr && named != &node) continue;
    placement::StoreLabels labels{.effective = LabelsOfListed(node)};
    labels.Change(changes);
    const std::string name = node["name"], text = placement::FormatLabels(labels.effective);
    all[name] = labels.effective;
    if (!flags.as_json) PrintLine(fmt::format("{:10} {}", name, text.empty() ? "-" : text));
  }
  if (flags.as_json) PrintLine(DumpJson(all));
  return {};
}

// Returns the names of the nodes that the flags select. A node that may belong to a selected
// failure domain is added to `unreliable`.
Result<std::set<std::string>> SelectNodes(const NodeFlags& flags, const Json& cluster,
                                          Json* unreliable) {
  std::set<std::string> names;
  for (const std::string& name : flags.nodes) {
    const Json* node = FindListedNode(cluster, name);
    if (node == nullptr) return NoSuchNode(name);
    names.insert(node->value("name", ""));
  }
  std::vector<placement::Labels> domains;
  domains.reserve(flags.zones.size() + flags.labels.size());
  for (const std::string& zone : flags.zones) domains.emplace_back()[placement::kZoneLabel] = zone;
  for (const std::string& text : flags.labels) {
    RUTILE_ASSIGN_OR_RETURN(domains.emplace_back(), placement::ParseLabels(text));
  }
  for (const placement::Labels& domain : domains) {
    const std::string text = placement::FormatLabels(domain);
    bool is_found = false;
    for (const Json& listed : cluster["nodes"]) {
      const node::InDomain match = node::IsInDomain(LabelsOfListed(listed), domain);
      const std::string name = listed["name"];
      if (match == node::InDomain::kMaybe && !IsInDoubt(*unreliable, name))
        (*unreliable)[name] = "lacks a label, so it may belong to " + text;
      if (match != node::InDomain::kYes) continue;
      names.insert(name);
      is_found = true;
    }
    if (!is_found)
      return Status(Code::kNotFound, fmt::format("no node has {}; see `rutile node label`", text));
  }
  return names;
}

// Returns node::OutageJson() with the selected nodes and the other nodes that cannot be relied on.
Result<Json> FetchOutage(const NodeFlags& flags, ClientSession& session,
                         const ClusterHealth& health) {
  RUTILE_ASSIGN_OR_RETURN(const std::string view, FetchPrimaryView(session, health));
  const Json cluster = ParseJson<Json>(view);
  // This includes a node that was stopped a moment ago, which the others have not noticed yet.
  Json unreliable = SurvivalOf(health)["unreliable_nodes"];
  RUTILE_ASSIGN_OR_RETURN(const auto names, SelectNodes(flags, cluster, &unreliable));
  for (const std::string& name : names) unreliable.erase(name);
  std::vector<std::string> query;
  for (const Json& node : cluster["nodes"]) {
    const std::string name = node["name"];
    if (names.contains(name)) query.push_back("stop=" + node["store_id"].dump());
    if (IsInDoubt(unreliable, name)) query.push_back("doubt=" + node["store_id"].dump());
  }
  RUTILE_RETURN_IF_ERROR(SelectUpgradedNode(session));
  Result<Json> outage =
      CallPdHttp(session, "GET", fmt::format("stores/outage?{}", fmt::join(query, "&")));
  if (outage.ok()) outage.value().update({{"nodes", names}, {"unreliable_nodes", unreliable}});
  return outage;
}

void PrintOutage(const Json& outage) {
  const bool can_stop = outage["can_stop"];
  const auto names = outage["nodes"].get<std::vector<std::string>>();
  PrintLine(fmt::format("{}: losing {} {}", can_stop ? "yes" : "no", fmt::join(names, ", "),
                        outage.value("effect", "")));
  if (can_stop) return;
  for (const auto& [name, why] : outage["unreliable_nodes"].items()) {
    PrintLine(fmt::format("- node {} {}", name, why.get<std::string>()));
  }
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
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  const Instant started_at = session->Now();
  for (;; std::this_thread::sleep_for(kPollInterval)) {
    const Result<ClusterHealth> health = FetchHealth(*session, {.is_brief = true});
    if (!health.ok()) return FailWithoutVerdict(health.status());
    RUTILE_ASSIGN_OR_RETURN(const Json outage, FetchOutage(flags, *session, health.value()));
    const bool can_stop = outage["can_stop"];
    if (!can_stop && (session->Now() - started_at) / Seconds(1) < flags.wait_seconds.value_or(0))
      continue;
    WarnIfUnableToRestart(health.value().health, outage["nodes"].get<std::set<std::string>>());
    flags.as_json ? PrintLine(DumpJson(outage)) : PrintOutage(outage);
    return can_stop ? kExitOk : kExitUnhealthy;
  }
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
                          return SetState(session, given.node, SetNodeRequest::SERVING);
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
