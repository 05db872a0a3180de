#pragma once

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "placement/command.h"
#include "store/region/region.h"

// An empty node that joins with the name or address of a store whose process no longer runs
// replaces that store. It never takes over the store's id, because it has neither its data nor its
// votes. It gets a new id, and the old store is decommissioned by ordinary membership changes.
// Until that is finished both stores are in placement's state, and the old disk can still come
// back.
namespace rutile::placement {

// Returns the commands that register `successor` and decommission `replaced`. They must be executed
// in order, and may be repeated after a failure. Earlier releases can apply all of them.
std::vector<Command> ReplacementCommands(const StoreInfo& successor,
                                         const std::set<StoreId>& replaced);

// Returns the store that has taken the name or address of `store`, if `store` is being
// decommissioned.
std::optional<StoreId> FindSuccessor(const State& state, const StoreInfo& store);

// Returns the name under which `store` is shown and found: "NAME.replaced-ID" once its successor
// has taken its name.
std::string UniqueName(const State& state, const StoreInfo& store);

// Checks that each of `regions` with a voter on a `replaced` store still has a majority on `live`
// stores. Returns kFailedPrecondition if a region cannot have a majority without the replaced
// stores, and kUnavailable if it would have one once other stores are back. The message names the
// regions.
Status CheckMajoritiesWithout(const std::vector<store::Region>& regions,
                              const std::set<StoreId>& replaced, const std::set<StoreId>& live);

}  // namespace rutile::placement
