#pragma once

// Clients retry ServerIsBusy and Merging at the same replica. A replica that is cut off or stalled
// may give these answers indefinitely while another one serves the region, so only a leader may ask
// clients to wait. The stages of a request only report that they are busy. Where its response
// leaves the node, rpc::RequestExit asks RedirectionFrom() whether the client should wait.

#include <optional>

#include "base/ids.h"
#include "store/read/read_delegate.h"
#include "store/region/region.h"
#include "store/region/region_error.h"

namespace rutile::store {

// Returns the error of the replica `self`. It names `leader` if that is another member of `region`.
NotLeader NotLeaderIn(const Region& region, PeerId self, PeerId leader);

// Returns the error that sends a waiting client elsewhere, or nothing if this store's replica may
// serve it later. `state` is unset if the store has no replica of `region`. A follower read may
// wait at a busy follower, because clients retry it elsewhere anyway.
std::optional<RegionError> RedirectionFrom(RegionId region, const std::optional<LeaseState>& state,
                                           bool is_busy_follower_read = false);

}  // namespace rutile::store
