#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "base/random.h"
#include "env/sim/world.h"
#include "sim/checkers/layout_checker.h"
#include "sim/cluster/cluster.h"

namespace rutile::sim {

inline constexpr std::size_t kMaxSimulatedNodes = 30;

std::string ZoneName(std::uint64_t number);
// Returns labels for kMaxSimulatedNodes nodes, which take turns among `zones` zones.
std::vector<placement::Labels> EvenZones(std::size_t zones);
// Returns no labels, or those of two to five zones. The zones may be uneven, and two nodes may have
// no labels.
std::vector<placement::Labels> DrawLabels(Random& random);

// The names that the label of the zones may have.
inline constexpr std::array<const char*, 3> kZoneLabels = {placement::kZoneLabel, "dc", "hall"};

// Changes labels and placement rules as an operator would, and remembers them for the checkers. It
// repeats each request until placement has it. Not thread-safe: used on the simulation thread.
class Topology {
 public:
  // `world` and `cluster` must outlive it, and no event may run after it is destroyed.
  Topology(World& world, Cluster& cluster);

  void MoveToZone(std::size_t node, const std::string& zone);
  // Sets or deletes one of three overlapping bundles, as `choice` selects. The rules may be
  // unsatisfiable. They never ask for fewer voters than the default, which expendable nodes rely
  // on.
  void ChangeRules(std::uint64_t choice);
  // A bundle without rules deletes the group.
  void SetBundle(std::int64_t index, const RuleBundle& bundle);
  // Deletes bundles until the nodes that are not `absent` can satisfy the rest.
  void DeleteUnsatisfiable(const std::set<std::size_t>& absent);

  bool is_applied() const { return is_applied_; }
  placement::Labels labels(std::size_t node) const;
  LayoutChecker::Options Expectation(const std::set<std::size_t>& absent) const;
  // Lists the labels and the rules on one line.
  std::string Describe() const;

 private:
  bool replaces_default_rule() const { return cluster_.zone_label() != placement::kZoneLabel; }
  void OnChanged();
  void Reconcile();
  // These return whether there was nothing left to request.
  bool ReconcileLabels(placement::Placement& placement) const;
  bool ReconcileRules(placement::Placement& placement) const;

  World& world_;
  Cluster& cluster_;
  std::map<std::size_t, std::string> new_zones_;  // The key is the node.
  RuleBundles bundles_;
  std::set<std::string> groups_;  // All rule groups that were ever set.
  bool is_reconciling_ = false;
  bool is_applied_ = true;
};

}  // namespace rutile::sim
