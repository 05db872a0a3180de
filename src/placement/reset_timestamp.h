#pragma once

#include <cstdint>

#include "base/status.h"
#include "base/task.h"
#include "base/time.h"
#include "placement/placement.h"

namespace rutile::placement {

// Raises the TSO, like PD's ResetTS: after a success, every new timestamp is above `timestamp`,
// under any later leader too. The cluster time does not change (see TimestampLead). Any node may
// call it.
//
// `done` receives false if the TSO was above `timestamp` already. The error is kInvalidArgument if
// `timestamp` is more than `max_lead` ahead of the cluster time, and otherwise that of
// TimestampRelay::Get(), VersionRaiser::ReachVersion() or ChangeSetting().
void ResetTimestamp(Placement& placement, std::uint64_t timestamp, Duration max_lead,
                    UniqueFunction<void(Result<bool>)> done);

}  // namespace rutile::placement
