#include "api/common/rounded_regions.h"

#include <utility>
#include <variant>

#include "api/common/convert.h"
#include "codec/boundaries.h"
#include "proto/kvrpcpb.pb.h"

namespace rutile::rpc {

std::optional<store::Region> RoundBoundaries(store::Region region) {
  if (!codec::IsRawBoundary(region.start_key) && !codec::IsRawBoundary(region.end_key)) {
    return region;
  }
  if (!region.Contains(
          codec::EncodeMemcomparable(codec::MemcomparableLowerBound(region.start_key)))) {
    return std::nullopt;
  }
  region.id = RegionId(region.id.value() | codec::kRegionAliasBit);
  region.start_key = codec::RoundUpBoundary(region.start_key);
  region.end_key = codec::RoundUpBoundary(region.end_key);
  return region;
}

void ToRoundedProto(const store::RegionError& error, errorpb::Error* out) {
  store::RegionError rounded = error;
  if (auto* stale = std::get_if<store::EpochNotMatch>(&rounded)) {
    for (store::Region& region : std::exchange(stale->current, {})) {
      if (auto shown = RoundBoundaries(std::move(region))) {
        stale->current.push_back(*std::move(shown));
      }
    }
  } else if (auto* outside = std::get_if<store::KeyNotInRegion>(&rounded)) {
    outside->start_key = codec::RoundUpBoundary(outside->start_key);
    outside->end_key = codec::RoundUpBoundary(outside->end_key);
  }
  ToProto(rounded, out);
}

store::RequestHeader ToRawRangeHeader(const kvrpcpb::Context& route,
                                      const RequestContext& context) {
  store::RequestHeader header = ToHeader(route, context);
  // No initialized region has the epoch zero.
  if (codec::IsRegionAlias(route.region_id())) header.epoch = store::RegionEpoch();
  return header;
}

}  // namespace rutile::rpc
