#pragma once

#include <cstddef>
#include <map>
#include <set>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "env/sim/world.h"
#include "sim/cluster/cluster.h"
#include "store/region/region.h"
#include "store/replica/replica_status.h"

namespace rutile::sim {

// Keeps permanent faults within what replication can survive: every region retains a majority of
// its voters, and one readable copy of each key. The fault script cannot ensure that, because it is
// drawn before replicas move or fall behind.
//
// Not thread-safe: used on the simulation thread.
class Redundancy {
 public:
  // Must be created before any node starts, and must outlive the world's events.
  Redundancy(World& world, Cluster& cluster);

  // Returns whether every region keeps a majority if all of `nodes` are lost.
  bool SurvivesLossOf(const std::set<std::size_t>& nodes) const;
  // Returns whether one node has lost a key that another one cannot read, or may lose permanently.
  bool LacksKeyTwice();
  // From now on, makes damaged SSTs readable again if apply would otherwise give up a key that
  // another node has already lost. Other losses cannot be prevented, so damaged replicas also keep
  // their logs while two nodes lack a key: the last copy can catch up in no other way. Copies on
  // `expendable` nodes may be lost at any time, and do not count.
  void LimitLosses(std::set<std::size_t> expendable);
  // From now on, also makes damaged SSTs readable again if they hold the last copy of a key. SSTs
  // that a node has dropped stay lost.
  void ProtectLastCopies(std::set<std::size_t> expendable);

 private:
  using Replicas = std::map<std::size_t, store::ReplicaStatus>;  // The key is the node.

  void OnWrite(const engine::WriteBatch& batch);
  void PollCopies();
  void UpdateLostRanges();
  // Returns whether apply on `node` must not give up the damaged key.
  bool MustKeep(std::size_t node, engine::ColumnFamily family, std::string_view key);
  // Returns whether no other node is sure to have applied as much and to be able to read the key.
  bool IsLastCopy(std::size_t node, const engine::UnreadableRange& wanted) const;
  bool HasCopyOfEachKey(const Replicas& replicas) const;

  World& world_;
  Cluster& cluster_;
  bool protects_last_copies_ = false;
  std::set<std::size_t> expendable_;
  // The newest descriptor that any node has written, even if that node is down now.
  std::map<RegionId, store::Region> regions_;
  // The lost ranges of each node when it was last seen running.
  std::map<std::size_t, std::vector<engine::UnreadableRange>> lost_;
  // The responses to the last PollCopies().
  std::map<RegionId, Replicas> polled_;
  // The regions that had a key without a copy at the poll before that.
  std::set<RegionId> endangered_;
};

}  // namespace rutile::sim
