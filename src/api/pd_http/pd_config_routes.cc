// The read-only configuration routes of PD and of TiKV, which TiDB's SHOW CONFIG lists. They show a
// setting under its name in PD or TiKV where it has one; see docs/from-tikv.md.

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdlib>
#include <nlohmann/json.hpp>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "api/pd_http/pd_json.h"
#include "api/pd_http/pd_routes.h"
#include "base/json.h"

namespace rutile::rpc {
namespace {

using ConfigJson = nlohmann::json;

// Settings may be given in any base that C's literals have.
std::uint64_t NumberIn(const std::string& value) {
  return std::strtoull(value.c_str(), nullptr, /*base=*/0);
}

// Formats a size in the largest unit that divides it, such as "256MiB".
std::string ReadableSize(std::uint64_t size) {
  constexpr std::array kUnits = {"B", "KiB", "MiB", "GiB", "TiB"};
  std::size_t unit = 0;
  for (; size != 0 && size % 1024 == 0 && unit + 1 < kUnits.size(); ++unit) size /= 1024;
  return fmt::format("{}{}", size, kUnits[unit]);
}

ConfigJson AsText(const std::string& value) { return value; }
ConfigJson AsNumber(const std::string& value) { return NumberIn(value); }
ConfigJson AsSize(const std::string& value) { return ReadableSize(NumberIn(value)); }
ConfigJson AsMillis(const std::string& value) { return fmt::format("{}ms", NumberIn(value)); }
ConfigJson AsSeconds(const std::string& value) { return fmt::format("{}s", NumberIn(value)); }
ConfigJson AsMaxRegionSize(const std::string& value) {
  return ReadableSize(NumberIn(value) + NumberIn(value) / 2);
}
// Rutile does not split by keys, but importers do. They get the limit that TiKV derives from the
// size.
ConfigJson AsSplitKeys(const std::string& value) {
  constexpr std::uint64_t kKeysPerMib = 10'000;
  return NumberIn(value) * kKeysPerMib >> 20;
}

// An item of PD's or TiKV's configuration, and the setting that it comes from.
struct ConfigItem {
  const char* path;  // A JSON pointer.
  std::string_view setting;
  ConfigJson (*convert)(const std::string& value);
};

constexpr ConfigItem kPdItems[] = {
    {"/log/level", "log-level", AsText},
    {"/name", "name", AsText},
    {"/schedule/max-store-down-time", "replace-after-seconds", AsSeconds},
    {"/schedule/split-merge-interval", "merge-after-seconds", AsSeconds},
};

constexpr ConfigItem kTikvItems[] = {
    {"/coprocessor/region-max-size", "region-bytes", AsMaxRegionSize},
    {"/coprocessor/region-split-keys", "region-bytes", AsSplitKeys},
    {"/coprocessor/region-split-size", "region-bytes", AsSize},
    {"/log/level", "log-level", AsText},
    {"/pessimistic-txn/in-memory-peer-size-limit", "memory-locks-bytes", AsSize},
    {"/raft-engine/batch-compression-threshold", "log-compress-from-bytes", AsSize},
    {"/raftstore/raft-entry-max-size", "max-entry-bytes", AsSize},
    {"/raftstore/store-io-pool-size", "log-streams", AsNumber},
    {"/server/addr", "listen", AsText},
    {"/server/advertise-addr", "advertise", AsText},
    {"/server/status-addr", "status-listen", AsText},
    {"/slow-log-threshold", "slow-request-ms", AsMillis},
    {"/storage/block-cache/capacity", "block-cache-bytes", AsSize},
    {"/storage/data-dir", "data", AsText},
    {"/storage/max-key-size", "max-key-bytes", AsNumber},
    {"/storage/reserve-space", "disk-reserve-bytes", AsSize},
};

// These differ between nodes by nature. They are not repeated under Rutile's names, where TiDB's
// INSPECTION_RESULT would report them as inconsistent.
constexpr std::string_view kPerNodeSettings[] = {"advertise", "data", "join",
                                                 "listen",    "name", "status-listen"};

void AddConfigItems(std::span<const ConfigItem> items, const SettingValues& settings,
                    ConfigJson& config) {
  for (const ConfigItem& item : items) {
    const auto found = settings.find(item.setting);
    if (found == settings.end()) continue;
    config[ConfigJson::json_pointer(item.path)] = item.convert(found->second);
  }
}

ConfigJson ReplicationConfig(const placement::Placement& placement) {
  return {{"max-replicas", placement.replicas()},
          {"location-labels", "zone"},
          {"enable-placement-rules", "false"}};
}

ConfigJson PdConfig(node::Node& node, const PdApiOptions& options) {
  const std::string schedule = PdScheduleConfig(
      node.placement().View()->etcd, node.cluster_clock().WallMillis(), RegionBytesOf(options));
  ConfigJson config = {{"cluster-version", node::kReportedVersion},
                       {"replication", ReplicationConfig(node.placement())},
                       {"schedule", ParseJson<ConfigJson>(schedule)}};
  AddConfigItems(kPdItems, options.settings(), config);
  return config;
}

ConfigJson TikvConfig(const node::Node& node, const SettingValues& settings) {
  const int api_version = node.identity().api == codec::ApiVersion::kV2 ? 2 : 1;
  ConfigJson config = {
      {"storage", {{"api-version", api_version}, {"enable-ttl", true}, {"engine", "raft-kv"}}},
      {"import", {{"num-threads", 1}}},
      // TiDB reads the interval once a minute even without log backup, and warns if it is missing.
      {"log-backup", {{"enable", false}, {"max-flush-interval", "3m"}}}};
  AddConfigItems(kTikvItems, settings, config);
  for (const auto& [name, value] : settings) {
    if (std::ranges::count(kPerNodeSettings, name) == 0) config["rutile"][name] = value;
  }
  return config;
}

// Under access control, the settings need the same rights as `rutile config show`. The status port
// cannot check those, so it shows only what clients need there.
HttpResponse GetTikvConfig(const node::Node& node, const PdApiOptions& options,
                           const HttpRequest& request) {
  if (options.guard != nullptr) {
    auto denial = AuthorizeHttp(*options.guard, request, "/rutile.Operator/GetSettings");
    if (denial) return *std::move(denial);
  }
  SettingValues settings = options.settings();
  if (options.guard == nullptr && options.has_access_control()) {
    std::erase_if(settings, [](const auto& setting) { return setting.first != "region-bytes"; });
  }
  return {.content_type = "application/json", .body = DumpJson(TikvConfig(node, settings)) + "\n"};
}

}  // namespace

void AddPdConfigRoutes(PdApi& api, node::Node& node) {
  api.Get("config", [&node, options = api.options()](const HttpRequest&) {
    return HttpResponse{.body = DumpJson(PdConfig(node, options))};
  });
  api.Get("config/replicate", [&node](const HttpRequest&) {
    return HttpResponse{.body = DumpJson(ReplicationConfig(node.placement()))};
  });
  api.Get("/config", [&node, options = api.options()](const HttpRequest& request) {
    return GetTikvConfig(node, options, request);
  });
  api.Reject("POST", "config/replicate",
             "Rutile does not support PD's settings; use `rutile node replicas`");
  api.Reject("POST", "/config", "Rutile does not support TiKV's settings; use `rutile config set`");
}

}  // namespace rutile::rpc
