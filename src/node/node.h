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
#include "kv/bulk/imports.h"
#include "kv/bulk/raw_snapshots.h"
#include "kv/consistency/consistency_checker.h"
#include "kv/gc/compaction_filter.h"
#include "kv/gc/expiry_worker.h"
#include "kv/gc/gc_worker.h"
#include "kv/raw/raw_kv.h"
#include "kv/txn/txn_kv.h"
#include "node/bootstrap/cluster_spec.h"
#include "node/bootstrap/identity.h"
#include "node/status/node_builder.h"
#include "placement/placement.h"
#include "placement/tso/cluster_clock.h"
#include "schedule/scheduler.h"
#include "store/liveness/transfer_reason.h"
#include "store/region_access.h"
#include "store/store_deps.h"
#include "store/store_observer.h"
#include "wal/log_streams.h"
#include "wal/wal.h"

namespace rutile::store {
class Store;
}

namespace rutile::feed {
class Feeds;
}  // namespace rutile::feed

namespace rutile::node {

// The TiKV version that stores report. Clients enable features based on it.
inline constexpr const char* kReportedVersion = "8.5.0";

struct ChangeCapture;
class AdmissionControl;
class FenceKeeper;
class HealthMonitor;

// One node: a store with its regions and a replica of placement, assembled from options and an
// environment. It knows nothing about flags, gRPC or signals and has no global state, so several
// nodes can run in one process.
//
// Methods are thread-safe unless they say otherwise. Call Stop() before the environment's executors
// are shut down, and destroy the node after that.
class Node {
 public:
  struct Options {
    ClusterSpec cluster = {};
    Identity identity = {};
    store::ReplicaOptions replica = {};
    kv::RawLimits raw = {};
    kv::TxnLimits txn = {};
    kv::Imports::Options imports = {};
    kv::GcWorker::Options gc = {};
    kv::ConsistencyChecker::Options consistency_checker = {};
    schedule::RegionSplitter::Options split = {};
    schedule::Balancer::Options balance = {};
    // The highest cluster version that this node agrees to; see placement::Heartbeats::Options.
    std::uint64_t cluster_version = placement::cluster_version::kNewest;
    placement::Labels labels = {};
    bool is_encrypted = false;
    wal::Options wal = {};
    std::size_t feed_memory_bytes = std::size_t{256} << 20;  // See feed::Options.
    store::LongReads::Options long_reads = {};
    // The limit for the requests that wait for admission; see admission::Controller.
    std::size_t admission_bytes = std::size_t{64} << 20;
  };
  // The dependencies of a node. Everything that is referenced must outlive the node.
  struct Environment {
    const Clock& clock;  // It keeps running while the machine is suspended.
    Random& random;
    FileSystem& files;
    Transport& transport;
    store::StoreExecutors executors;
    Executor& requests;  // Requests resume here after waiting for other requests.
    Logger& logger;
    // Opens the key-value engine in the node's directory.
    std::function<Result<std::unique_ptr<engine::KvEngine>>()> open_engine;
    // Called on any thread when the disk has failed. It must stop the process.
    std::function<void(const Status&)> on_failure;
    // See store::StoreObserver::on_log_batch.
    std::function<void(const wal::LogWriter::BatchReport&)> on_log_batch = {};
    // Returns the number of client requests received so far. Called on any thread.
    std::function<std::uint64_t()> requests_so_far = [] { return std::uint64_t{0}; };
    // See placement::Membership::Options. Both run on the control executor and must not block.
    std::function<void(const std::vector<placement::Member>&)> on_nodes = [](const auto&) {};
    std::function<void()> on_removed = [] {};
    // See store::StoreObserver::raft_observer_for.
    std::function<raft::Observer*(RegionId region, PeerId peer)> raft_observer_for = {};
    // Supplies the process's part of the status. Called on any thread.
    std::function<ProcessStatus()> process_status = [] { return ProcessStatus(); };
    FileSystem* probe_files = nullptr;  // See store::StoreDeps.
    // The executors of kv::Imports. If there are none, it uses the background executor.
    std::vector<Executor*> imports = {};
    Executor* feeds = nullptr;  // Runs the change feeds. It defaults to the background executor.
  };

  // Recovers the node from its data directory. The WAL gets one stream for each log executor.
  // Blocks the calling thread.
  static Result<std::unique_ptr<Node>> Open(Options options, Environment environment);
  ~Node();
  Node(const Node&) = delete;
  Node& operator=(const Node&) = delete;

  void Start();
  // Applies the options that can change at run time: the key, value and scan limits, raw history,
  // the region size, the balancer's delays, and the GC safe point delay.
  void Reconfigure(const Options& options);
  // Transfers the leadership of a region that this node leads to peer `to`, together with the
  // region's in-memory pessimistic locks; see store::Store::TransferLeadership.
  void TransferLeadership(RegionId region, PeerId to);
  schedule::RegionSplitter& splitter() { return scheduler_->splitter(); }
  // Starts moving all leaders to other nodes that can take them, and keeps doing so. Returns
  // immediately.
  void Drain();
  // Returns whether this node leads a region that another node could lead.
  bool CanEvictLeader() const;
  // Stops serving requests.
  void Stop();
  // Flushes the engine, so that the next start has less Raft log to replay. Blocks. REQUIRES: the
  // executors have stopped.
  Status Flush();
  // Manually compacts the flushed data of `family` within `bounds`, which drops obsolete records.
  // Blocks.
  Status Compact(engine::ColumnFamily family, const engine::Bounds& bounds);

