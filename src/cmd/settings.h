#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "cmd/server_options.h"
#include "placement/settings.h"

namespace CLI {
class App;
}

// Where the settings of a node come from: a flag, else its file, else the cluster, else a default.
// docs/operations/configuration.md.
namespace rutile::cmd {

// Whether `rutile config set` changes a setting.
enum class SettingReach : std::uint8_t { kNode, kNextStart, kLive };
SettingReach ReachOf(std::string_view name);
// Its name among the settings that placement keeps.
std::string NameInCluster(std::string_view name);

struct Setting {
  std::string name = {};
  std::string value = {};
  std::string origin = {};  // "flag", "file", "cluster" or "default".
  std::string description = {};
};
// With their defaults.
std::vector<Setting> AllSettings();
// kInvalidArgument names those that are like it.
Result<Setting> FindSetting(const std::string& name);

// What the options of `command` that AddSettings() has made were given so far.
GivenSettings::Values SettingsGivenTo(const CLI::App& command);

struct ResolvedSettings {
  ServerOptions server = {};
  std::vector<Setting> all = {};
};
// kInvalidArgument: no node can run with them.
Result<ResolvedSettings> Resolve(const GivenSettings& given, const placement::Settings& cluster);

}  // namespace rutile::cmd
