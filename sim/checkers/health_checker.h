#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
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
// node may call the cluster healthy once a defect has lasted for kMaxDelay. Clocks that are off are
// left out of the comparison, because a run ends with them as they are.
class HealthJudge {
 public:
  static constexpr Duration kMaxDelay = Seconds(20);

  // Returns what a node reports. Tests replace it to show that wrong reports are noticed.
  using Report = std::function<node::Health(std::size_t node)>;

  // The world and the cluster outlive the judge, and the judge outlives the world's events.
  HealthJudge(World& world, Cluster& cluster, Report report = nullptr);

  // Looks a few times a second from now on.
  void Start();
  // Runs the world, in which all faults must be over, until every node reports the true state. A
  // node that does not within `limit` is a problem.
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
  using Goals = std::map<std::tuple<RegionId, PeerId, Term>, Index>;

  void Look();
  bool IsMember(std::size_t node);
  Defects FindDefects();
  std::vector<store::GateState> FindLeaders();
  void CheckReplicas(const store::GateState& leader, std::uint64_t wanted, Goals* goals,
                     Defects* defects);
  // Returns a problem that the node reports, or nothing if it reports a healthy cluster.
  std::optional<std::string> ComplaintOf(std::size_t node) const;

  World& world_;
  Cluster& cluster_;
  const Report report_;
  std::map<std::string, Onset> defects_;
  Goals goals_;
  std::vector<std::string> problems_;
};

}  // namespace rutile::sim