  const Identity& identity() const { return options_.identity; }
  const ClusterSpec& cluster() const { return options_.cluster; }
  store::Store& store() { return *store_; }
  // Returns the same object as store(), for callers that only serve requests.
  store::RegionAccess& regions();
  AdmissionControl& admission() { return *admission_; }
  kv::RawKv& raw() { return *raw_; }
  kv::RawSnapshots& raw_snapshots() { return *bulk_.raw_snapshots; }
  kv::Imports& imports() { return *bulk_.imports; }
  kv::TxnKv& txn() { return *txn_; }
  const FenceKeeper& fences() const { return *fences_; }
  // Calls `done` once this node enforces the current fences, and no earlier write to the keys of
  // the fence `name` is under way here. It fails with kUnavailable if it should be repeated.
  void AwaitFence(std::string name, UniqueFunction<void(Status)> done);
  feed::Feeds& feeds();
  const kv::TimestampedWrites& timestamped_writes() const;
  const kv::GcWorker& gc() const { return *collectors_.gc; }
  const kv::ExpiryWorker& expiry() const { return *collectors_.expiry; }
  const kv::GcCompactionFilter& gc_filter() const { return *collectors_.gc_filter; }
  kv::ConsistencyChecker& consistency_checker() const { return *consistency_checker_; }
  placement::Placement& placement() { return *placement_; }
  // Returns the cluster-wide clock, which decides when TTLs and leases served by this node expire.
  const Clock& cluster_clock() const { return cluster_clock_; }
  const engine::KvEngine& engine() const { return *engine_; }
  // Where components report problems, which become part of the cluster's health.
  ProblemRegistry& problems() { return problems_; }
  Duration uptime() const { return clock_.Now() - started_; }
  const HealthMonitor& health() const { return *health_; }

  // Collects the status of this node as JSON: its identity, the cluster's members, and each replica
  // with its log cursors (docs/reference/status.md). `done` runs on one of the node's executors.
  void CollectStatus(UniqueFunction<void(std::string json)> done, StatusScope scope = {});
  // Returns this node's current view of the whole cluster.
  schedule::ClusterInfo GetClusterInfo() const;
  bool IsDiverged(RegionId region) const;
  Duration max_down_time() const { return scheduler_->max_down_time(); }
  schedule::RegionMerger& merger() { return scheduler_->merger(); }
  // Returns that view as JSON; see ClusterStatus.
  std::string DescribeCluster() const;
  const schedule::TrafficHistory& traffic() const { return scheduler_->load().traffic(); }
  schedule::KeyCounter& key_counter() { return scheduler_->key_counter(); }

 private:
  // What removes old versions and expired keys.
  struct Collectors {
    std::shared_ptr<kv::GcCompactionFilter> gc_filter;
    std::unique_ptr<kv::GcWorker> gc;
    std::shared_ptr<kv::ExpiryIndex> expiry_index = std::make_shared<kv::ExpiryIndex>();
    std::shared_ptr<kv::ExpiryWorker> expiry;
  };

  // What moves many keys out of the node and into it.
  struct Bulk {
    std::unique_ptr<kv::RawSnapshots> raw_snapshots;
    std::shared_ptr<kv::Imports> imports;
  };

  Node(Options options, const Environment& environment);

  // Opens the WAL. If the number of streams changes, this updates and saves `options->identity`.
  static Result<wal::LogStreams::Opened> OpenLogs(Options* options, const Environment& environment);
  store::StoreObserver MakeStoreObserver(const Environment& environment);
  // Creates the state machine for `region`. The store calls this when it opens a replica.
  std::unique_ptr<store::StateMachine> NewStateMachine(FileSystem& files,
                                                       const store::Region& region);
  // Creates the admission control, which needs the engine.
  void OpenAdmission(const Environment& environment);
  // Creates placement, which needs the store. It takes the callbacks out of `*environment`.
  void OpenPlacement(Environment* environment, std::uint64_t process);
  // Creates the request handlers that depend on the store and on placement.
  void OpenServices(const Environment& environment);
  void OpenTimestampedWrites(const Environment& environment);
  void OpenFeeds(const Environment& environment);
  // Returns a source of timestamps from placement's TSO.
  kv::TimestampSource Timestamps();
  // `process` is a random number that identifies this process.
  Status OpenImports(const Environment& environment, std::uint64_t process);
  void OpenGcWorker(const Environment& environment);
  // Creates the scheduler, the GC workers, the consistency checker and the health monitor.
  void OpenBackgroundWorkers(const Environment& environment, std::uint64_t process);

  const Options options_;
  const Clock& clock_;
  placement::ClusterClock cluster_clock_;
  Executor& background_;  // Its tasks may block on the engine or the disk.
  const Instant started_;
  const std::function<ProcessStatus()> process_status_;
  ProblemRegistry problems_;
  schedule::PeerDisks peer_disks_;
  std::unique_ptr<engine::KvEngine> engine_;
  // Placement's state exists even while this node has no replica of the placement group. A joining
  // node gets that replica later.
  const std::shared_ptr<placement::StateMachine> placement_state_ =
      std::make_shared<placement::StateMachine>();
  const std::unique_ptr<ChangeCapture> changes_;
  const std::unique_ptr<FenceKeeper> fences_;
  std::unique_ptr<AdmissionControl> admission_;
  std::unique_ptr<store::Store> store_;
  std::unique_ptr<kv::RawKv> raw_;
  Bulk bulk_;
  std::unique_ptr<placement::Placement> placement_;
  std::unique_ptr<kv::TxnKv> txn_;
  std::unique_ptr<schedule::Scheduler> scheduler_;
  std::unique_ptr<HealthMonitor> health_;
  Collectors collectors_;
  std::shared_ptr<kv::ConsistencyChecker> consistency_checker_;
};

}  // namespace rutile::node
