#include "cmd/settings.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <optional>

#include "cmd/commands.h"
#include "cmd/serve_flags.h"

namespace rutile::cmd {
namespace {

// Server::Parts::Reconfigure() takes these over.
constexpr std::array<std::string_view, 13> kLiveSettings = {
    "access-control",  "allow-empty-values",  "block-cache-bytes", "gc-interval-ms",
    "gc-life-ms",      "log-level",           "max-key-bytes",     "max-scan-limit",
    "max-value-bytes", "merge-after-seconds", "region-bytes",      "replace-after-seconds",
    "slow-request-ms"};
// Without the election timeout: leases are not safe while nodes have different ones.
constexpr std::array<std::string_view, 7> kNextStartSettings = {
    "disk-reserve-bytes", "late-log-ms",     "lease-reads",       "log-compress-from-bytes",
    "log-memory-bytes",   "max-entry-bytes", "memory-locks-bytes"};

// The options of a node, without a command line.
struct BlankOptions {
  BlankOptions() {
    app.set_help_flag();
    AddSettings(&app, &flags);
  }

  ServeFlags flags;
  CLI::App app;
};

std::string NameOf(const CLI::Option& option) { return option.get_lnames().front(); }

Setting DefaultOf(const CLI::Option& option) {
  Setting setting{.name = NameOf(option),
                  .value = option.get_default_str(),
                  .origin = "default",
                  .description = option.get_description()};
  if (option.get_type_name().starts_with("BOOLEAN")) {
    setting.value = setting.value == "0" ? "false" : "true";
  }
  return setting;
}

void Choose(const GivenSettings& given, const placement::Settings& cluster, Setting* setting) {
  const auto take = [setting](const std::string& value, const char* origin) {
    setting->value = value;
    setting->origin = origin;
  };
  const std::string& name = setting->name;
  if (given.flags.contains(name)) return take(given.flags.at(name), "flag");
  if (given.file.contains(name)) return take(given.file.at(name), "file");
  const std::optional<std::string> set = cluster.Find(NameInCluster(name));
  if (set && ReachOf(name) != SettingReach::kNode) take(*set, "cluster");
}

}  // namespace

SettingReach ReachOf(std::string_view name) {
  if (std::ranges::count(kLiveSettings, name) > 0) return SettingReach::kLive;
  return std::ranges::count(kNextStartSettings, name) > 0 ? SettingReach::kNextStart
                                                          : SettingReach::kNode;
}

std::string NameInCluster(std::string_view name) { return "config/" + std::string(name); }

std::vector<Setting> AllSettings() {
  const BlankOptions blank;
  std::vector<Setting> all;
  for (const CLI::Option* option : blank.app.get_options()) {
    if (option->get_group() != kExperiments) all.push_back(DefaultOf(*option));
  }
  std::ranges::sort(all, {}, &Setting::name);
  return all;
}

Result<Setting> FindSetting(const std::string& name) {
  std::string word = name.substr(std::min(name.find_first_not_of('-'), name.size()));
  std::ranges::replace(word, '_', '-');
  std::string alike;
  for (Setting& setting : AllSettings()) {
    if (setting.name == word) return std::move(setting);
    if (setting.name.find(word.substr(0, word.find('-'))) == std::string::npos) continue;
    alike += (alike.empty() ? "; there are " : ", ") + setting.name;
  }
  return Status(Code::kInvalidArgument, "there is no setting '" + name + "'" + alike +
                                            "; `rutile config explain` lists all");
}

GivenSettings::Values SettingsGivenTo(const CLI::App& command) {
  const BlankOptions blank;
  GivenSettings::Values values;
  for (const CLI::Option* known : blank.app.get_options()) {
    const CLI::Option* option = command.get_option(known->get_name());
    if (option->count() > 0) values[NameOf(*option)] = option->results().back();
  }
  return values;
}

Result<ResolvedSettings> Resolve(const GivenSettings& given, const placement::Settings& cluster) {
  BlankOptions blank;
  ResolvedSettings resolved;
  std::string of_cluster;
  Status status;
  for (CLI::Option* option : blank.app.get_options()) {
    Setting setting = DefaultOf(*option);
    Choose(given, cluster, &setting);
    if (setting.origin == "cluster") of_cluster += " " + setting.name + "=" + setting.value;
    try {
      if (setting.origin != "default") option->add_result(setting.value)->run_callback();
    } catch (const CLI::Error& error) {
      status = Status(Code::kInvalidArgument, MessageOf(error));
    }
    if (option->get_group() != kExperiments) resolved.all.push_back(std::move(setting));
  }
  if (status.ok()) status = Complete(&blank.flags);
  if (!status.ok() && !of_cluster.empty()) {
    return Status(status.code(),
                  std::string(status.message()) + " (set for the cluster:" + of_cluster + ")");
  }
  RUTILE_RETURN_IF_ERROR(status);
  std::ranges::sort(resolved.all, {}, &Setting::name);
  resolved.server = blank.flags.server;
  return resolved;
}

}  // namespace rutile::cmd
