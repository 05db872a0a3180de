#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/diagnostics/problem.h"
#include "base/status.h"
#include "base/task.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "kv/bulk/raw_snapshots.h"
#include "kv/consistency/consistency_checker.h"
#include "kv/gc/compaction_filter.h"
#include "kv/gc/gc_worker.h"
#include "kv/raw/raw_kv.h"
#include "kv/txn/txn_kv.h"
#include "node/bootstrap/cluster_spec.h"
#include "node/bootstrap/identity.h"
#include "node/status_json.h"
#include "placement/placement.h"
#include "placement/tso/cluster_clock.h"
#include "schedule/scheduler.h"
#include "store/store.h"
#include "wal/log_streams.h"
#include "wal/wal.h"

namespace rutile::node {

// The version that stores report. Clients allow features by it.
inline constexpr const char* kReportedVersion = "8.5.0";

class HealthMonitor;

// One node: a store with its regions, and placement's replica, put together from options and an
// environment. It knows no flags, no gRPC and no signals, and has no globals, so that several fit
// into one process.
//
// Calls are safe from any thread unless they say otherwise. Stop() before the environment's
// executors are shut down; destroy after that.
class Node {
 public:
  struct Options {
    ClusterSpec cluster = {};
    Identity identity = {};
    store::ReplicaOptions replica = {};
    kv::RawLimits raw = {};
    kv::TxnLimits txn = {};
    kv::GarbageCollector::Options garbage = {};
    kv::ReplicaComparison::Options comparison = {};
    schedule::RegionSplitter::Options split = {};
    schedule::Balancer::Options balance = {};
    // See placement::Heartbeats::Options.
    std::uint64_t cluster_version = placement::cluster_version::kNewest;
    std::string zone = {};
    bool is_encrypted = false;
    wal::Options wal = {};
  };
  struct Environment {
    const Clock& clock;  // Goes on while the machine sleeps.
    Random& random;
    FileSystem& files;
    Transport& transport;
    store::Store::Executors executors;
    Executor& requests;  // Where requests go on that had to wait for others.
    Logger& logger;
    // Opens the key-value engine in the node's directory.
    std::function<Result<std::unique_ptr<engine::KvEngine>>()> open_engine;
    // The disk has failed: stop the process. Any thread.
    std::function<void(const Status&)> on_failure;
    // As store::Store::Observer's.
    std::function<void(const wal::LogWriter::BatchReport&)> on_log_batch = {};
    // How many requests of clients have come in so far. Any thread.
    std::function<std::uint64_t()> requests_so_far = [] { return std::uint64_t{0}; };
    // See placement::Membership::Options. Both run on the control executor and must not block.
    std::function<void(const std::vector<placement::Member>&)> on_nodes = [](const auto&) {};
    std::function<void()> on_removed = [] {};
    // See store::Store::Observer::of_core.
    std::function<raft::Observer*(RegionId region, PeerId peer)> core_observer = {};
    // Supplies the process's part of the status. Called on any thread.
    std::function<ProcessStatus()> process_status = [] { return ProcessStatus(); };
    FileSystem* probe_files = nullptr;  // See store::StoreParts.
  };

  // Recovers what the directory holds. The log gets as many streams as it has executors. Blocking;
  // on the caller's thread.
  static Result<std::unique_ptr<Node>> Open(Options options, Environment environment);
  ~Node();
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  void Start();
  // Takes over what can change while it runs: the limits of keys, values and scans, the size of
  // regions, the balancer's times, and the notice for garbage.
  void Reconfigure(const Options& options);
  // Asks `to` to lead a region that is led here, with the locks of transactions that stand in
  // memory; see store::Store::TransferLeadership.
  void TransferLeadership(RegionId region, PeerId to);
  schedule::RegionSplitter& splitter() { return scheduler_->splitter(); }
  // From now on the node hands leadership of its regions to others, as far as they can take it.
  // Returns at once.
  void Drain();
  // Whether it leads anything that others can lead.
  bool CanHandOver() const;
  // Answers no further requests.
  void Stop();
  // Makes the engine's data durable so that the next start has less to redo. Blocking; after the
  // executors have stopped.
  Status Flush();
  // Likewise of the engine: rewrites what is durable, and leaves out what nobody needs.
  Status Compact(engine::Family family, const engine::Bounds& bounds);

  const Identity& identity() const { return options_.identity; }
  const ClusterSpec& cluster() const { return options_.cluster; }
  store::Store& store() { return *store_; }
  kv::RawKv& raw() { return *raw_; }
  kv::RawCuts& cuts() { return *cuts_; }
  kv::TxnKv& txn() { return *txn_; }
  const kv::GarbageCollector& garbage() const { return *garbage_; }
  const kv::GarbageFilter& garbage_filter() const { return *garbage_filter_; }
  const kv::ReplicaComparison& comparison() const { return *comparison_; }
  placement::Placement& placement() { return *placement_; }
  // The cluster's time, by which what is served here lasts or expires.
  const Clock& cluster_clock() const { return cluster_clock_; }
  const engine::KvEngine& engine() const { return *engine_; }
  // Where components report problems, which become part of the cluster's health.
  ProblemRegistry& problems() { return problems_; }
  const HealthMonitor& health() const { return *health_; }

  // The state of this node as JSON: identity, members, and each replica with its cursors;
  // docs/operations/status.md. `done` runs on an executor of the node.
  void CollectStatus(UniqueFunction<void(std::string json)> done, StatusScope scope = {});
  // The whole cluster as this node knows it, and the same as JSON; see ClusterJson. Any thread.
  schedule::DrawnCluster Draw() const;
  schedule::RegionMerger& merger() { return scheduler_->merger(); }
  std::string DescribeCluster() const;

 private:
  Node(Options options, const Environment& environment);

  static Result<wal::LogStreams::Opened> OpenLogs(Options* options, const Environment& environment);
  store::Store::Observer ObserverOf(const Environment& environment);
  // Of a region, when the store opens its replica.
  std::unique_ptr<store::StateMachine> MachineOf(const store::Region& region);
  // What uses the store and placement.
  void OpenServices(const Environment& environment);
  void OpenUpkeep(const Environment& environment);  // Of regions, in the background.

  const Options options_;
  const Clock& clock_;
  placement::ClusterClock cluster_clock_;
  Executor& background_;  // Its tasks may block on the engine or the disk.
  const Instant started_;
  const std::function<ProcessStatus()> process_status_;
  ProblemRegistry problems_;
  schedule::PeerDisks peer_disks_;
  std::unique_ptr<engine::KvEngine> engine_;
  std::shared_ptr<kv::GarbageFilter> garbage_filter_;
  // Also while no replica of placement's is here: on a node that joins it comes later.
  const std::shared_ptr<placement::StateMachine> placement_state_ =
      std::make_shared<placement::StateMachine>();
  std::unique_ptr<store::Store> store_;
  std::unique_ptr<kv::RawKv> raw_;
  std::unique_ptr<kv::RawCuts> cuts_;
  std::unique_ptr<placement::Placement> placement_;
  std::unique_ptr<kv::TxnKv> txn_;
  std::unique_ptr<schedule::Scheduler> scheduler_;
  std::unique_ptr<HealthMonitor> health_;
  std::unique_ptr<kv::GarbageCollector> garbage_;
  std::shared_ptr<kv::ReplicaComparison> comparison_;
};

}  // namespace rutile::node
