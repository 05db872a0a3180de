// `rutile config`: docs/operations/configuration.md.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>

#include "base/json.h"
#include "base/printable.h"
#include "cmd/cluster/node_status.h"
#include "cmd/commands.h"
#include "cmd/serve/settings_parser.h"
#include "proto/rutile/operator.pb.h"
#include "server/settings/settings.h"

namespace rutile::cmd {
namespace {

struct ConfigFlags {
  ClientFlags client = {};
  std::string name = {};
  std::string value = {};
  bool as_json = false;
};

const char* HowItChanges(const std::string& name) {
  switch (server::ReachOf(name)) {
    case server::SettingReach::kLive: return "live";
    case server::SettingReach::kNextStart: return "next start";
    case server::SettingReach::kNode: return "per node";
  }
  RUTILE_UNREACHABLE();
}

Status Explain(const ConfigFlags& flags) {
  if (flags.name.empty()) {
    for (const server::Setting& one : AllSettings()) {
      std::printf("%-24s %-10s %s\n", one.name.c_str(), HowItChanges(one.name), one.value.c_str());
    }
    return {};
  }
  RUTILE_ASSIGN_OR_RETURN(const server::Setting one, FindSetting(flags.name));
  PrintLine(one.name + ": " + one.description);
  if (!one.value.empty()) PrintLine("default on this machine: " + one.value);
  const server::SettingReach reach = server::ReachOf(one.name);
  PrintLine("set it with --" + one.name + ", or in the node's file, and restart the node");
  if (reach == server::SettingReach::kNode) return {};
  PrintLine("or for all nodes with `rutile config set " + one.name +
            " VALUE`, which takes effect " +
            (reach == server::SettingReach::kLive ? "at once" : "at each node's next start"));
  return {};
}

// By the names of those that answer. Of the others it tells.
Result<std::map<std::string, GetSettingsResponse>> SettingsOfNodes(ClientSession& session,
                                                                   const ClientFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const std::vector<MemberAnswer> nodes,
                          CallMembers(session, flags, "/rutile.Operator/GetSettings", "",
                                      Milliseconds(flags.timeout_ms)));
  std::map<std::string, GetSettingsResponse> all;
  for (const MemberAnswer& node : nodes) {
    if (node.status.status().code() == Code::kFailedPrecondition) return node.status.status();
    std::string trouble(node.status.status().message());
    if (node.status.ok() && all[node.name].ParseFromString(node.status.value())) {
      trouble = all[node.name].error();
    }
    if (!trouble.empty())
      std::fprintf(stderr, "warning: node %s: %s\n", node.name.c_str(), trouble.c_str());
  }
  return all;
}

// One line for each setting where all nodes agree. `only`: of that one; empty: of all.
void PrintSettings(const std::map<std::string, GetSettingsResponse>& nodes,
                   const std::string& only) {
  std::map<std::string, std::map<std::string, std::string>> nodes_by_state;
  for (const auto& [node, response] : nodes) {
    for (const NodeSetting& one : response.settings()) {
      if (!only.empty() && one.name() != only) continue;
      std::string state = (one.value().empty() ? "-" : one.value()) + "  (" + one.origin();
      if (one.has_next_value()) state += "; " + one.next_value() + " from the next start on";
      nodes_by_state[one.name()][state + ")"] += " " + node;
    }
  }
  for (const auto& [name, states] : nodes_by_state) {
    for (const auto& [state, names] : states) {
      const std::string where = states.size() == 1 ? "" : "  on" + names;
      std::printf("%-24s %s%s\n", name.c_str(), state.c_str(), where.c_str());
    }
  }
}

Status ShowSettings(const ConfigFlags& flags) {
  server::Setting only;
  if (!flags.name.empty()) {
    RUTILE_ASSIGN_OR_RETURN(only, FindSetting(flags.name));
  }
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  RUTILE_ASSIGN_OR_RETURN(const auto nodes, SettingsOfNodes(*session, flags.client));
  if (!flags.as_json) {
    PrintSettings(nodes, only.name);
    return {};
  }
  nlohmann::json json = nlohmann::json::object();
  for (const auto& [node, response] : nodes) {
    for (const NodeSetting& one : response.settings()) {
      if (!only.name.empty() && one.name() != only.name) continue;
      json[node][one.name()] = {{"value", one.value()}, {"origin", one.origin()}};
      if (one.has_next_value()) json[node][one.name()]["next_value"] = one.next_value();
    }
  }
  PrintLine(DumpJson(json, 2));
  return {};
}

Status ChangeAndPrint(ClientSession& session, const ClientFlags& flags,
                      const SetSettingRequest& request) {
  RUTILE_RETURN_IF_ERROR(
      session.Ask<OperatorDone>("/rutile.Operator/SetSetting", request).status());
  RUTILE_ASSIGN_OR_RETURN(const auto nodes, SettingsOfNodes(session, flags));
  PrintSettings(nodes, request.name());
  return {};
}

// No node is asked for its consent: whatever is stored can be removed, even a setting that only
// another version knows.
Status UnsetForCluster(const ConfigFlags& flags) {
  RUTILE_RETURN_IF_ERROR(CheckPrintable("the setting", flags.name));
  const Result<server::Setting> known = FindSetting(flags.name);
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  SetSettingRequest request;
  request.set_name(known.ok() ? known.value().name : flags.name);
  const Status status = ChangeAndPrint(*session, flags.client, request);
  return !known.ok() && status.code() == Code::kInvalidArgument ? known.status() : status;
}

Status SetForCluster(const ConfigFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const server::Setting setting, FindSetting(flags.name));
  RUTILE_RETURN_IF_ERROR(server::CheckSettingText(setting.name, flags.value));
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  SetSettingRequest request;
  request.set_name(setting.name);
  request.set_value(flags.value);
  RUTILE_ASSIGN_OR_RETURN(
      const std::vector<MemberAnswer> checks,
      CallMembers(*session, flags.client, "/rutile.Operator/CheckSetting",
                  request.SerializeAsString(), Milliseconds(flags.client.timeout_ms)));
  // A node that is away learns it later. But it could not, without the secret.
  const bool needs_all = setting.name == "access-control" && flags.value == "on";
  for (const MemberAnswer& node : checks) {
    const Code code = node.status.status().code();
    const bool is_away = code == Code::kUnavailable || code == Code::kDeadlineExceeded;
    if (code == Code::kOk || (is_away && !needs_all)) continue;
    return node.status.status().WithContext("nothing has changed: node " + node.name);
  }
  return ChangeAndPrint(*session, flags.client, request);
}

}  // namespace

void AddConfig(CLI::App& app, int* exit_code) {
  CLI::App* config = app.add_subcommand("config", "The settings of nodes");
  config->require_subcommand(1);
  AddConfigCheck(*config, exit_code);
  const auto flags = std::make_shared<ConfigFlags>();
  const auto add = [&](const char* name, const char* what, Status (*action)(const ConfigFlags&)) {
    CLI::App* command = config->add_subcommand(name, what);
    command->add_option("SETTING", flags->name, "Its name, as in a file")
        ->required(action == SetForCluster || action == UnsetForCluster);
    if (action != Explain) flags->client.AddTo(*command);
    command->callback([flags, action, exit_code] {
      if (const Status status = action(*flags); !status.ok()) *exit_code = Fail(status);
    });
    return command;
  };
  add("explain", "What a setting means and how it changes; without one, lists all", Explain);
  add("show", "What the nodes run with, and where each value comes from", ShowSettings)
      ->add_flag("--json", flags->as_json, "As JSON, by node");
  add("set", "For all nodes, for good. A node's own flag or file wins", SetForCluster)
      ->add_option("VALUE", flags->value, "As in a file")
      ->required();
  add("unset", "Takes back what `set` has set", UnsetForCluster);
}

}  // namespace rutile::cmd
