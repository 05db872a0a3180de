#include "server/settings/settings.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "base/entry_limits.h"
#include "base/printable.h"
#include "codec/cluster_settings.h"
#include "env/posix/memory_limit.h"
#include "server/settings/validation.h"

namespace rutile::server {
namespace {

constexpr char kAccessControl[] = "access-control";

Setting DefaultOf(const config::Setting& declared) {
  return {.name = std::string(declared.name),
          .value = declared.Get(),
          .origin = "default",
          .description = declared.Describe(),
          .scope = declared.scope,
          .visibility = declared.visibility};
}

bool IsClusterSetting(const std::string& name) {
  const config::Registry registry;
  const config::Setting* declared = registry.Find(name);
  return declared != nullptr && declared->scope != config::Scope::kNode;
}

// Sets the value and origin of `setting`. A flag overrides the file, which overrides the value
// stored for the cluster.
void ChooseValue(const GivenSettings& given, const GivenSettings::Values& stored,
                 Setting* setting) {
  const auto assign = [setting](const std::string& value, const char* origin) {
    setting->value = value;
    setting->origin = origin;
  };
  const std::string& name = setting->name;
  if (given.flags.contains(name)) return assign(given.flags.at(name), "flag");
  if (given.file.contains(name)) return assign(given.file.at(name), "file");
  if (stored.contains(name)) assign(stored.at(name), "cluster");
}

// A node's own log-memory-bytes may rely on a small max-entry-bytes that was set for the cluster.
// If that setting is later unset or ignored, this lowers the default of max-entry-bytes to fit, so
// that the node still starts. It also lowers a limit that admits large entries, with which earlier
// releases started because they lowered it to kLargeEntryBytes.
void FitEntryLimit(bool may_lower_default, store::ReplicaOptions* replica,
                   ResolvedSettings* resolved) {
  Setting& entry = *std::ranges::find(resolved->all, "max-entry-bytes", &Setting::name);
  const std::size_t fitting = replica->log_memory_bytes / 4;
  const bool may_lower =
      (may_lower_default && entry.origin == "default") || fitting >= kLargeEntryBytes;
  if (!may_lower || fitting >= replica->max_entry_bytes) return;
  replica->max_entry_bytes = fitting;
  entry.value = std::to_string(fitting);
  resolved->warnings.push_back("max-entry-bytes is lowered to " + entry.value +
                               ", a quarter of this node's log-memory-bytes; raise that");
}

// Warns about the settings that do nothing without another.
void WarnAboutIneffective(ResolvedSettings* resolved) {
  const ServerOptions& server = resolved->server;
  if (!server.audit_log.empty() && server.access_control == rpc::AccessControl::kOff) {
    resolved->warnings.emplace_back(
        "audit-log stays empty, because access-control is off; set that to audit or on");
  }
  if (!server.external_storage_role.empty() && server.external_storage.empty()) {
    resolved->warnings.emplace_back(
        "external-storage-role is ignored, because external-storage allows no location");
  }
}

// Turns settings into options, and fails if any chosen value is unusable. `ever_had_settings` says
// whether the cluster has ever had stored settings.
Result<ResolvedSettings> ParseSettings(const GivenSettings& given,
                                       const GivenSettings::Values& stored,
                                       bool ever_had_settings) {
  config::Registry registry;
  ResolvedSettings resolved;
  std::set<std::string> chosen;
  for (const config::Setting& declared : registry.settings()) {
    Setting setting = DefaultOf(declared);
    ChooseValue(given, stored, &setting);
    if (setting.origin != "default") {
      chosen.insert(setting.name);
      RUTILE_RETURN_IF_ERROR(declared.Set(setting.value));
      if (const Status range = declared.CheckRange(setting.value); !range.ok()) {
        resolved.warnings.push_back(fmt::format("{}; the node runs with {} ({} setting)",
                                                range.message(), declared.Get(), setting.origin));
      }
      if (declared.range) setting.value = declared.Get();
    }
    if (declared.section != config::kExperimentalSection)
      resolved.all.push_back(std::move(setting));
  }
  resolved.server = registry.options();
  if (chosen.contains("log-memory-bytes")) {
    FitEntryLimit(ever_had_settings && given.Contains("log-memory-bytes"), &resolved.server.replica,
                  &resolved);
  }
  RUTILE_RETURN_IF_ERROR(CompleteServerOptions(chosen, resolved.server));
  WarnAboutIneffective(&resolved);
  std::ranges::sort(resolved.all, {}, &Setting::name);
  return resolved;
}

// Moves the settings that a node cannot run with from `stored` to `ignored`. It goes backwards by
// name, so that max-entry-bytes is in place before log-memory-bytes, which depends on it.
void IgnoreUnusable(const GivenSettings& given, GivenSettings::Values* stored,
                    std::map<std::string, std::string>* ignored) {
  GivenSettings::Values usable;
  for (auto it = stored->rbegin(); it != stored->rend(); ++it) {
    usable.insert(*it);
    const Result<ResolvedSettings> trial = ParseSettings(given, usable, /*ever_had_settings=*/true);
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

// A node without the secret cannot follow the cluster's mode, and its peers do not talk to it.
bool HasWeakerAccessControl(const GivenSettings& given, const placement::Settings& cluster) {
  const std::string own = given.Get(kAccessControl);
  const std::string stored = cluster.Find(NameInCluster(kAccessControl)).value_or("");
  return given.Contains("secret-file") && own != stored &&
         ((own == "off" && stored == "audit") || (!own.empty() && stored == "on"));
}

// The block cache and the log must fit into memory together.
Status CheckMemoryTotal(const ServerOptions& server) {
  const std::uint64_t memory = posix::MemoryLimit();
  const std::uint64_t log = server.replica.log_memory_bytes;
  if (log <= memory && server.block_cache_bytes <= memory - log) return {};
  return Status(Code::kInvalidArgument,
                fmt::format("block-cache-bytes and log-memory-bytes together would exceed the "
                            "node's memory of {} bytes; lower the other one first",
                            memory));
}

}  // namespace

std::string NameInCluster(std::string_view name) {
  return std::string(codec::kNodeSettingPrefix).append(name);
}

bool LacksSecretForStoredAccessControl(const GivenSettings& given,
                                       const placement::Settings& cluster) {
  return cluster.Find(NameInCluster("access-control")) == "on" &&
         !given.Contains("access-control") && !given.Contains("secret-file");
}

Result<ResolvedSettings> Resolve(const GivenSettings& given, const placement::Settings& cluster) {
  if (HasWeakerAccessControl(given, cluster)) {
    GivenSettings following = given;
    following.flags.erase(kAccessControl);
    following.file.erase(kAccessControl);
    RUTILE_ASSIGN_OR_RETURN(ResolvedSettings resolved, Resolve(following, cluster));
    resolved.warnings.push_back(
        "this node's access-control " + given.Get(kAccessControl) +
        " is ignored, because the cluster's mode is stricter; remove the flag");
    return resolved;
  }
  if (LacksSecretForStoredAccessControl(given, cluster) && !given.is_stored_access_control_stale) {
    return Status(Code::kInvalidArgument,
                  "access-control is on for the cluster, as far as this node knows, and nodes "
                  "authenticate each other with a secret; give each the same --secret-file, or "
                  "start this node with --access-control off, which opens it to anyone");
  }
  GivenSettings::Values stored;
  std::map<std::string, std::string> ignored;
  for (const auto& [key, value] : cluster.values) {
    if (!key.starts_with(codec::kNodeSettingPrefix)) continue;
    const std::string name = key.substr(codec::kNodeSettingPrefix.size());
    if (!IsClusterSetting(name)) {
      ignored[name] = "this version has no such setting for the cluster";
    } else if (!given.Contains(name)) {
      stored[name] = value;
    }
  }
  const bool ever_had_settings = cluster.revision > 0;
  Result<ResolvedSettings> result = ParseSettings(given, stored, ever_had_settings);
  if (!result.ok() && !stored.empty()) {
    IgnoreUnusable(given, &stored, &ignored);
    result = ParseSettings(given, stored, ever_had_settings);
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
  if (!IsClusterSetting(name)) return NotAClusterSetting(name);
  RUTILE_RETURN_IF_ERROR(CheckSettingText(name, value));
  RUTILE_RETURN_IF_ERROR(config::Registry().Find(name)->CheckRange(value));
  // The value must also work once the node's own flag no longer hides it.
  given.flags.erase(name);
  given.file.erase(name);
  given.is_stored_access_control_stale = false;
  cluster.values.erase(NameInCluster(name));
  // Settings that are already ignored without this one do not count against it.
  const Result<ResolvedSettings> before = Resolve(given, cluster);
  cluster.values[NameInCluster(name)] = value;
  if (name == "access-control" && LacksSecretForStoredAccessControl(given, cluster)) {
    return Status(Code::kInvalidArgument,
                  "access control needs a secret, with which nodes authenticate each other; first "
                  "restart each node with the same --secret-file");
  }
  RUTILE_ASSIGN_OR_RETURN(const ResolvedSettings after, Resolve(given, cluster));
  for (const auto& [other, why] : after.ignored) {
    if (before.ok() && before.value().ignored.contains(other)) continue;
    return Status(Code::kInvalidArgument, why);
  }
  if (name == "max-entry-bytes") {
    config::Registry asked;
    RUTILE_RETURN_IF_ERROR(asked.Find(name)->Set(value));
    if (asked.options().replica.max_entry_bytes > after.server.replica.max_entry_bytes) {
      return Status(
          Code::kInvalidArgument,
          "log-memory-bytes must be at least four times max-entry-bytes; raise or unset it first");
    }
  }
  const bool is_memory = name == "block-cache-bytes" || name == "log-memory-bytes";
  return is_memory ? CheckMemoryTotal(after.server) : Status();
}

Status CheckUnset(const placement::Settings& cluster, const std::string& name) {
  const bool is_known = IsClusterSetting(name) || cluster.Find(NameInCluster(name));
  return is_known ? Status() : NotAClusterSetting(name);
}

}  // namespace rutile::server
