#pragma once

#include <string>
#include <vector>

#include "placement/state.h"
#include "store/region/region.h"
#include "store/region/region_error.h"
#include "store/region_access.h"

namespace errorpb {
class Error;
}
namespace kvrpcpb {
class Context;
}
namespace metapb {
class Peer;
class Region;
class Store;
}  // namespace metapb

namespace rutile::rpc {

// Conversions between Rutile's types and the protobuf messages of TiKV's protocol.

void ToProto(const store::Peer& peer, metapb::Peer* out);
void ToProto(const store::Region& region, metapb::Region* out);
// Sets both the store state and the node state.
void ToProto(placement::StoreState state, metapb::Store* out);
// Always sets `message`, because some clients show nothing else.
void ToProto(const store::RegionError& error, errorpb::Error* out);

// Copies a repeated string field into a vector.
template <class Strings>
std::vector<std::string> ToVector(const Strings& strings) {
  return {strings.begin(), strings.end()};
}

// Treats a limit of more than a day as no limit, so that adding it to the clock cannot overflow.
Duration ToTimeLimit(std::uint64_t millis);

// Extracts what the store needs from a request's context, and attaches the current trace and the
// current requester.
store::RequestHeader ToHeader(const kvrpcpb::Context& context);

}  // namespace rutile::rpc
