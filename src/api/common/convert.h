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

using store::RequestContext;

// Returns the context of a request that arrived at `arrival`. The caller adds what only it knows:
// the trace, the call, and the requester that admission has identified.
RequestContext ContextOf(const kvrpcpb::Context& context, Instant arrival);

// Extracts what the store needs from a request's `route`.
store::RequestHeader ToHeader(const kvrpcpb::Context& route, const RequestContext& context);
// Does the same for a call that has just arrived, and does not pass through admission.
inline store::RequestHeader ToHeader(const kvrpcpb::Context& route, const Clock& clock) {
  return ToHeader(route, ContextOf(route, clock.Now()));
}

}  // namespace rutile::rpc
