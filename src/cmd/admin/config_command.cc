// Implements `rutile config`, which shows and changes settings. See
// docs/operations/configuration.md.

#include <CLI/CLI.hpp>
#include <algorithm>
#include <cstdio>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>

#include "base/printable.h"
#include "cmd/cluster/node_settings.h"
#include "cmd/cluster/node_status.h"
#include "cmd/commands.h"
#include "cmd/json_output.h"
#include "cmd/serve/settings_parser.h"
#include "proto/rutile/operator.pb.h"
#include "server/settings/settings.h"

namespace rutile::cmd {
namespace {

using OrderedJson = nlohmann::ordered_json;

struct ConfigFlags {
  ClientFlags client = {};
  std::string name = {};
  std::string value = {};
  bool as_json = false;
};

const char* DescribeScope(const std::string& name) {
  switch (server::ScopeOf(name)) {
    case server::SettingScope::kLive: return "live";
    case server::SettingScope::kNextStart: return "next start";
    case server::SettingScope::kNode: return "per node";
  }
  RUTILE_UNREACHABLE();
}

OrderedJson SettingJson(const server::Setting& setting) {
  return {{"name", setting.name},
          {"scope", DescribeScope(setting.name)},
          {"default", setting.value},
          {"description", setting.description}};
}

Status Explain(const ConfigFlags& flags) {
  if (flags.name.empty() && flags.as_json) {
    OrderedJson all = OrderedJson::array();
    for (const server::Setting& one : AllSettings()) all.push_back(SettingJson(one));
    PrintJson(OrderedJson{{"settings", std::move(all)}});
    return {};
  }
  if (flags.name.empty()) {
    for (const server::Setting& one : AllSettings()) {
      std::printf("%-24s %-10s %s\n", one.name.c_str(), DescribeScope(one.name), one.value.c_str());
    }
    return {};
  }
  RUTILE_ASSIGN_OR_RETURN(const server::Setting one, FindSetting(flags.name));
  if (flags.as_json) {
    PrintJson(SettingJson(one));
    return {};
  }
  PrintLine(one.name + ": " + one.description);
  if (!one.value.empty()) PrintLine("default on this machine: " + one.value);
  const server::SettingScope scope = server::ScopeOf(one.name);
  PrintLine("set it with --" + one.name +
            " or in the node's configuration file, and restart the node");
  if (scope == server::SettingScope::kNode) return {};
  PrintLine("or for all nodes with `rutile config set " + one.name +
            " VALUE`, which takes effect " +
            (scope == server::SettingScope::kLive ? "at once" : "at each node's next start"));
  return {};
}

// Prints one line per setting if all nodes agree, and otherwise one line per distinct value. If
// `only` is not empty, prints only that setting.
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

void PrintSettingsJson(const std::map<std::string, GetSettingsResponse>& nodes,
                       const std::string& only) {
  nlohmann::json json = nlohmann::json::object();
  for (const auto& [node, response] : nodes) {
    for (const NodeSetting& one : response.settings()) {
      if (!only.empty() && one.name() != only) continue;
      json[node][one.name()] = {{"value", one.value()}, {"origin", one.origin()}};
      if (one.has_next_value()) json[node][one.name()]["next_value"] = one.next_value();
    }
  }
  PrintJson(json);
}

void WarnOfOverrides(const std::map<std::string, GetSettingsResponse>& nodes,
                     const std::string& name) {
  for (const auto& [node, response] : nodes) {
    for (const NodeSetting& one : response.settings()) {
      if (one.name() != name || (one.origin() != "flag" && one.origin() != "file")) continue;
      std::fprintf(stderr, "warning: node %s keeps the value of its own %s; remove %s there\n",
                   node.c_str(), one.origin().c_str(), name.c_str());
    }
  }
}

Status ShowSettings(const ConfigFlags& flags) {
  server::Setting only;
  if (!flags.name.empty()) {
    RUTILE_ASSIGN_OR_RETURN(only, FindSetting(flags.name));
  }
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  RUTILE_ASSIGN_OR_RETURN(const auto nodes, FetchNodeSettings(*session, flags.client));
  (flags.as_json ? PrintSettingsJson : PrintSettings)(nodes, only.name);
  return {};
}

Status ChangeAndPrint(ClientSession& session, const ConfigFlags& flags,
                      const SetSettingRequest& request) {
  RUTILE_RETURN_IF_ERROR(
      session.CallPlacement<OperatorDone>("/rutile.Operator/SetSetting", request).status());
  RUTILE_ASSIGN_OR_RETURN(const auto nodes, FetchNodeSettings(session, flags.client));
  (flags.as_json ? PrintSettingsJson : PrintSettings)(nodes, request.name());
  if (request.has_value()) WarnOfOverrides(nodes, request.name());
  return {};
}

// Unlike SetForCluster(), this does not validate the change on the nodes. Any stored setting can be
// removed, even one that only another version knows.
Status UnsetForCluster(const ConfigFlags& flags) {
  RUTILE_RETURN_IF_ERROR(CheckPrintable("the setting", flags.name));
  const Result<server::Setting> known = FindSetting(flags.name);
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  SetSettingRequest request;
  request.set_name(known.ok() ? known.value().name : flags.name);
  const Status status = ChangeAndPrint(*session, flags, request);
  return !known.ok() && status.code() == Code::kInvalidArgument ? known.status() : status;
}

Status SetForCluster(const ConfigFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const server::Setting setting, FindSetting(flags.name));
  RUTILE_RETURN_IF_ERROR(server::CheckSettingText(setting.name, flags.value));
  RUTILE_ASSIGN_OR_RETURN(const std::string value, ToStoredValue(setting, flags.name, flags.value));
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  SetSettingRequest request;
  request.set_name(setting.name);
  request.set_value(value);
  RUTILE_ASSIGN_OR_RETURN(
      const std::vector<MemberResponse> checks,
      CallMembers(*session, flags.client, "/rutile.Operator/CheckSetting",
                  request.SerializeAsString(), Milliseconds(flags.client.timeout_ms)));
  // An unreachable node picks up the setting later. Enabling access control needs all nodes,
  // because one that lacks the cluster secret would be locked out.
  const bool needs_all = setting.name == "access-control" && flags.value == "on";
  for (const MemberResponse& node : checks) {
    const Code code = node.status.status().code();
    const bool is_unreachable = code == Code::kUnavailable || code == Code::kDeadlineExceeded;
    if (code == Code::kOk || (is_unreachable && !needs_all)) continue;
    return node.status.status().WithContext("nothing has changed: node " + node.name);
  }
  return ChangeAndPrint(*session, flags, request);
}

}  // namespace

