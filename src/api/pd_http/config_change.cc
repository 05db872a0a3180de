#include "api/pd_http/config_change.h"

#include <fmt/core.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "api/pd_http/pd_body.h"
#include "base/printable.h"
#include "base/text.h"
#include "base/trim.h"
#include "config/setting.h"
#include "schedule/plan/schedule_limits.h"
#include "schedule/plan/temporary_limits.h"

namespace rutile::rpc {
namespace {

bool NamesItem(std::string_view key, std::string_view dotted_name) {
  return key == dotted_name || key == dotted_name.substr(dotted_name.find('.') + 1);
}

// PD's booleans are strings.
Status ReadSwitchItem(const std::string& key, const BodyJson& value, std::optional<bool>* out) {
  if (value != "true" && value != "false")
    return MalformedBody(key + " must be the string true or false");
  *out = value == "true";
  return {};
}

Status ReadNodeSetting(const config::Setting& setting, const std::string& key,
                       const BodyJson& config, SettingValues* out) {
  RUTILE_ASSIGN_OR_RETURN(std::string text, StringMember(config, key.c_str()));
  if (setting.name.ends_with("-seconds")) {
    const std::optional<std::uint64_t> millis = ParseGoMillis(text);
    if (!millis) return MalformedBody(key + " must be a duration, such as 1h30m");
    // PD's zero means "at once", whereas Rutile's would mean "never".
    text = std::to_string(std::max({(*millis + 999) / 1000, setting.range->min, std::uint64_t{1}}));
  }
  text = AsciiLower(text);
  if (text == "fatal") text = "error";  // No log level is higher.
  RUTILE_RETURN_IF_ERROR(setting.CheckRange(text));
  RUTILE_RETURN_IF_ERROR(setting.Set(text));
  (*out)[std::string(setting.name)] = setting.Get();
  return {};
}

Status ReadConfigItem(const BodyJson& config, const std::string& key, ConfigChange* change) {
  using schedule::ScheduleLimits;
  using schedule::TemporaryLimits;
  const BodyJson& value = config[key];
  if (NamesItem(key, "replication.max-replicas")) {
    if (!value.is_number_unsigned() || value == 0 ||
        value.get<std::uint64_t>() > placement::kMaxReplicas) {
      return MalformedBody(fmt::format("max-replicas must be 1 to {}", placement::kMaxReplicas));
    }
    change->replicas = value.get<std::uint64_t>();
    return {};
  }
  if (NamesItem(key, "replication.location-labels")) {
    RUTILE_ASSIGN_OR_RETURN(const std::string text, StringMember(config, key.c_str()));
    std::vector<std::string>& labels = change->location_labels.emplace();
    for (std::string_view rest = text; !rest.empty();)
      labels.emplace_back(Trim(TakeField(&rest, ',')));
    placement::Labels valid;
    for (const std::string& label : labels)
      RUTILE_RETURN_IF_ERROR(placement::AddLabel(label, "", &valid));
    return {};
  }
  if (NamesItem(key, "replication.isolation-level")) {
    RUTILE_ASSIGN_OR_RETURN(change->isolation_level, StringMember(config, key.c_str()));
    return {};
  }
  if (NamesItem(key, "replication.strictly-match-label"))
    return ReadSwitchItem(key, value, &change->has_strict_labels);
  if (NamesItem(key, "replication.enable-placement-rules"))
    return ReadSwitchItem(key, value, &change->allows_rules);
  if (NamesItem(key, "schedule.merge-schedule-limit")) {
    // TiDB restores null after a flashback that began on a version without this item.
    change->merge_limit = ScheduleLimits().merges;
    if (value.is_null()) return {};
    RUTILE_ASSIGN_OR_RETURN(change->merge_limit, UnsignedMember(config, key.c_str()));
    return {};
  }
  for (const std::string_view name : {TemporaryLimits::kLeaderLimit, TemporaryLimits::kRegionLimit,
                                      TemporaryLimits::kMergeSize, ScheduleLimits::kReplicaLimit}) {
    if (!NamesItem(key, fmt::format("schedule.{}", name))) continue;
    RUTILE_ASSIGN_OR_RETURN(change->limits[std::string(name)], UnsignedMember(config, key.c_str()));
    return {};
  }
  if (key == "cluster-version") {
    return Status(Code::kUnimplemented,
                  "cluster-version cannot be set; the cluster raises its own version");
  }
  const config::Registry registry;
  for (const config::Setting& setting : registry.settings()) {
    if (setting.scope != config::Scope::kLive || setting.pd_name.empty()) continue;
    if (NamesItem(key, setting.pd_name))
      return ReadNodeSetting(setting, key, config, &change->settings);
  }
  return Status(Code::kUnimplemented,
                fmt::format("config item {} not found; `pd-ctl config show` lists those that can "
                            "be set, and `rutile config set` changes Rutile's own settings",
                            Printable(key)));
}

}  // namespace

Result<ConfigChange> ParseConfigChange(std::string_view body) {
  RUTILE_ASSIGN_OR_RETURN(const BodyJson config, ParseBody(body, BodyType::kObject));
  if (config.empty()) return MalformedBody("it names no config item");
  ConfigChange change;
  for (auto item = config.begin(); item != config.end(); ++item) {
    RUTILE_RETURN_IF_ERROR(ReadConfigItem(config, item.key(), &change));
  }
  return change;
}

}  // namespace rutile::rpc
