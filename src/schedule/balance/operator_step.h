#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "store/admin/member_change.h"
#include "store/region/region.h"

namespace rutile::schedule {

// What placement's leader has the leader of a region do, as a datagram between stores: it may be
// lost, and come twice. Of the region as it was when the order was given, and of no other.
struct RegionOrder {
  RegionId region = {};
  store::RegionEpoch epoch = {};
  std::vector<store::MemberStep> steps = {};
  PeerId leader = {};        // Who is to lead; zero: as it is.
  RegionId merge_into = {};  // Zero: it stays a region of its own.
  // The term in which the sender leads placement. It is zero between nodes of which one runs an
  // earlier release, and such an order is not fenced.
  Term placement_term = {};

  friend bool operator==(const RegionOrder&, const RegionOrder&) = default;
};

std::string Encode(const RegionOrder& order);
std::optional<RegionOrder> DecodeRegionOrder(std::string_view bytes);

}  // namespace rutile::schedule
