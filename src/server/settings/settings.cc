#include "server/settings/settings.h"

#include <CLI/CLI.hpp>
#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "base/printable.h"
#include "cmd/commands.h"
#include "cmd/serve/serve_flags.h"
#include "server/settings/setting_range.h"
#include "env/posix/memory_limit.h"

namespace rutile::cmd {
namespace {

constexpr std::string_view kClusterSettingPrefix = "config/";

// Server::Parts::Reconfigure() takes these over.
constexpr std::array<std::string_view, 13> kLiveSettings = {
    "access-control",  "allow-empty-values",  "block-cache-bytes", "gc-interval-ms",
    "gc-life-ms",      "log-level",           "max-key-bytes",     "max-scan-limit",
    "max-value-bytes", "merge-after-seconds", "region-bytes",      "replace-after-seconds",
    "slow-request-ms"};
// The election timeout is not among them: nodes with different ones serve no reads from leases.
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

bool IsGiven(const GivenSettings& given, const std::string& name) {
  return given.flags.contains(name) || given.file.contains(name);
}

void Choose(const GivenSettings& given, const GivenSettings::Values& stored, Setting* setting) {
  const auto take = [setting](const std::string& value, const char* origin) {
    setting->value = value;
    setting->origin = origin;
  };
  const std::string& name = setting->name;
  if (given.flags.contains(name)) return take(given.flags.at(name), "flag");
  if (given.file.contains(name)) return take(given.file.at(name), "file");
  if (stored.contains(name)) take(stored.at(name), "cluster");
}

// Fits `setting` to its range and passes it to `option`.
Status ApplySetting(Setting* setting, CLI::Option* option, std::vector<std::string>* warnings) {
  if (const auto range = FindSettingRange(setting->name, posix::MemoryLimit())) {
    RUTILE_ASSIGN_OR_RETURN(const SettingRange::Fitted fitted, range->Fit(setting->value));
    setting->value = fitted.value;
    if (!fitted.warning.empty()) {
      warnings->push_back(fitted.warning + " (" + setting->origin + " setting)");
    }
  }
  try {
    option->add_result(setting->value)->run_callback();
  } catch (const CLI::Error& error) {
    return Status(Code::kInvalidArgument, MessageOf(error));
  }
  return {};
}

// A node's own log-memory-bytes may rely on a small max-entry-bytes that was set for the cluster.
// When that is unset or ignored, the default shrinks to fit, so that the node still starts.
void FitDefaultEntryLimit(store::ReplicaOptions* replica, ResolvedSettings* resolved) {
  Setting& entry = *std::ranges::find(resolved->all, "max-entry-bytes", &Setting::name);
  const std::size_t fitting = replica->log_memory_bytes / 4;
  if (entry.origin != "default" || fitting >= replica->max_entry_bytes) return;
  replica->max_entry_bytes = fitting;
  entry.value = std::to_string(fitting);
  resolved->warnings.push_back("max-entry-bytes is lowered to " + entry.value +
                               ", a quarter of this node's log-memory-bytes; raise that");
}

// Resolves with all of `stored`, or fails. `has_history` says that the cluster has had settings.
Result<ResolvedSettings> ResolveExactly(const GivenSettings& given,
                                        const GivenSettings::Values& stored, bool has_history) {
  BlankOptions blank;
  ResolvedSettings resolved;
  for (CLI::Option* option : blank.app.get_options()) {
    Setting setting = DefaultOf(*option);
    Choose(given, stored, &setting);
    if (setting.origin != "default") {
      RUTILE_RETURN_IF_ERROR(ApplySetting(&setting, option, &resolved.warnings));
    }
    if (option->get_group() != kExperiments) resolved.all.push_back(std::move(setting));
  }
  if (has_history && IsGiven(given, "log-memory-bytes")) {
    FitDefaultEntryLimit(&blank.flags.server.replica, &resolved);
  }
  RUTILE_RETURN_IF_ERROR(Complete(&blank.flags));
  std::ranges::sort(resolved.all, {}, &Setting::name);
  resolved.server = blank.flags.server;
  return resolved;
}

// Moves the settings that a node cannot run with from `stored` to `ignored`. It goes backwards by
// name, so that max-entry-bytes is in place before log-memory-bytes, which depends on it.
void IgnoreUnusable(const GivenSettings& given, GivenSettings::Values* stored,
                    std::map<std::string, std::string>* ignored) {
  GivenSettings::Values usable;
  for (auto it = stored->rbegin(); it != stored->rend(); ++it) {
    usable.insert(*it);
    const Result<ResolvedSettings> trial = ResolveExactly(given, usable, /*has_history=*/true);
    if (trial.ok()) continue;
    usable.erase(it->first);
    (*ignored)[it->first] = Printable(trial.status().message());
  }
  *stored = std::move(usable);
}

Status NotAClusterSetting(const std::string& name) {
  return Status(
      Code::kInvalidArgument,
      Printable(name) + " is set for each node, by a flag or in its file, and not for the cluster");
}

// The block cache and the log must fit into memory together.
Status CheckMemoryTotal(const ServerOptions& server) {
  const std::uint64_t memory = posix::MemoryLimit();
  const std::uint64_t log = server.replica.log_memory_bytes;
  if (log <= memory && server.block_cache_bytes <= memory - log) return {};
  return Status(
      Code::kInvalidArgument,
      "block-cache-bytes and log-memory-bytes together would exceed the node's memory of " +
          std::to_string(memory) + " bytes; lower the other one first");
}

}  // namespace

SettingReach ReachOf(std::string_view name) {
  if (std::ranges::count(kLiveSettings, name) > 0) return SettingReach::kLive;
  return std::ranges::count(kNextStartSettings, name) > 0 ? SettingReach::kNextStart
                                                          : SettingReach::kNode;
}

std::string NameInCluster(std::string_view name) {
  return std::string(kClusterSettingPrefix).append(name);
}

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

bool LacksSecretForStoredAccessControl(const GivenSettings& given,
                                       const placement::Settings& cluster) {
  return cluster.Find(NameInCluster("access-control")) == "on" &&
         !IsGiven(given, "access-control") && !IsGiven(given, "secret-file");
}

Result<ResolvedSettings> Resolve(const GivenSettings& given, const placement::Settings& cluster) {
  if (LacksSecretForStoredAccessControl(given, cluster) && !given.is_stored_access_control_stale) {
    return Status(Code::kInvalidArgument,
                  "access-control is on for the cluster, as far as this node knows, and nodes know "
                  "each other by a secret; give each the same --secret-file, or start this node "
                  "with --access-control off");
  }
  GivenSettings::Values stored;
  std::map<std::string, std::string> ignored;
  for (const auto& [key, value] : cluster.values) {
    if (!key.starts_with(kClusterSettingPrefix)) continue;
    const std::string name = key.substr(kClusterSettingPrefix.size());
    if (ReachOf(name) == SettingReach::kNode) {
      ignored[name] = "this version has no such setting for the cluster";
    } else if (!IsGiven(given, name)) {
      stored[name] = value;
    }
  }
  const bool has_history = cluster.revision > 0;
  Result<ResolvedSettings> result = ResolveExactly(given, stored, has_history);
  if (!result.ok() && !stored.empty()) {
    IgnoreUnusable(given, &stored, &ignored);
    result = ResolveExactly(given, stored, has_history);
  }
  RUTILE_ASSIGN_OR_RETURN(ResolvedSettings resolved, std::move(result));
  for (const auto& [name, why] : ignored) {
    resolved.warnings.push_back("a setting of the cluster is ignored (" + why +
                                "); remove it with `rutile config unset " + Printable(name) + "`");
  }
  resolved.ignored = std::move(ignored);
  return resolved;
}

Status CheckSettingText(const std::string& name, const std::string& value) {
  constexpr std::size_t kMaxValueBytes = 64;
  return CheckPrintable(name + ": the value", value, kMaxValueBytes);
}

Status CheckSet(GivenSettings given, placement::Settings cluster, const std::string& name,
                const std::string& value) {
  if (ReachOf(name) == SettingReach::kNode) return NotAClusterSetting(name);
  RUTILE_RETURN_IF_ERROR(CheckSettingText(name, value));
  if (const auto range = FindSettingRange(name, posix::MemoryLimit())) {
    RUTILE_RETURN_IF_ERROR(range->Check(value));
  }
  // The value must also work once the node's own flag no longer hides it.
  given.flags.erase(name);
  given.file.erase(name);
  given.is_stored_access_control_stale = false;
  cluster.values.erase(NameInCluster(name));
  // Whatever is ignored without this setting is not its fault.
  const Result<ResolvedSettings> before = Resolve(given, cluster);
  cluster.values[NameInCluster(name)] = value;
  RUTILE_ASSIGN_OR_RETURN(const ResolvedSettings after, Resolve(given, cluster));
  for (const auto& [other, why] : after.ignored) {
    if (before.ok() && before.value().ignored.contains(other)) continue;
    return Status(Code::kInvalidArgument, why);
  }
  const bool is_memory = name == "block-cache-bytes" || name == "log-memory-bytes";
  return is_memory ? CheckMemoryTotal(after.server) : Status();
}

Status CheckUnset(const placement::Settings& cluster, const std::string& name) {
  const bool is_known = ReachOf(name) != SettingReach::kNode || cluster.Find(NameInCluster(name));
  return is_known ? Status() : NotAClusterSetting(name);
}

}  // namespace rutile::cmd
