#pragma once

#include <functional>
#include <optional>
#include <string>

#include "base/status.h"
#include "base/task.h"
#include "placement/placement.h"

namespace rutile::placement {

// What a setting is to become, from what all are now; nothing: it goes. May run more than once.
using SettingChange = std::function<Result<std::optional<std::string>>(const Settings& now)>;

// Changes one setting, so that no change of somebody else is lost. Errors are those of `change`,
// and as for VersionRaiser::ReachVersion() and Placement::Execute().
void ChangeSetting(Placement& placement, std::string name, SettingChange change,
                   UniqueFunction<void(Status)> done);

}  // namespace rutile::placement
