#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "raft/observer.h"
#include "sim/checkers/oracle_group.h"
#include "sim/simulation.h"
#include "sim/trace/trace_checker.h"
#include "sim/trace/trace_recorder.h"

namespace rutile::sim {

// Forwards every call to all of `observers`, in order. They must outlive the list.
class ObserverList final : public raft::Observer {
 public:
  explicit ObserverList(std::vector<raft::Observer*> observers)
      : observers_(std::move(observers)) {}

  void OnStart(const raft::CoreView& view, const raft::HardState& hard_state) override;
  void OnInput(const raft::CoreView& view, const raft::CoreInput& input) override;
  void OnChange(const raft::CoreView& view, raft::CoreChange change) override;
  void OnProgress(const raft::CoreView& view, PeerId peer, Index match, Index next) override;
  void OnFinish(const raft::CoreView& view, const raft::Effects& effects) override;
  void OnLetGo(const raft::CoreView& view) override;

 private:
  const std::vector<raft::Observer*> observers_;
};

// Attaches the Raft checkers to every group of a simulation. It gives each group a GroupOracle,
// replays the events of its cores with TraceChecker, compares replica states after every apply, and
// checks all leases whenever a leader commits. Not thread-safe: it runs on the simulation's thread.
class CoreOracle final : public SimulationObserver {
 public:
  CoreOracle();
  ~CoreOracle() override;

  raft::Observer* WatchCore(Simulation& simulation, std::size_t node, RegionId group,
                            PeerId peer) override;

  // Returns the number of individual comparisons that the group oracles have made.
  std::uint64_t compared() const;
  // Returns the number of core events that the trace checker has accepted.
  std::uint64_t traced() const { return checker_.events(); }

 private:
  class StateObserver;
  class LeaseObserver;
  struct Group {
    std::unique_ptr<GroupOracle> oracle;
    std::unique_ptr<TraceRecorder> recorder;
    std::unique_ptr<raft::Observer> leases;
  };

  void InitGroup(Simulation& simulation, RegionId id, Group& group);

  TraceChecker checker_;
  std::map<RegionId, Group> groups_;
  std::vector<std::unique_ptr<raft::Observer>> state_observers_;
  std::map<std::pair<std::size_t, RegionId>, std::unique_ptr<ObserverList>> lists_;
};

}  // namespace rutile::sim
