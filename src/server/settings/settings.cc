#include "server/settings/settings.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "base/printable.h"
#include "config/setting_range.h"
#include "env/posix/memory_limit.h"

namespace rutile::server {
namespace {

constexpr std::string_view kClusterSettingPrefix = "config/";

// A running server applies these; see Server::Impl::Reconfigure().
constexpr std::array<std::string_view, 14> kLiveSettings = {
    "access-control",        "allow-empty-values", "block-cache-bytes",
    "gc-interval-ms",        "gc-life-ms",         "log-level",
    "max-key-bytes",         "max-scan-limit",     "max-value-bytes",
    "merge-after-seconds",   "raw-history",        "region-bytes",
    "replace-after-seconds", "slow-request-ms"};
// These apply at the next start. The election timeout is not among them, because nodes with
// different timeouts serve no lease reads.
constexpr std::array<std::string_view, 7> kNextStartSettings = {
    "disk-reserve-bytes", "late-log-ms",     "lease-reads",       "log-compress-from-bytes",
    "log-memory-bytes",   "max-entry-bytes", "memory-locks-bytes"};

// Moves the settings that a node cannot run with from `stored` to `ignored`. It goes backwards by
// name, so that max-entry-bytes is in place before log-memory-bytes, which depends on it.
void IgnoreUnusable(const SettingsParser& parse, const GivenSettings& given,
                    GivenSettings::Values* stored, std::map<std::string, std::string>* ignored) {
  GivenSettings::Values usable;
  for (auto it = stored->rbegin(); it != stored->rend(); ++it) {
    usable.insert(*it);
    const Result<ResolvedSettings> trial = parse(given, usable, /*ever_had_settings=*/true);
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
  return Status(Code::kInvalidArgument,
                fmt::format("block-cache-bytes and log-memory-bytes together would exceed the "
                            "node's memory of {} bytes; lower the other one first",
                            memory));
}

}  // namespace

SettingScope ScopeOf(std::string_view name) {
  if (std::ranges::count(kLiveSettings, name) > 0) return SettingScope::kLive;
  return std::ranges::count(kNextStartSettings, name) > 0 ? SettingScope::kNextStart
                                                          : SettingScope::kNode;
}

std::string NameInCluster(std::string_view name) {
  return std::string(kClusterSettingPrefix).append(name);
}

bool LacksSecretForStoredAccessControl(const GivenSettings& given,
                                       const placement::Settings& cluster) {
  return cluster.Find(NameInCluster("access-control")) == "on" &&
         !given.Contains("access-control") && !given.Contains("secret-file");
}

Result<ResolvedSettings> Resolve(const SettingsParser& parse, const GivenSettings& given,
                                 const placement::Settings& cluster) {
  if (LacksSecretForStoredAccessControl(given, cluster) && !given.is_stored_access_control_stale) {
    return Status(Code::kInvalidArgument,
                  "access-control is on for the cluster, as far as this node knows, and nodes "
                  "authenticate each other with a secret; give each the same --secret-file, or "
                  "start this node with --access-control off");
  }
  GivenSettings::Values stored;
  std::map<std::string, std::string> ignored;
  for (const auto& [key, value] : cluster.values) {
    if (!key.starts_with(kClusterSettingPrefix)) continue;
    const std::string name = key.substr(kClusterSettingPrefix.size());
    if (ScopeOf(name) == SettingScope::kNode) {
      ignored[name] = "this version has no such setting for the cluster";
    } else if (!given.Contains(name)) {
      stored[name] = value;
    }
  }
  const bool ever_had_settings = cluster.revision > 0;
  Result<ResolvedSettings> result = parse(given, stored, ever_had_settings);
  if (!result.ok() && !stored.empty()) {
    IgnoreUnusable(parse, given, &stored, &ignored);
    result = parse(given, stored, ever_had_settings);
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

Status CheckSet(const SettingsParser& parse, GivenSettings given, placement::Settings cluster,
                const std::string& name, const std::string& value) {
  if (ScopeOf(name) == SettingScope::kNode) return NotAClusterSetting(name);
  RUTILE_RETURN_IF_ERROR(CheckSettingText(name, value));
  if (const auto range = FindSettingRange(name, posix::MemoryLimit())) {
    RUTILE_RETURN_IF_ERROR(range->Check(value));
  }
  // The value must also work once the node's own flag no longer hides it.
  given.flags.erase(name);
  given.file.erase(name);
  given.is_stored_access_control_stale = false;
  cluster.values.erase(NameInCluster(name));
  // Settings that are already ignored without this one do not count against it.
  const Result<ResolvedSettings> before = Resolve(parse, given, cluster);
  cluster.values[NameInCluster(name)] = value;
  RUTILE_ASSIGN_OR_RETURN(const ResolvedSettings after, Resolve(parse, given, cluster));
  for (const auto& [other, why] : after.ignored) {
    if (before.ok() && before.value().ignored.contains(other)) continue;
    return Status(Code::kInvalidArgument, why);
  }
  const bool is_memory = name == "block-cache-bytes" || name == "log-memory-bytes";
  return is_memory ? CheckMemoryTotal(after.server) : Status();
}

Status CheckUnset(const placement::Settings& cluster, const std::string& name) {
  const bool is_known = ScopeOf(name) != SettingScope::kNode || cluster.Find(NameInCluster(name));
  return is_known ? Status() : NotAClusterSetting(name);
}

}  // namespace rutile::server