void AddConfig(CLI::App& app, int* exit_code) {
  CLI::App* config = app.add_subcommand("config", "Inspect and change settings");
  config->require_subcommand(1);
  AddConfigCheck(*config, exit_code);
  const auto flags = std::make_shared<ConfigFlags>();
  const auto add = [&](const char* name, const char* what, Status (*action)(const ConfigFlags&)) {
    CLI::App* command = config->add_subcommand(name, what);
    command->add_option("SETTING", flags->name, "Name of the setting, as in the configuration file")
        ->required(action == SetForCluster || action == UnsetForCluster);
    if (action != Explain) flags->client.AddTo(*command);
    command->add_flag("--json", flags->as_json, "Print JSON");
    command->callback([flags, action, exit_code] {
      if (const Status status = action(*flags); !status.ok()) *exit_code = Fail(status);
    });
    return command;
  };
  add("explain", "Describe a setting and how to change it, or list all settings", Explain);
  add("show", "Show the nodes' effective settings and the source of each value", ShowSettings);
  add("set", "Store a cluster-wide setting; a node's own flag or file overrides it", SetForCluster)
      ->add_option("VALUE", flags->value, "New value, such as 256MiB, 3h or true")
      ->required();
  add("unset", "Remove a cluster-wide setting", UnsetForCluster);
}

}  // namespace rutile::cmd
