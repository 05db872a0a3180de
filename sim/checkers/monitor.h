#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "env/sim/world.h"
#include "sim/checkers/gc_notice_checker.h"
#include "sim/checkers/merge_checker.h"
#include "sim/cluster/cluster.h"
#include "store/region/region.h"

namespace rutile::sim {

// Periodically inspects all nodes from outside and checks these invariants:
// - A group has at most one leader per term.
// - Replicas that have applied the same index have applied the same entry there and hold the same
//   state (state machine safety).
// - applied <= committed <= last, and committed never decreases while a process runs.
// - No replica is poisoned, that is, has found one of its own invariants broken.
// - No two regions on a node overlap, and at the end every key is in exactly one region.
//
// It also drives GcNoticeChecker and MergeChecker. Not thread-safe: it runs in the events of the
// simulated world.
class Monitor {
 public:
  // `world` and `cluster` must outlive the monitor, which must not be destroyed before the world
  // has stopped. `notice` is the safe point delay in GcWorker::Options.
  Monitor(World& world, Cluster& cluster, Duration interval, Duration notice = {});

  void Start();
  // Stops polling the replicas' Raft status, which is expensive. Call it if a CoreOracle watches
  // the cluster, because that checks the same invariants after every step.
  void LeaveRaftToOracle() { checks_raft_ = false; }
  // Announces that a test poisons this replica on purpose.
  void ExpectPoisoned(PeerId peer) { poisoned_.insert(peer); }
  // Marks the node as permanently lost, so that it is not checked again. Also forgets the leaders
  // and states seen so far, because unsafe recovery may continue the groups with a different
  // history.
  void MarkLost(std::size_t node);
  // Checks all nodes that are up once.
  void Poll();
  // Checks the state of one group on one node, if the node is up.
  void CheckReplicaState(std::size_t node, RegionId group);
  // Returns whether all nodes are up, all members of every group have applied the same entries, and
  // no other node has anything left of the group. The newest descriptor on any node defines the
  // members. Nodes in `lost` need not be up. One that is up may be the leader, so the others must
  // match it.
  bool HasConverged(const std::set<std::size_t>& lost = {});
  // Describes the regions that have no leader, and where their replicas are.
  std::string DescribeLeaderless() const;
  // Describes why HasConverged() last failed, and the last applied entry seen on each node.
  std::string Describe() const;

  const std::vector<std::string>& problems() const { return problems_; }
  // Returns the number of distinct (group, applied index) states that were hashed.
  std::uint64_t states() const { return states_.size(); }
  std::size_t merges() const { return merge_.merges(); }

 private:
  struct Applied {
    Term term = {};
    std::uint64_t hash = 0;
  };

  void CheckEngine(std::size_t node);
  void CheckMerge(std::size_t node, const store::Region& region);
  // Compares the replica's state with what other nodes had at the same applied index. Unless
  // `always` is set, it skips unchanged states and samples large ones.
  void CompareState(std::size_t node, const store::Region& region, const engine::Snapshot& snapshot,
                    bool always = false);
  // `can_repair` is true if every region has enough other replicas to repair damaged data.
  bool MembersAgree(const store::Region& region, const std::set<std::size_t>& lost,
                    bool can_repair);
  // Checks that every user key on the node belongs to one of the node's regions.
  void CheckOrphanedData(std::size_t node, const engine::Snapshot& snapshot);
  // Returns the newest descriptor of each group among the nodes that are up.
  std::map<RegionId, store::Region> NewestDescriptors() const;
  void OnStatus(std::size_t node, std::uint64_t boot, const store::ReplicaStatus& status);
  void ReportProblem(const std::string& what);

  World& world_;
  Cluster& cluster_;
  const Duration interval_;
  GcNoticeChecker notice_;
  MergeChecker merge_;
  std::map<std::pair<RegionId, Term>, PeerId> leaders_;
  std::map<std::pair<RegionId, Index>, Applied> states_;
  // The last applied entry seen, by group and node.
  std::map<std::pair<RegionId, std::size_t>, LogId> applied_;
  std::set<std::size_t> lost_;
  std::set<PeerId> poisoned_;
  bool checks_raft_ = true;
  std::uint64_t polls_ = 0;
  // The newest poll for which each node has returned its replica status.
  std::map<std::size_t, std::uint64_t> last_answered_poll_;
  // The boot count of the machine and the commit index, as last seen for each replica.
  std::map<std::pair<RegionId, PeerId>, std::pair<std::uint64_t, Index>> committed_;
  // A group's state is compared only at indexes that are multiples of its stride.
  std::map<RegionId, std::uint64_t> strides_;
  std::string divergence_;  // Why HasConverged() last returned false.
  std::vector<std::string> problems_;
};

}  // namespace rutile::sim
