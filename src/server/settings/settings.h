#pragma once

#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "config/setting.h"
#include "placement/settings.h"
#include "server/server_options.h"

// Resolves the settings of a node. In order of precedence, a value comes from a flag, the node's
// configuration file, the cluster, or the default. Only for access-control does the stricter of the
// node's and the cluster's values apply. See docs/operate/configuration.md.
namespace rutile::server {

// Returns the key under which placement stores the setting `name`.
std::string NameInCluster(std::string_view name);

struct Setting {
  std::string name = {};
  std::string value = {};
  std::string origin = {};  // "flag", "file", "cluster" or "default".
  std::string description = {};
  config::Scope scope = config::Scope::kNode;
  config::Visibility visibility = config::Visibility::kPublic;
};

struct ResolvedSettings {
  ServerOptions server = {};
  std::vector<Setting> all = {};
  // The stored settings that the node cannot run with, by name, each with the reason.
  std::map<std::string, std::string> ignored = {};
  // One line for each ignored setting, and for each value that is outside its range.
  std::vector<std::string> warnings = {};
};

// Combines a node's own settings with those stored for the cluster. A stored setting that is
// unknown, invalid or in conflict with another is ignored, so that it cannot keep the node down.
//
// Returns kInvalidArgument if the node's own settings are unusable, or if the node lacks the secret
// for a stored `access-control on`, since ignoring that would expose the data.
Result<ResolvedSettings> Resolve(const GivenSettings& given, const placement::Settings& cluster);

// Returns whether the node would need a secret that it lacks because of the stored settings alone.
bool LacksSecretForStoredAccessControl(const GivenSettings& given,
                                       const placement::Settings& cluster);

// Returns kInvalidArgument unless `value` is short, printable text.
Status CheckSettingText(const std::string& name, const std::string& value);
// Returns kInvalidArgument unless a node with `given` could run if `name` were set to `value` for
// the cluster. Other stored settings that are already ignored do not stand in the way.
Status CheckSet(GivenSettings given, placement::Settings cluster, const std::string& name,
                const std::string& value);
// Returns kInvalidArgument only if `name` is neither stored nor a setting of the cluster.
Status CheckUnset(const placement::Settings& cluster, const std::string& name);

}  // namespace rutile::server
