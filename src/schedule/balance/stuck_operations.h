#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/diagnostics/problem.h"
#include "base/time.h"
#include "schedule/balance/cluster_info.h"
#include "schedule/plan/cluster_view.h"
#include "schedule/plan/planner.h"

namespace rutile::schedule {

// Explains why a move, a drain or a decommission makes no progress.
//
// Each Why method returns a clause for the administrator, or an empty string if the operation is
// progressing or queued. Regions and stores are given by their indexes in the ClusterInfo.
class StuckOperations {
 public:
  using StoreIndex = ClusterView::StoreIndex;

  // A move with a known obstacle is stuck after this time.
  static constexpr Duration kBlockedMoveTime = Seconds(30);
  // Any move is stuck after this time plus one second for each MiB of the region.
  static constexpr Duration kSlowMoveTime = Seconds(120);

  // `cluster` must outlive the object.
  explicit StuckOperations(const ClusterInfo& cluster)
      : cluster_(cluster), planner_(cluster.view, cluster.in_progress) {}

  std::string WhyMoveIsStuck(const Operator& move) const;
  // REQUIRES: the region has a replica on a store that is down or being decommissioned.
  std::string WhyReplicaStays(std::uint32_t region) const;
  // REQUIRES: the region's leader is on a store that is being drained.
  std::string WhyLeaderStays(std::uint32_t region) const;
  // Unlike the other methods, this one also describes a wait that is expected to end. REQUIRES: the
  // store is being decommissioned and is no longer in any route.
  std::string WhyEmptyNodeStays(StoreIndex store, bool is_placement_voter) const;

  // Returns one problem for all stuck moves, and one for each node whose drain or decommission is
  // stuck. Transient obstacles, such as an election, are left out.
  std::vector<Problem> Problems() const;

 private:
  enum class Role : std::uint8_t { kLeader, kReplica };

  const std::string& NameOf(StoreIndex store) const { return cluster_.stores[store].info.name; }
  // Returns why the store cannot take on the role, as in "n2 is disconnected".
  std::string ObstacleAt(StoreIndex store, Role role) const;
  std::string WhyNoQuorum(std::uint32_t region) const;
  std::string WhyNoMembershipChange(std::uint32_t region) const;
  std::string WhyNoTarget(std::uint32_t region) const;
  std::optional<Problem> StuckMoves() const;
  std::optional<Problem> StuckNode(StoreIndex store) const;

  const ClusterInfo& cluster_;
  const Planner planner_;
};

}  // namespace rutile::schedule
