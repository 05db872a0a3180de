// Implements `rutile config`, which shows and changes settings. See
// docs/operate/configuration.md.

#include <fmt/ranges.h>

#include <CLI/CLI.hpp>
#include <algorithm>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>

#include "base/printable.h"
#include "cmd/admin/config_import.h"
#include "cmd/admin/node_settings.h"
#include "cmd/commands.h"
#include "cmd/flag_units.h"
#include "cmd/json_output.h"
#include "cmd/serve/serve_flags.h"
#include "config/tikv/equivalents.h"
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
  bool is_dry_run = false;
  bool is_from_tikv = false;
};

// Accepts a setting's name with leading dashes, or with underscores as in SQL.
std::string ToFlagName(const std::string& name) {
  std::string word = name.substr(std::min(name.find_first_not_of('-'), name.size()));
  std::ranges::replace(word, '_', '-');
  return word;
}

// Returns the settings that this command knows, sorted by name.
std::vector<config::Setting> ListSettings() {
  static const config::Registry kRegistry;
  std::vector<config::Setting> all = kRegistry.settings();
  std::erase_if(all, [](const auto& one) { return one.section == config::kExperimentalSection; });
  std::ranges::sort(all, {}, &config::Setting::name);
  return all;
}

// Returns the setting whose flag is called `name`, or kInvalidArgument with similar names.
Result<config::Setting> FindSetting(const std::string& name) {
  const std::string word = ToFlagName(name);
  std::string similar;
  for (const config::Setting& setting : ListSettings()) {
    if (HasFlagName(setting, word)) return setting;
    if (setting.name.find(word.substr(0, word.find('-'))) == std::string::npos) continue;
    similar.append(similar.empty() ? "; did you mean " : ", ").append(setting.name);
  }
  // An exact equivalent is a better guess than a similar name.
  const std::vector<const config::Equivalent*> rows = config::SearchEquivalents(name);
  if (rows.size() == 1 && !rows.front()->setting.empty()) similar.clear();
  if (!rows.empty()) similar += "; " + config::AdviceFor(name);
  return Status(Code::kInvalidArgument, "there is no setting '" + name + "'" + similar +
                                            "; `rutile config explain` lists all");
}

// Converts a number, size or duration to plain decimal digits, which nodes of every version read
// alike. Other values are returned unchanged.
Result<std::string> ToStoredValue(const config::Setting& setting, const ConfigFlags& flags) {
  RUTILE_RETURN_IF_ERROR(CheckUnitIsKnown(setting.name, ToFlagName(flags.name), flags.value));
  const std::optional<FlagUnit> unit = UnitOfFlag(setting.name);
  const Result<std::string> text = unit ? ToFlagNumber(*unit, flags.value) : flags.value;
  if (!text.ok()) return text.status().WithContext(setting.name);
  const std::optional<std::uint64_t> number = config::ParseNumber(text.value());
  return setting.range && number ? std::to_string(*number) : text.value();
}

const char* DescribeScope(config::Scope scope) {
  switch (scope) {
    case config::Scope::kLive: return "live";
    case config::Scope::kNextStart: return "next start";
    case config::Scope::kNode: return "per node";
  }
  RUTILE_UNREACHABLE();
}

OrderedJson SettingJson(const config::Setting& setting) {
  OrderedJson json = {{"name", setting.name},
                      {"scope", DescribeScope(setting.scope)},
                      {"default", setting.Get()},
                      {"description", setting.Describe()}};
  if (!setting.tikv_name.empty()) json["tikv_name"] = setting.tikv_name;
  if (!setting.pd_name.empty()) json["pd_name"] = setting.pd_name;
  return json;
}

// Prints what becomes of the settings of TiKV and PD in `rows`.
void ExplainEquivalents(const std::vector<const config::Equivalent*>& rows, bool as_json) {
  OrderedJson all = OrderedJson::array();
  for (const config::Equivalent* row : rows) {
    all.push_back({{"program", ToString(row->program)},
                   {"names", row->names},
                   {"outcome", ToString(row->treatment)},
                   {"setting", row->setting},
                   {"note", row->note},
                   {"critical", row->is_critical}});
    if (as_json) continue;
    PrintLine(fmt::format("In {}: {}\n    {}", ToString(row->program), fmt::join(row->names, ", "),
                          row->Advice()));
  }
  if (as_json) PrintJson(OrderedJson{{"equivalents", std::move(all)}});
}

