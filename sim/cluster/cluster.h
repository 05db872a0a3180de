#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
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
#include "placement/cluster/labels.h"
#include "sim/cluster/control_guard.h"

namespace rutile::node {
class PeerRouter;
}

namespace rutile::rpc {
class Methods;
}

namespace rutile::sim {

class StatusLookups;

// A cluster of production nodes, with their logs and engines, on simulated machines. A node's
// process can be killed at any time and restarted from its disk. Nodes are identified by an index
// from 0; the store id is that index plus one.
//
// Not thread-safe: used on the simulation thread.
class Cluster {
 public:
  struct Options {
    std::vector<Machine::Options> machines = {};  // One per node.
    // The number of nodes that bootstrap the cluster; the others join later. Zero means all nodes.
    std::size_t founders = 0;
    // The initial number of replicas of the user data. Zero means one on every founder.
    std::size_t replicas = 0;
    LinkOptions network = {};
    store::ReplicaOptions replica = {};
    wal::Options wal = {};
    kv::Imports::Options imports = {};
    // Whether imports have their own executors, as in production. Only SSTs need them.
    bool has_import_executors = false;
    std::size_t feed_memory_bytes = std::size_t{256} << 20;
    bool keeps_raw_history = false;  // The setting `raw-history`, on all nodes from the start.
    kv::GcWorker::Options gc = {};
    schedule::RegionSplitter::Options split = {};
    // The balancer is disabled by default; a MembershipChanger moves replicas instead.
    schedule::Balancer::Options balance = {.plan_interval = {}};
    txn::MemoryLocks::Options memory_locks = {};
    std::size_t apply_threads = 1;
    // Whether blocking steps and maintenance have their own executors, as in production. A node
    // with several apply threads always has them.
    bool has_blocking_executors = false;
    std::size_t log_streams = 1;
    // Whether each restart changes the number of log streams, between one and log_streams.
    bool log_streams_change = false;
    // Whether nodes write a disk probe file every second, as in production. These writes consume
    // some of the injected disk faults.
    bool probes_disks = false;
    // Whether nodes route around broken links, as in production. Without that, a cut link stays cut
    // for Raft, as it does when no third node can help.
    bool has_detours = true;
    LogLevel log_level = LogLevel::kWarn;
    std::function<void(const std::string&)> log = {};  // Receives the log lines of all nodes.
    std::string name = "sim";                          // The cluster id is derived from it.
    // If set, this adds further calls to each node that starts.
    std::function<void(node::Node&, rpc::Methods*)> register_calls = {};
    // If set, this opens a node's engine instead of the memory engine. DamageSst() has no effect on
    // it. The node keeps its external SSTs in `files`.
    std::function<Result<std::unique_ptr<engine::KvEngine>>(std::size_t node, FileSystem& files)>
        open_engine = {};
    // The labels that each node starts with. Nodes beyond the end of the list have none.
    std::vector<placement::Labels> labels = {};
    // The nodes and placement know the label `zone` by this name. With another one, Topology
    // replaces the default rule.
    std::string zone_label = placement::kZoneLabel;
  };

  Cluster(World& world, Options options);
  ~Cluster();
  Cluster(const Cluster&) = delete;
  Cluster& operator=(const Cluster&) = delete;

  // Sets the factory of observers for the Raft cores of replicas that are opened from now on. It is
  // called with the node, the region and the peer id, and may return null. The observers that it
  // returns must outlive the cluster.
  using CoreObserver = std::function<raft::Observer*(std::size_t node, RegionId, PeerId)>;
  void SetCoreObserver(CoreObserver observer) { core_observer_ = std::move(observer); }

  // Adds an observer that sees every write to any node's engine.
  using WriteObserver = std::function<void(std::size_t node, const engine::WriteBatch&)>;
  void AddWriteObserver(WriteObserver observer) { write_observers_.push_back(std::move(observer)); }

