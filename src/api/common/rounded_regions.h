#pragma once

#include <optional>

#include "store/region/region.h"
#include "store/region/region_error.h"
#include "store/region_access.h"

namespace errorpb {
class Error;
}
namespace kvrpcpb {
class Context;
}

namespace rutile::rpc {

// These functions present regions with raw boundaries to transactional clients, and keep raw
// clients from relying on that presentation. See codec/boundaries.h.

// Returns `region` as transactional clients see it. If it has a raw boundary, that is rounded up,
// and the id is an alias. The result is nullopt if no transactional key can lie in the region.
std::optional<store::Region> RoundBoundaries(store::Region region);

// Converts the error of a transactional request. Clients decode the boundaries in it.
void ToRoundedProto(const store::RegionError& error, errorpb::Error* out);

// Returns the header of a raw request for a key range. A raw client that knows the region by its
// alias would continue at a rounded boundary and skip keys, so its request gets EpochNotMatch with
// the exact region.
store::RequestHeader ToRawRangeHeader(const kvrpcpb::Context& route,
                                      const store::RequestContext& context);

}  // namespace rutile::rpc