Status ExplainOwn(const ConfigFlags& flags) {
  if (flags.name.empty()) {
    OrderedJson all = OrderedJson::array();
    for (const config::Setting& one : ListSettings()) {
      all.push_back(SettingJson(one));
      if (flags.as_json) continue;
      PrintLine(fmt::format("{:24} {:10} {}", one.name, DescribeScope(one.scope), one.Get()));
    }
    if (flags.as_json) PrintJson(OrderedJson{{"settings", std::move(all)}});
    return {};
  }
  RUTILE_ASSIGN_OR_RETURN(const config::Setting one, FindSetting(flags.name));
  if (flags.as_json) {
    PrintJson(SettingJson(one));
    return {};
  }
  const std::string name(one.name);
  PrintLine(name + ": " + one.Describe());
  if (!one.Get().empty()) PrintLine("default on this machine: " + one.Get());
  PrintLine("set it with --" + name + " or in the node's configuration file, and restart the node");
  if (one.scope == config::Scope::kNode) return {};
  PrintLine("or for all nodes with `rutile config set " + name + " VALUE`, which takes effect " +
            (one.scope == config::Scope::kLive ? "at once" : "at each node's next start"));
  return {};
}

// A name that is not one of Rutile's is looked up among those of TiKV and PD.
Status Explain(const ConfigFlags& flags) {
  if (!flags.is_from_tikv && (flags.name.empty() || FindSetting(flags.name).ok())) {
    return ExplainOwn(flags);
  }
  std::vector<const config::Equivalent*> rows;
  if (flags.name.empty()) {
    for (const config::Equivalent& row : config::Equivalents()) rows.push_back(&row);
  } else {
    rows = config::SearchEquivalents(flags.name);
  }
  // A word such as "gc" is more likely the start of a setting's name than a section of TiKV.
  const bool is_start = std::ranges::any_of(ListSettings(), [&flags](const config::Setting& one) {
    return one.name.starts_with(flags.name + "-");
  });
  if (!flags.is_from_tikv && (rows.empty() || is_start)) return FindSetting(flags.name).status();
  if (rows.empty()) {
    return Status(Code::kInvalidArgument, "TiKV and PD have no setting '" + Printable(flags.name) +
                                              "'; `rutile config explain --from-tikv` lists all");
  }
  ExplainEquivalents(rows, flags.as_json);
  const std::string own(rows.front()->setting);
  if (flags.as_json || rows.size() > 1 || !FindSetting(own).ok()) return {};
  return ExplainOwn({.name = own});
}

// Prints one line per setting if all nodes agree, and otherwise one line per distinct value. If
// `only` is not empty, prints only that setting. `is_set` means that the cluster has just stored
// it.
Status PrintSettings(ClientSession& session, bool as_json, std::string_view only, bool is_set) {
  RUTILE_ASSIGN_OR_RETURN(const auto nodes, FetchNodeSettings(session));
  nlohmann::json json = nlohmann::json::object();
  std::map<std::string, std::map<std::string, std::string>> nodes_by_state;
  for (const auto& [node, response] : nodes) {
    for (const NodeSetting& one : response.settings()) {
      if (!only.empty() && one.name() != only) continue;
      json[node][one.name()] = {{"value", one.value()}, {"origin", one.origin()}};
      std::string state = (one.value().empty() ? "-" : one.value()) + "  (" + one.origin();
      if (one.has_next_value()) {
        json[node][one.name()]["next_value"] = one.next_value();
        state += "; " + one.next_value() + " from the next start on";
      }
      if (!as_json) nodes_by_state[one.name()][state + ")"] += " " + node;
      if (is_set && (one.origin() == "flag" || one.origin() == "file")) {
        PrintWarning(fmt::format("node {} keeps the value of its own {}; remove {} there", node,
                                 one.origin(), only));
      }
    }
  }
  if (as_json) PrintJson(json);
  for (const auto& [name, states] : nodes_by_state) {
    for (const auto& [state, names] : states) {
      PrintLine(fmt::format("{:24} {}{}", name, state, states.size() == 1 ? "" : "  on" + names));
    }
  }
  return {};
}

Status ShowSettings(const ConfigFlags& flags) {
  config::Setting only;
  if (!flags.name.empty()) {
    RUTILE_ASSIGN_OR_RETURN(only, FindSetting(flags.name));
  }
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  return PrintSettings(*session, flags.as_json, only.name, /*is_set=*/false);
}