  // Starts the process of a node that is down. Recovery runs in a later event and takes simulated
  // time. Does nothing if the node has not joined yet or was removed.
  void Start(std::size_t node);
  // Adds a node that is not a founder to the cluster, retrying until that succeeds, and then starts
  // it.
  void Join(std::size_t node);
  // Returns the number of nodes that bootstrapped the cluster. They have the lowest indexes.
  std::size_t founders() const { return spec_.members.size(); }
  // Returns the replication factor that the cluster was bootstrapped with.
  std::size_t replicas() const { return options_.replicas == 0 ? founders() : options_.replicas; }
  bool has_joined(std::size_t node) const { return processes_[node].has_joined; }
  // Sets the node's store state in placement, retrying until that succeeds.
  void SetState(std::size_t node, placement::StoreState state);
  // Returns whether the node has learned of its removal from the cluster and stopped permanently.
  bool was_removed(std::size_t node) const { return processes_[node].was_removed; }
  // Kill() and CutPower() end the node's process if it is running. Call them from events of the
  // world, not from the node's own tasks.
  void Kill(std::size_t node);
  void CutPower(std::size_t node, Loss loss = Loss::kAny);
  // Damages an SST of the node's engine and gives it a unique name.
  void DamageSst(std::size_t node, engine::DamagedSst sst);
  // Damages an SST around one of the engine's records. `choice` selects the record and the kind of
  // damage.
  void DamageRecord(std::size_t node, std::size_t choice);
  // If the node has damaged SSTs that it has not dropped, kills it and makes them readable again.
  void RestoreSsts(std::size_t node);
  // From now on, a node's damaged SSTs become readable again when apply needs the last copy of a
  // key.
  using IsLastCopy =
      std::function<bool(std::size_t node, engine::ColumnFamily, std::string_view key)>;
  void RestoreSstsForApply(IsLastCopy is_last_copy) { is_last_copy_ = std::move(is_last_copy); }
  // From now on, damaged replicas ignore the limits of their logs while `is_needed` returns true.
  void KeepDamagedLogsIf(std::function<bool()> is_needed) {
    keeps_damaged_logs_ = std::move(is_needed);
  }
  // Returns the ranges that a running node cannot scan.
  std::vector<engine::UnreadableRange> UnreadableRanges(std::size_t node) const;
  // Returns the number of damaged SSTs and lost ranges that are not repaired yet.
  std::size_t unrepaired_damage(std::size_t node) const;
  // Sets the headroom that the engine reports, until the process ends. At zero, the apply executors
  // of user regions stall. Does nothing if the node is down.
  void SetWriteHeadroom(std::size_t node, std::optional<std::uint64_t> bytes);
  // Cuts the power during the `changes`-th modification of the disk from now.
  void CutPowerAfter(std::size_t node, std::uint64_t changes);

  std::size_t size() const { return processes_.size(); }
  StoreId store(std::size_t node) const { return StoreId(node + 1); }
  // Returns the placement leader, or else placement on any node that is up. Returns null if all
  // nodes are down.
  placement::Placement* AnyPlacement();
  // Returns null while the node is down or recovering.
  node::Node* node(std::size_t node);
  bool is_up(std::size_t node) const { return processes_[node].node != nullptr; }
  // Returns how often the node has come up. A start whose recovery does not finish is not counted.
  std::uint64_t times_up(std::size_t node) const { return processes_[node].times_up; }
  // Returns the executor that handles client requests, which stands for a server's RPC threads. The
  // node must be up.
  Executor& requests(std::size_t node) { return *processes_[node].requests; }
  // Returns the node's RPC methods, to be called on that executor. The node must be up.
  const rpc::Methods& services(std::size_t node) const;
  // Makes the node's process own `object` until Release(), or until the process ends. It is then
  // destroyed before the node's services. The node must be up.
  void Adopt(std::size_t node, std::shared_ptr<void> object);
  void Release(std::size_t node, const void* object);
  // Map between nodes and their client addresses. NodeAt() requires a known address.
  const std::string& address(std::size_t node) const { return nodes_[node].address; }
  std::size_t NodeAt(std::string_view address) const;
  const std::string& zone_label() const { return options_.zone_label; }
  // Returns the labels that the node is started with, before the zone's is renamed.
  placement::Labels labels(std::size_t node) const {
    return node < options_.labels.size() ? options_.labels[node] : placement::Labels();
  }
  // Makes every read of the node miss the caches, or stops doing so.
  void SetCold(std::size_t node, bool is_cold) { *processes_[node].is_cold = is_cold; }
  Machine& machine(std::size_t node) { return *processes_[node].machine; }
  bool has_detours() const { return options_.has_detours; }
  SimNetwork& network() { return network_; }

