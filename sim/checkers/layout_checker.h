#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/key_range.h"
#include "placement/rules/policy.h"
#include "store/region/region.h"

namespace rutile::sim {

// A group of placement rules for one key range.
struct RuleBundle {
  KeyRange range = {};
  bool overrides = true;
  placement::Policy rules = {};
};
using RuleBundles = std::map<std::int64_t, RuleBundle>;  // The key is the group's index.

// A region as its leader sees it.
struct LedRegion {
  store::Region region = {};
  std::size_t leader = 0;  // The node.

  friend bool operator==(const LedRegion&, const LedRegion&) = default;
};

// Returns an empty string for a node without a zone.
std::string ZoneOf(const placement::Labels& labels);
std::set<std::size_t> VotingNodes(const store::Region& region);
bool KeepsQuorum(const store::Region& region, const std::set<std::size_t>& stopped);

// Judges where the replicas of a region are. They must follow the placement rules if the nodes
// allow that, and survive the loss of any zone where docs/internals/placement.md guarantees it.
//
// It shares no logic with the scheduler: it computes no score, and searches all assignments of
// nodes to rules instead. Not thread-safe.
class LayoutChecker {
 public:
  struct Options {
    std::map<std::size_t, placement::Labels> nodes = {};  // Those that can hold replicas.
    std::size_t replicas = 3;                             // The count of the default rule.
    RuleBundles bundles = {};
    bool allows_extra_learners = false;  // An operator may have added some.
  };

  explicit LayoutChecker(Options options) : options_(std::move(options)) {}

  // Returns what is wrong with a user region or placement's group, or an empty string.
  std::string Check(const LedRegion& led);
  // Returns whether the scheduler is certain to satisfy all rules on these nodes.
  bool AreRulesGuaranteed();

 private:
  std::set<std::string> Boundaries() const;
  placement::Policy PolicyAt(const std::string& key) const;
  bool IsPossible(const placement::Policy& policy, bool must_survive);
  bool Follows(const LedRegion& led, const placement::Policy& policy) const;
  // With one rule, any layout that survives a zone counts. With several, it must be one move away.
  bool MustSurvive(const store::Region& region, placement::Policy policy);
  std::string CheckZones(const store::Region& region, const placement::Policy& policy);

  const Options options_;
  std::map<std::pair<placement::Policy, bool>, bool> possible_;  // The results of IsPossible().
};

}  // namespace rutile::sim