Status ChangeAndPrint(ClientSession& session, const ConfigFlags& flags,
                      const SetSettingRequest& request) {
  if (flags.is_dry_run) {
    const std::string value = request.has_value() ? request.value() : "its default";
    return PrintDryRun("set the cluster's " + request.name() + " to " + value, flags.as_json);
  }
  RUTILE_RETURN_IF_ERROR(
      session.CallPlacement<OperatorDone>("/rutile.Operator/SetSetting", request).status());
  return PrintSettings(session, flags.as_json, request.name(), request.has_value());
}

// Unlike SetForCluster(), this does not validate the change on the nodes. Any stored setting can be
// removed, even one that only another version knows.
Status UnsetForCluster(const ConfigFlags& flags) {
  RUTILE_RETURN_IF_ERROR(CheckPrintable("the setting", flags.name));
  const Result<config::Setting> known = FindSetting(flags.name);
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  SetSettingRequest request;
  request.set_name(known.ok() ? std::string(known.value().name) : flags.name);
  const Status status = ChangeAndPrint(*session, flags, request);
  return !known.ok() && status.code() == Code::kInvalidArgument ? known.status() : status;
}

Status SetForCluster(const ConfigFlags& flags) {
  RUTILE_ASSIGN_OR_RETURN(const config::Setting setting, FindSetting(flags.name));
  RUTILE_RETURN_IF_ERROR(server::CheckSettingText(std::string(setting.name), flags.value));
  RUTILE_ASSIGN_OR_RETURN(const std::string value, ToStoredValue(setting, flags));
  RUTILE_ASSIGN_OR_RETURN(const auto session, ClientSession::Open(flags.client));
  SetSettingRequest request;
  request.set_name(std::string(setting.name));
  request.set_value(value);
  RUTILE_ASSIGN_OR_RETURN(
      const std::vector<admin::MemberResponse> checks,
      session->members().CallAll("/rutile.Operator/CheckSetting", request.SerializeAsString(),
                                 Milliseconds(flags.client.timeout_ms)));
  // An unreachable node picks up the setting later. Enabling access control needs all nodes,
  // because one that lacks the cluster secret would be locked out.
  const bool needs_all = setting.name == "access-control" && flags.value == "on";
  for (const admin::MemberResponse& node : checks) {
    const Code code = node.bytes.status().code();
    const bool is_unreachable = code == Code::kUnavailable || code == Code::kDeadlineExceeded;
    if (code == Code::kOk || (is_unreachable && !needs_all)) continue;
    return node.bytes.status().WithContext("nothing has changed: node " + node.name);
  }
  return ChangeAndPrint(*session, flags, request);
}

}  // namespace

void AddConfig(CLI::App& app, int* exit_code) {
  CLI::App* config = app.add_subcommand("config", "Inspect and change settings");
  AddConfigCheck(*config, exit_code);
  AddConfigImport(*config, exit_code);
  const auto flags = std::make_shared<ConfigFlags>();
  const auto add = [&](const char* name, const char* what, Status (*action)(const ConfigFlags&)) {
    CLI::App* command = config->add_subcommand(name, what);
    command->add_option("SETTING", flags->name, "Name of the setting, as in the configuration file")
        ->required(action == SetForCluster || action == UnsetForCluster);
    if (action != Explain) flags->client.AddTo(*command);
    command->add_flag("--json", flags->as_json, "Print JSON");
    if (action == SetForCluster || action == UnsetForCluster)
      AddDryRun(*command, &flags->is_dry_run);
    OnRun(*command, exit_code, [flags, action] { return action(*flags); });
    return command;
  };
  add("explain", "Describe a setting and how to change it, or list all settings", Explain)
      ->add_flag("--from-tikv", flags->is_from_tikv,
                 "Look only among the settings of TiKV and PD, or list those");
  add("show", "Show the nodes' effective settings and the source of each value", ShowSettings);
  add("set", "Store a cluster-wide setting; a node's own flag or file overrides it", SetForCluster)
      ->add_option("VALUE", flags->value, "New value, such as 256MiB, 3h or true")
      ->required();
  add("unset", "Remove a cluster-wide setting", UnsetForCluster);
}

}  // namespace rutile::cmd
