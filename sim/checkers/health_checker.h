#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "env/sim/world.h"
#include "node/health/health.h"
#include "sim/cluster/cluster.h"

namespace rutile::sim {

// Compares the health that the nodes report with the true state of the cluster.
//
// It reads the true state directly from all machines and replicas, without routes or reports. No
// node may report a healthy cluster once a defect has lasted for kMaxDelay. Clock skew is left out
// of the comparison, because clocks are still skewed when a run ends.
//
// Not thread-safe: it runs in the events of the simulated world.
class HealthChecker {
 public:
  static constexpr Duration kMaxDelay = Seconds(20);

  // Returns what a node reports. Tests replace it to show that wrong reports are noticed.
  using Report = std::function<node::Health(std::size_t node)>;

  // The world and the cluster must outlive the checker, and the checker must outlive the world's
  // events.
  HealthChecker(World& world, Cluster& cluster, Report report = nullptr);

  // Starts to check several times per second.
  void Start();
  // Runs the world until every node reports the true state, and records a problem if a node does
  // not within `limit`. All faults must have ended.
  void AwaitAgreement(Duration limit);

  const std::vector<std::string>& problems() const { return problems_; }

 private:
  // When a defect was first seen. A machine's clock may stand still while it is paused.
  struct Onset {
    Duration in_world = {};
    std::vector<Instant> on_machines = {};
  };
  using Defects = std::set<std::string>;
  // The index that a voter has yet to apply, by region, peer and the leader's term.
  using ApplyTargets = std::map<std::tuple<RegionId, PeerId, Term>, Index>;

  class ElectionWatcher;

  void WatchElections();
  // Ends the region's outage or lack of voters, even if that recurs before the next poll.
  void OnLeader(const store::Region& region);
  void Poll();
  bool IsMember(std::size_t node);
  Defects FindDefects();
  std::vector<store::LeaseState> FindLeaders();
  void CheckReplicas(const store::LeaseState& leader, std::uint64_t wanted, ApplyTargets* targets,
                     Defects* defects);
  // Returns a problem that the node reports, or nullopt if it reports a healthy cluster.
  std::optional<std::string> ReportedProblem(std::size_t node) const;

  World& world_;
  Cluster& cluster_;
  const Report report_;
  // The current defects, by description.
  std::map<std::string, Onset> defects_;
  ApplyTargets apply_targets_;
  std::optional<std::string> leaderless_key_;  // The first key that had no leader when last seen.
  // One watcher for each process, by node and boot count.
  std::map<std::pair<std::size_t, std::uint64_t>, std::shared_ptr<ElectionWatcher>> watchers_;
  std::vector<std::string> problems_;
};

}  // namespace rutile::sim
