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

// One step of an operator, which the placement leader sends to a region's leader. It corresponds to
// PD's RegionHeartbeatResponse.
//
// It travels as a datagram and may be lost or duplicated. It has no effect unless the region is
// still at `epoch`.
struct OperatorStep {
  RegionId region = {};
  store::RegionEpoch epoch = {};
  std::vector<store::MemberStep> changes = {};  // The membership changes to propose together.
  PeerId leader = {};        // If it is not zero, leadership is transferred to this peer.
  RegionId merge_into = {};  // If it is not zero, the region merges into this one.
  // The term in which the sender leads placement. It is zero if the sender or the receiver runs an
  // earlier release, and such a step is not fenced.
  Term placement_term = {};

  friend bool operator==(const OperatorStep&, const OperatorStep&) = default;
};

std::string Encode(const OperatorStep& step);
std::optional<OperatorStep> DecodeOperatorStep(std::string_view bytes);

}  // namespace rutile::schedule
