#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "api/pd_http/pd_api.h"
#include "api/pd_http/pd_requests.h"
#include "base/status.h"

namespace rutile::rpc {

// The items of PD's configuration that a request sets permanently, by where they are stored.
struct ConfigChange {
  // These are part of the default placement rule.
  std::optional<std::uint64_t> replicas = {};
  std::optional<std::vector<std::string>> location_labels = {};
  std::optional<std::string> isolation_level = {};
  // This is in schedule::SchedulingRules, because TiDB needs it at every cluster version.
  std::optional<std::uint64_t> merge_limit = {};
  // These are in placement::PdSettings.
  LimitValues limits = {};
  std::optional<bool> has_strict_labels = {};
  std::optional<bool> allows_rules = {};
  // These are settings of `rutile config`, with its names and notation.
  SettingValues settings = {};

  friend bool operator==(const ConfigChange&, const ConfigChange&) = default;
};

// Parses an object of items, whose names may lack their section. It fails like the parsers in
// pd_requests.h.
Result<ConfigChange> ParseConfigChange(std::string_view body);

}  // namespace rutile::rpc
