#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "base/ids.h"
#include "placement/cluster/labels.h"
#include "placement/rules/failure_domains.h"
#include "store/admin/member_change.h"
#include "store/region/region.h"

namespace rutile::schedule {

// The properties of a node that determine its role in placement's own Raft group.
struct GroupNode {
  enum class State : std::uint8_t {
    kUp,
    kDisconnected,     // Its heartbeats have stopped, but it may come back.
    kDown,             // It has been disconnected for too long.
    kDecommissioning,  // It is being removed from the cluster.
  };
  StoreId store = {};
  State state = State::kUp;
  placement::Labels labels = {};
  bool has_unhealthy_disk = false;  // Others are preferred as voters and as the leader.
  bool avoids_leading = false;      // Its clock is wrong, or it is draining.
  bool has_missed_heartbeats = false;
};

// The next change to the group. A peer that is to be added has no id yet.
struct GroupStep {
  std::vector<store::MemberStep> changes = {};
  PeerId leader = {};  // If it is not zero, leadership must first be transferred to this peer.

  friend bool operator==(const GroupStep&, const GroupStep&) = default;
};

// Returns the next change to placement's Raft group, or nullopt if none is needed or possible.
//
// Every node has a replica of the group, so that it can serve PD requests. Three replicas are
// voters, or five if there are at least seven nodes or five failure domains. They are spread over
// `domains`, and otherwise keep a majority out of each site that the data can lose. The group
// shrinks only if it then survives the loss of a wider domain. Otherwise it keeps surplus voters,
// such as those that the cluster was bootstrapped with, and a voter that is down stays until
// another node replaces it.
//
// `nodes` are all nodes but tombstones, and `leader` is the group's current leader.
std::optional<GroupStep> NextGroupStep(const store::Region& group, PeerId leader,
                                       const std::vector<GroupNode>& nodes,
                                       const placement::FailureDomains& domains = {});

}  // namespace rutile::schedule
