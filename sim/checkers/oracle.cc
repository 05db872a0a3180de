#include "sim/checkers/oracle.h"

#include <algorithm>
#include <string>
#include <vector>

#include "sim/checkers/oracle_lease.h"
#include "store/store.h"

namespace rutile::sim {

void ObserverList::OnStart(const raft::CoreView& view, const raft::HardState& hard_state) {
  for (raft::Observer* observer : observers_) observer->OnStart(view, hard_state);
}
void ObserverList::OnInput(const raft::CoreView& view, const raft::CoreInput& input) {
  for (raft::Observer* observer : observers_) observer->OnInput(view, input);
}
void ObserverList::OnChange(const raft::CoreView& view, raft::CoreChange change) {
  for (raft::Observer* observer : observers_) observer->OnChange(view, change);
}
void ObserverList::OnProgress(const raft::CoreView& view, PeerId peer, Index match, Index next) {
  for (raft::Observer* observer : observers_) observer->OnProgress(view, peer, match, next);
}
void ObserverList::OnFinish(const raft::CoreView& view, const raft::Effects& effects) {
  for (raft::Observer* observer : observers_) observer->OnFinish(view, effects);
}
void ObserverList::OnLetGo(const raft::CoreView& view) {
  for (raft::Observer* observer : observers_) observer->OnLetGo(view);
}

// Asks the monitor to check a replica's state whenever its core learns that entries were applied.
class CoreOracle::StateObserver final : public raft::Observer {
 public:
  StateObserver(Simulation& simulation, std::size_t node, RegionId group)
      : simulation_(simulation), node_(node), group_(group) {}

  void OnInput(const raft::CoreView&, const raft::CoreInput& input) override {
    if (input.kind == raft::CoreInput::Kind::kApplied) {
      simulation_.monitor().CheckReplicaState(node_, group_);
    }
  }
  void OnStart(const raft::CoreView&, const raft::HardState&) override {}
  void OnChange(const raft::CoreView&, raft::CoreChange) override {}
  void OnProgress(const raft::CoreView&, PeerId, Index, Index) override {}
  void OnFinish(const raft::CoreView&, const raft::Effects&) override {}
  void OnLetGo(const raft::CoreView&) override {}

 private:
  Simulation& simulation_;
  const std::size_t node_;
  const RegionId group_;
};

// Checks all leases of a group whenever one of its cores commits as leader, and whenever a leader
// of an older term handles an input.
class CoreOracle::LeaseObserver final : public raft::Observer {
 public:
  LeaseObserver(Simulation& simulation, RegionId group) : simulation_(simulation), group_(group) {}

  void OnChange(const raft::CoreView& view, raft::CoreChange change) override {
    if (change != raft::CoreChange::kCommitted) return;
    newest_commit_term_ = std::max(newest_commit_term_, view.term);
    CheckLeases();
  }
  void OnInput(const raft::CoreView& view, const raft::CoreInput&) override {
    // An old leader might also acquire or extend a lease after a newer one has committed.
    if (view.role == raft::Role::kLeader && view.term < newest_commit_term_) CheckLeases();
  }
  void OnStart(const raft::CoreView&, const raft::HardState&) override {}
  void OnProgress(const raft::CoreView&, PeerId, Index, Index) override {}
  void OnFinish(const raft::CoreView&, const raft::Effects&) override {}
  void OnLetGo(const raft::CoreView&) override {}

 private:
  // Checks that the leader of the parent region that this group was split from can no longer serve
  // reads of this group's keys.
  void CheckParentLeases() {
    if (++parent_checks_ > kMaxParentChecks || group_ < store::kFirstUserRegion) return;
    Cluster& cluster = simulation_.cluster();
    std::shared_ptr<const store::Region> own;
    std::vector<std::pair<std::size_t, store::LeaseState>> leased;
    for (std::size_t i = 0; i < cluster.size(); ++i) {
      if (!cluster.is_up(i)) continue;
      for (store::LeaseState& lease : cluster.node(i)->store().ListLeaseStates()) {
        if (lease.region->id == group_ && !lease.region->IsUninitialized()) own = lease.region;
        if (lease.region->id < store::kFirstUserRegion || lease.region->id == group_) continue;
        if (!lease.lease_until || cluster.machine(i).clock().Now() >= *lease.lease_until) continue;
        leased.emplace_back(i, std::move(lease));
      }
    }
    for (const auto& [node, lease] : leased) {
      const bool is_older = own != nullptr && lease.region->epoch.version < own->epoch.version;
      if (!is_older || !lease.region->Contains(own->start_key)) continue;
      simulation_.ReportViolation("R4: at " + std::to_string(ToSeconds(simulation_.world().Now())) +
                                  " s: node " + std::to_string(node + 1) + " has a lease for " +
                                  ToString(*lease.region) + ", and " + ToString(*own) + " commits");
    }
  }

  void CheckLeases() {
    CheckParentLeases();
    std::vector<LeaseHolder> holders;
    Cluster& cluster = simulation_.cluster();
    for (std::size_t i = 0; i < cluster.size(); ++i) {
      if (!cluster.is_up(i)) continue;
      const auto lease = cluster.node(i)->store().GetLeaseState(group_);
      if (!lease || !lease->lease_until) continue;
      if (cluster.machine(i).clock().Now() >= *lease->lease_until) continue;
      holders.push_back({.node = i, .term = lease->term});
    }
    if (const auto broken = OverlappingLease(newest_commit_term_, holders)) {
      simulation_.ReportViolation("at " + std::to_string(ToSeconds(simulation_.world().Now())) +
                                  " s: group " + ToString(group_) + ": " + *broken);
    }
  }

  Simulation& simulation_;
  const RegionId group_;
  Term newest_commit_term_ = {};  // The newest term in which a leader has committed.
  static constexpr int kMaxParentChecks = 100;
  int parent_checks_ = 0;
};

CoreOracle::CoreOracle() = default;
CoreOracle::~CoreOracle() = default;

void CoreOracle::InitGroup(Simulation& simulation, RegionId id, Group& group) {
  const auto report = [&simulation](const std::string& problem) {
    simulation.ReportViolation("at " + std::to_string(ToSeconds(simulation.world().Now())) +
                               " s: " + problem);
  };
  group.oracle = std::make_unique<GroupOracle>("group " + ToString(id), report);
  group.leases = std::make_unique<LeaseObserver>(simulation, id);
  group.recorder = std::make_unique<TraceRecorder>(
      id, [this, report, id, write = simulation.options().trace](const TraceEvent& event) {
        if (write) write(event);
        if (const auto violation = checker_.Check(event)) {
          report("the trace violates the Raft protocol: group " + ToString(id) + " " + *violation);
        }
      });
}

raft::Observer* CoreOracle::WatchCore(Simulation& simulation, std::size_t node, RegionId group,
                                      PeerId) {
  std::unique_ptr<ObserverList>& list = lists_[{node, group}];
  if (list != nullptr) return list.get();
  Group& watched = groups_[group];
  if (watched.oracle == nullptr) InitGroup(simulation, group, watched);
  state_observers_.push_back(std::make_unique<StateObserver>(simulation, node, group));
  list = std::make_unique<ObserverList>(
      std::vector<raft::Observer*>{watched.oracle.get(), watched.recorder.get(),
                                   watched.leases.get(), state_observers_.back().get()});
  return list.get();
}

std::uint64_t CoreOracle::compared() const {
  std::uint64_t sum = 0;
  for (const auto& [id, group] : groups_) sum += group.oracle->compared();
  return sum;
}

}  // namespace rutile::sim
