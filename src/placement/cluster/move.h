#pragma once

#include <cstddef>
#include <cstdint>

#include "base/ids.h"

namespace rutile::placement {

// The highest replication factor that a cluster can be configured with.
inline constexpr std::size_t kMaxReplicas = 7;
// The most replicas that placement rules can ask for, including learners.
inline constexpr std::size_t kMaxRuleReplicas = 11;

// The action that a scheduling operator performs on a region. The values are stored on disk as part
// of a Move.
enum class OperatorKind : std::uint8_t {
  kAdd = 0,
  kReplace = 1,
  kRemove = 2,
  kLead = 3,   // Transfers leadership.
  kMerge = 4,  // Merges the region into its right neighbor.
  // These two need cluster version 7.
  kAddLearner = 5,  // Adds a learner, and then removes the replica on `from`, if there is one.
  kDemote = 6,  // Makes the voter on `from` a learner, and the replica on `to`, if any, a voter.
};

// An operator in progress that adds, replaces or removes a replica. It stays in the replicated
// state until it has finished, so that the next placement leader can complete it.
struct Move {
  OperatorKind kind = OperatorKind::kReplace;
  StoreId from = {};
  StoreId to = {};
  PeerId peer = {};  // The id of the new peer.

  friend bool operator==(const Move&, const Move&) = default;
};

}  // namespace rutile::placement
