#pragma once

#include <string>

#include "base/ids.h"
#include "base/status.h"
#include "feed/events.h"
#include "kv/changes/change_tap.h"
#include "store/region_access.h"

// These build the reasons for which registrations end.
namespace rutile::feed {

// Tells the consumer to register again shortly.
EndReason Busy(std::string reason);
// Like Busy(), for a read that has failed.
EndReason ReadFailed(RegionId region, const Status& status);
// Tells the consumer to look the region up again, because its replica here has changed or is gone.
EndReason RegionChanged(const store::RegionAccess& store, RegionId region);
// Returns the reason for a tap's final state, or nothing for any other state.
std::optional<EndReason> TapFailure(kv::TapState state, const store::RegionAccess& store,
                                    RegionId region);

EndReason BelowSafePoint(mvcc::Timestamp position, mvcc::Timestamp safe_point);
// `since` is where the region's raw history begins, or zero if it has none.
EndReason NoRawHistory(mvcc::Timestamp position, mvcc::Timestamp since);

}  // namespace rutile::feed
