#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/status.h"
#include "engine/memory/damaged_engine.h"
#include "env/sim/machine.h"
#include "env/sim/sim_log.h"
#include "env/sim/sim_network.h"
#include "env/sim/world.h"
#include "node/bootstrap/cluster_spec.h"
#include "node/node.h"
#include "sim/cluster/control_guard.h"

namespace rutile::rpc {
class Methods;
}

namespace rutile::sim {

// A whole cluster in one world: real nodes, with their logs and engines, on simulated machines. A
// node's process may be killed at any time and started again on its disk.
class Cluster {
 public:
  struct Options {
    std::vector<Machine::Options> machines = {};  // One a node.
    std::size_t founders = 0;  // With so many of them the cluster begins; zero: with all.
    std::size_t replicas = 0;  // On how many nodes the user's data begin; zero: on all.
    LinkOptions network = {};
    store::ReplicaOptions replica = {};
    wal::Options wal = {};
    kv::GarbageCollector::Options garbage = {};
    schedule::RegionSplitter::Options split = {};
    schedule::Balancer::Options balance = {
        .plan_every = {}};  // An Operator moves replicas instead.
    txn::MemoryLocks::Options memory_locks = {};
    std::size_t log_streams = 1;
    bool log_streams_change = false;  // From start to start, from one up to log_streams.
    // Nodes write a probe file every second, as real ones do. It takes part of the injected faults.
    bool probes_disks = false;
    LogLevel log_level = LogLevel::kWarn;
    std::function<void(const std::string&)> log = {};  // Gets every line.
  };

  Cluster(World& world, Options options);
  ~Cluster();
  Cluster(const Cluster&) = delete;
  Cluster& operator=(const Cluster&) = delete;

  // Says who looks on at the core of each replica that is opened from now on: called with the
  // node, its group and the replica's id. May give null. What it gives outlives the cluster.
  using CoreObserver = std::function<raft::Observer*(std::size_t node, RegionId, PeerId)>;
  void SetCoreObserver(CoreObserver observer) { core_observer_ = std::move(observer); }

  // Says who looks on at what the engines of members write. Likewise.
  using WriteObserver = std::function<void(std::size_t node, const engine::WriteBatch&)>;
  void AddWriteObserver(WriteObserver observer) { write_observers_.push_back(std::move(observer)); }

  // Begins the process of a node that is down. Its recovery is an event that takes time. Does
  // nothing for one that has not joined yet, or was removed.
  void Start(std::size_t node);
  // A node that is no founder asks to be one of the cluster until it is, and starts then.
  void Join(std::size_t node);
  std::size_t founders() const { return spec_.members.size(); }
  bool has_joined(std::size_t node) const { return processes_[node].has_joined; }
  // Likewise, until it is known what is to become of it.
  void SetState(std::size_t node, placement::StoreState state);
  // It was told that it is none of the cluster any more, and stopped for good.
  bool was_removed(std::size_t node) const { return processes_[node].was_removed; }
  // Both end it if it runs. Call them from events of the world, not from the node's own tasks.
  void Kill(std::size_t node);
  void CutPower(std::size_t node, Loss loss = Loss::kAny);
  // Damages an SST of the node's engine, and names it.
  void DamageSst(std::size_t node, engine::DamagedSst sst);
  // Damages an SST around one of the engine's records. `choice` decides which, and how.
  void DamageRecord(std::size_t node, std::size_t choice);
  // Returns the number of damaged SSTs and lost ranges that are not repaired yet.
  std::size_t damaged_records(std::size_t node) const;
  // The power goes during the `changes`-th change of the disk from now.
  void CutPowerAfter(std::size_t node, std::uint64_t changes);

  std::size_t size() const { return processes_.size(); }
  StoreId store(std::size_t node) const { return StoreId(node + 1); }
  // On the node that leads it, if one does; null while all are down.
  placement::Placement* AnyPlacement();
  // Null while the node is down or recovers.
  node::Node* node(std::size_t node);
  bool is_up(std::size_t node) const { return processes_[node].node != nullptr; }
  // Where requests of clients arrive, as the threads of a server. Requires the node to be up.
  Executor& requests(std::size_t node) { return *processes_[node].requests; }
  // What the node serves, on that executor. Requires it to be up.
  const rpc::Methods& services(std::size_t node) const;
  // By which clients know the nodes. The second requires that there is such a node.
  const std::string& address(std::size_t node) const { return nodes_[node].address; }
  std::size_t NodeAt(std::string_view address) const;
  Machine& machine(std::size_t node) { return *processes_[node].machine; }
  SimNetwork& network() { return network_; }

  // What must never happen on its own: a node that cannot recover, or that stopped although its
  // disk did not fail.
  const std::vector<std::string>& violations() const { return violations_; }
  // The disk of this node is going to fail, so its node may stop. Forgotten with the process.
  void ExpectFailure(std::size_t node) { processes_[node].may_fail = true; }
  // What lies on the disk of this node is damaged: it may stop, and not start again, for good.
  void ExpectDamage(std::size_t node) { damaged_.insert(node); }
  std::uint64_t capacity_bytes(std::size_t node) const {
    return options_.machines[node].disk.capacity_bytes;
  }

 private:
  struct Services;  // Of a process.
  struct Process {
    std::unique_ptr<Machine> machine;
    std::unique_ptr<SimLogSink> sink;
    std::unique_ptr<Logger> logger;
    std::shared_ptr<engine::DamagedRanges> damage = std::make_shared<engine::DamagedRanges>();
    // Of the running process.
    std::unique_ptr<ControlGuard> control = {};
    std::unique_ptr<DirectoryLock> lock = {};
    std::unique_ptr<node::Node> recovered = {};  // Not begun yet.
    std::unique_ptr<node::Node> node = {};
    std::shared_ptr<Services> services =
        {};  // Shared for its deleter only: it is known in cluster.cc.
    Executor* requests = nullptr;
    bool may_fail = false;
    // Of the node, whatever process.
    bool has_joined = false;
    bool was_removed = false;
  };

  // Has any node that is up carry out a command of placement's, again and again until one has.
  void Order(placement::Command command, std::function<void()> then);
  void OnRemoved(std::size_t node);
  // Whose data a node has: a founder's follow from the specification.
  Result<node::Identity> IdentityOf(std::size_t node, FileSystem& files);
  node::ClusterSpec SpecFor(std::size_t node) const;
  // With how many streams of its log the node starts now.
  std::size_t StreamsOf(std::size_t node);
  void Recover(std::size_t node);
  store::Store::Executors NewExecutors(std::size_t node);
  Status Open(std::size_t node);
  Result<std::unique_ptr<engine::KvEngine>> OpenEngine(std::size_t node);
  // The node's disk has failed, or it cannot start.
  void OnFailure(std::size_t node, const Status& status);
  void Forget(std::size_t node);

  World& world_;
  const Options options_;
  const std::vector<placement::Member> nodes_;  // That there are or may be.
  const node::ClusterSpec spec_;                // What it begins with.
  SimNetwork network_;
  std::vector<Process> processes_;
  CoreObserver core_observer_;
  std::vector<WriteObserver> write_observers_;
  std::vector<std::string> violations_;
  std::set<std::size_t> damaged_;
  std::size_t damaged_ssts_ = 0;   // Numbers them.
  std::set<std::string> stopped_;  // What was said once is not said at every further start.
};

}  // namespace rutile::sim