  // Returns the violations that the cluster itself detects: a node that stopped or could not
  // recover although its disk did not fail, and blocking work on a control executor.
  const std::vector<std::string>& violations() const { return violations_; }
  // Allows the node's current process to stop, because a disk fault is about to be injected.
  void ExpectFailure(std::size_t node) { processes_[node].may_fail = true; }
  // Marks the node's disk as damaged. From now on the node may stop and refuse to start.
  void ExpectDamage(std::size_t node) { damaged_.insert(node); }
  std::uint64_t capacity_bytes(std::size_t node) const {
    return options_.machines[node].disk.capacity_bytes;
  }

 private:
  struct Services;  // The RPC services of a running process.
  // A node's machine and the process that runs on it.
  struct Process {
    std::unique_ptr<Machine> machine;
    std::unique_ptr<SimLogSink> sink;
    std::unique_ptr<Logger> logger;
    std::shared_ptr<engine::DamagedSsts> damage = std::make_shared<engine::DamagedSsts>();
    // The following fields belong to the running process.
    std::unique_ptr<ControlGuard> control = {};
    std::unique_ptr<DirectoryLock> lock = {};
    std::shared_ptr<node::PeerRouter> router = {};
    std::unique_ptr<node::Node> recovered = {};  // Recovered, but not started yet.
    std::unique_ptr<node::Node> node = {};
    // This is a shared_ptr only because Services is an incomplete type outside cluster.cc.
    std::shared_ptr<Services> services = {};
    std::vector<std::shared_ptr<void>> adopted = {};
    Executor* requests = nullptr;
    bool may_fail = false;  // See ExpectFailure().
    std::optional<std::uint64_t> write_headroom = {};
    std::unique_ptr<bool> is_cold = std::make_unique<bool>(false);
    // The following fields survive restarts.
    std::uint64_t times_up = 0;
    bool has_joined = false;
    bool was_removed = false;
  };

  // Executes a placement command on any node that is up, retrying until it succeeds, and then calls
  // `then`.
  void ExecuteWithRetry(placement::Command command, std::function<void()> then,
                        const std::shared_ptr<bool>& is_done = std::make_shared<bool>(false));
  void OnRemoved(std::size_t node);
  // Loads the node's identity, or creates it at the first start. A founder's identity is derived
  // from the cluster specification.
  Result<node::Identity> IdentityOf(std::size_t node, FileSystem& files);
  node::ClusterSpec SpecFor(std::size_t node) const;
  // Returns the number of log streams for the node's current start.
  std::size_t LogStreamCount(std::size_t node);
  void Recover(std::size_t node);
  store::StoreExecutors NewExecutors(std::size_t node);
  node::PeerRouter& NewRouter(std::size_t node, Executor& executor);
  Status Open(std::size_t node);
  // Makes a node that has recovered serve.
  void Serve(std::size_t node);
  Result<std::unique_ptr<engine::KvEngine>> OpenMemoryEngine(std::size_t node);
  Result<std::unique_ptr<engine::KvEngine>> OpenEngine(std::size_t node);
  // Called when the node's disk has failed or the node cannot start.
  void OnFailure(std::size_t node, const Status& status);
  void ClearProcess(std::size_t node);

  World& world_;
  const Options options_;
  const std::vector<placement::Member> nodes_;  // All nodes, including those yet to join.
  const node::ClusterSpec spec_;                // The initial cluster.
  SimNetwork network_;
  std::vector<Process> processes_;
  std::unique_ptr<StatusLookups> status_lookups_;  // The first lookup creates it.
  CoreObserver core_observer_;
  std::vector<WriteObserver> write_observers_;
  IsLastCopy is_last_copy_;
  std::function<bool()> keeps_damaged_logs_ = [] { return false; };
  std::vector<std::string> violations_;
  std::set<std::size_t> damaged_;  // See ExpectDamage().
  std::size_t damaged_ssts_ = 0;   // The number of SSTs damaged so far, used to name them.
  // The violations reported so far, so that they are not repeated at every restart.
  std::set<std::string> reported_violations_;
};

}  // namespace rutile::sim
