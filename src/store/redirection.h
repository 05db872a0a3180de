#pragma once

// Clients retry ServerIsBusy and Merging at the same replica. A replica that is cut off or stalled
// may give these answers indefinitely while another one serves the region, so only a leader may ask
// clients to wait. Follower reads are the exception, because clients retry them elsewhere.

#include <optional>
#include <string>

#include "base/ids.h"
#include "store/read/read_delegate.h"
#include "store/region/region.h"
#include "store/region/region_error.h"

namespace rutile::store {

// Returns the error of the replica `self`. It names `leader` if that is another member of `region`.
NotLeader NotLeaderIn(const Region& region, PeerId self, PeerId leader);

// Returns the error that sends a client to another replica, or nothing if this one leads.
std::optional<RegionError> RedirectionFrom(const LeaseState& state);

// Returns ServerIsBusy with `reason` if the store's replica may serve the request later, and a
// redirection otherwise. `state` is unset if the store has no replica of `region`.
RegionError BusyOrRedirection(RegionId region, const std::optional<LeaseState>& state,
                              std::string reason, bool is_follower_read = false);

}  // namespace rutile::store
