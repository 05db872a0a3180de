#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/ids.h"
#include "store/admin/member_change.h"
#include "store/region/region.h"

namespace rutile::schedule {

// A node as it matters for placement's own group.
struct GroupNode {
  enum class State : std::uint8_t {
    kUp,
    kSilent,   // It may come back.
    kDead,     // It was silent for too long.
    kLeaving,  // It is to have nothing.
  };
  StoreId store = {};
  State state = State::kUp;
  std::string zone = {};
  bool has_unhealthy_disk = false;  // Others are preferred as voters and as the leader.
};

// What is to be done next to the group. A new peer has no id yet.
struct GroupStep {
  std::vector<store::MemberStep> steps = {};
  PeerId leader = {};  // Who is to lead before anything else can be done; zero: as it is.

  friend bool operator==(const GroupStep&, const GroupStep&) = default;
};

// Every node has a replica of placement's group, so that it can answer for it. Of these 3 vote, or
// 5 where there are 7 nodes or 5 zones; those that a cluster began with go on voting. A dead voter
// stays until there is another node for it: without it the group would not survive more. `nodes`
// are all but those that have gone, `leader` is who leads the group. Nothing: it is as it should
// be, or nothing can be done.
std::optional<GroupStep> NextGroupStep(const store::Region& group, PeerId leader,
                                       const std::vector<GroupNode>& nodes);

}  // namespace rutile::schedule
