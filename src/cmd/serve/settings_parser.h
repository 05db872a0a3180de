#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "server/settings/settings.h"

namespace CLI {
class App;
}

// The flags of `rutile serve` also define the settings of the configuration file and the cluster.
namespace rutile::cmd {

// Implements server::SettingsParser by passing each value to the flag of the same name.
Result<server::ResolvedSettings> ParseSettings(const server::GivenSettings& given,
                                               const server::GivenSettings::Values& stored,
                                               bool has_history);

// Returns all settings with their defaults, sorted by name.
std::vector<server::Setting> AllSettings();
// Returns the setting called `name`, or kInvalidArgument with a list of similar names.
Result<server::Setting> FindSetting(const std::string& name);
// Converts a size or duration to the bare number that nodes of every version can read. `given_name`
// is the name under which the user chose `setting`. Other values are returned unchanged.
Result<std::string> ToStoredValue(const server::Setting& setting, const std::string& given_name,
                                  const std::string& value);

// Returns the values that the options of `command` have received so far.
// REQUIRES: AddSettings() was called on `command`.
server::GivenSettings::Values SettingsGivenTo(const CLI::App& command);

}  // namespace rutile::cmd
