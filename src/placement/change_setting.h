#pragma once

#include <functional>
#include <optional>
#include <string>

#include "base/status.h"
#include "base/task.h"
#include "placement/placement.h"

namespace rutile::placement {

// Computes the new value of a setting from the current settings. Returning nullopt deletes the
// setting. It may be called more than once.
using SettingChange = std::function<Result<std::optional<std::string>>(const Settings& current)>;

// Changes one setting with a compare-and-swap loop, so that concurrent changes are not lost. It
// fails with the error of `change`, VersionRaiser::ReachVersion() or Placement::Execute().
void ChangeSetting(Placement& placement, std::string name, SettingChange change,
                   UniqueFunction<void(Status)> done);

}  // namespace rutile::placement
