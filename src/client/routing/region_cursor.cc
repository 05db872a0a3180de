#include "client/routing/region_cursor.h"

#include "codec/memcomparable.h"

namespace rutile::client {

std::string RegionCursor::RegionKey() const {
  return options_.is_encoded ? codec::EncodeMemcomparable(start()) : start();
}

KeyRange RegionCursor::Clip(const Route& route) const {
  // A boundary need not decode, because it may be a raw key among transactional ones.
  const auto first_key_at = [this](const std::string& boundary) {
    return options_.is_encoded && !boundary.empty() ? codec::MemcomparableLowerBound(boundary)
                                                    : boundary;
  };
  return rest_.Intersect({first_key_at(route.start_key), first_key_at(route.end_key)});
}

void RegionCursor::SkipRegion(const Route& route) {
  KeyRange part = Clip(route);
  MoveTo(std::move(options_.is_reverse ? part.lower : part.upper));
}

void RegionCursor::SkipKey(const std::string& key) {
  MoveTo(options_.is_reverse ? key : key + '\0');
}

void RegionCursor::MoveTo(std::string bound) {
  (options_.is_reverse ? rest_.upper : rest_.lower) = std::move(bound);
  is_done_ = start().empty() || rest_.empty();
}

}  // namespace rutile::client
