#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "placement/cluster/labels.h"

namespace rutile::placement {

struct LabelConstraint {
  enum class Op : std::uint8_t { kIn = 0, kNotIn = 1, kExists = 2, kNotExists = 3 };
  std::string key = {};
  Op op = Op::kIn;
  std::vector<std::string> values = {};

  friend auto operator<=>(const LabelConstraint&, const LabelConstraint&) = default;
};

// The replicas that a placement rule asks for, without its name and its keys.
struct ReplicaRule {
  // A voter may lead, a leader should, a follower votes but should not lead, and a learner does not
  // vote.
  enum class Role : std::uint8_t { kVoter = 0, kLeader = 1, kFollower = 2, kLearner = 3 };
  Role role = Role::kVoter;
  std::size_t count = 0;
  std::vector<LabelConstraint> constraints = {};
  std::vector<std::string> location_labels = {};  // The failure domains, widest first.
  // It is empty or one of `location_labels`. No two of the rule's replicas may share that domain.
  std::string isolation_level = {};

  // Returns whether a store with these labels may hold one of the replicas.
  bool Matches(const Labels& labels) const;

  friend auto operator<=>(const ReplicaRule&, const ReplicaRule&) = default;
};

// The rules that apply to a key, in their order. Their counts add up to at most kMaxRuleReplicas.
using Policy = std::vector<ReplicaRule>;

}  // namespace rutile::placement
