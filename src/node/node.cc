#include "node/node.h"

#include <algorithm>
#include <utility>

#include "kv/kv_state_machine.h"
#include "node/admission_control.h"
#include "node/bootstrap/engine_reset.h"
#include "node/change_capture.h"
#include "node/feeds_json.h"
#include "node/fence_keeper.h"
#include "node/health/health_monitor.h"
#include "node/status/cluster_builder.h"
#include "node/status/node_builder.h"
#include "node/status/status_codec.h"
#include "placement/gc_pause.h"
#include "placement/keyspace/keyspace_gc.h"
#include "placement/tso/time_leap.h"
#include "placement/tso/timekeeper.h"
#include "store/disk/disk_monitor.h"
#include "store/replica/replica.h"
#include "store/store.h"

namespace rutile::node {

namespace {

// Forwards the calls of placement's replica to a state machine that the node owns, so that the
// state outlives the replica. It also keeps the cluster version in the file IDENTITY and the write
// fences current.
class SharedStateMachine final : public store::StateMachine {
 public:
  SharedStateMachine(std::shared_ptr<placement::StateMachine> machine, FileSystem& files,
                     engine::KvEngine& engine, FenceKeeper& fences, Identity identity)
      : machine_(std::move(machine)),
        files_(files),
        engine_(engine),
        fences_(fences),
        identity_(std::move(identity)) {}
  Result<store::WriteOutcome> Apply(LogId id, std::string_view command,
                                    store::ApplyBatch& batch) override {
    RUTILE_RETURN_IF_ERROR(RecordVersion(placement::ClusterVersionFor(command)));
    Result<store::WriteOutcome> outcome = machine_->Apply(id, command, batch);
    RUTILE_RETURN_IF_ERROR(fences_.OnApplied(*machine_->View()));
    return outcome;
  }
  std::vector<store::DataRange> Ranges(const store::Region& region) const override {
    return machine_->Ranges(region);
  }
  Status Load(engine::KvEngine& engine) override {
    RUTILE_RETURN_IF_ERROR(machine_->Load(engine));
    RUTILE_RETURN_IF_ERROR(fences_.OnApplied(*machine_->View()));
    return RecordVersion(placement::cluster_version::kFirst);
  }

 private:
  Status RecordVersion(std::uint64_t at_least) {
    const std::uint64_t version = std::max(at_least, machine_->View()->cluster_version);
    const Status status = RecordClusterVersion(files_, version, &identity_);
    if (identity_.cluster_version >= placement::cluster_version::kBlobFiles) {
      engine_.AllowBlobFiles();
    }
    // A node must keep running on a full disk. The next command tries again.
    return status.code() == Code::kResourceExhausted ? Status() : status;
  }

  const std::shared_ptr<placement::StateMachine> machine_;
  FileSystem& files_;
  engine::KvEngine& engine_;
  FenceKeeper& fences_;
  Identity identity_;
};

// Returns a thread-safe function that tells whether the cluster has reached `version`.
auto VersionGate(const std::shared_ptr<placement::StateMachine>& state, std::uint64_t version) {
  return [state, version] { return state->View()->cluster_version >= version; };
}

// Returns a function that chooses the executor for the maintenance of a region.
auto MaintenanceExecutors(const Node::Environment& environment) {
  return [executors = environment.executors](RegionId region) -> Executor& {
    return executors.MaintenanceFor(region);
  };
}

bool MayRemoveExpiredKeys(const placement::State& state, const Clock& cluster_clock) {
  return state.cluster_version >= placement::cluster_version::kExpiredKeyRemoval &&
         !placement::HasTimeLeaptRecently(state, cluster_clock.WallMillis());
}

// Returns the executor for tasks that must not block. It is optional; see store::StoreExecutors.
Executor& ControlExecutor(const Node::Environment& environment) {
  const store::Store::Executors& executors = environment.executors;
  return executors.control != nullptr ? *executors.control : *executors.background;
}

// Passes the last of `count` consecutive fresh timestamps to `done`.
void GetTimestamps(placement::Placement& placement, std::uint32_t count, kv::TimestampDone done) {
  placement.timestamp_relay().GetBatch(
      count, [done = std::move(done)](Result<placement::Timestamp> timestamp) mutable {
        if (!timestamp.ok()) return done(timestamp.status());
        done(mvcc::Timestamp(timestamp.value().Compose()));
      });
}

// A full disk is reported from the DiskGuard, also when the engine is blocked by it.
std::vector<Problem> DiskStallProblems(const store::DiskMonitor& disk, const std::string& node) {
  const std::string activity = disk.stall().activity;
  if (disk.condition() != store::DiskCondition::kStalled || activity.empty()) return {};
  return {{.kind = "disk_stalled",
           .severity = Problem::Severity::kNotReady,
           .what = "the disk of node " + node + " is stalled (" + activity + " was blocked)",
           .action = "check the device and the kernel log; other nodes lead until it recovers"}};
}

}  // namespace

Node::Node(Options options, const Environment& environment)
    : options_(std::move(options)),
      clock_(environment.clock),
      cluster_clock_(environment.clock),
      background_(*environment.executors.background),
      started_(environment.clock.Now()),
      process_status_(environment.process_status),
      changes_(std::make_unique<ChangeCapture>()),
      fences_(std::make_unique<FenceKeeper>(environment.files, environment.clock,
                                            ControlExecutor(environment))) {
  changes_->taps = std::make_shared<kv::ChangeTaps>(options_.feed_memory_bytes);
}

Node::~Node() {
  if (collectors_.gc_filter != nullptr) collectors_.gc_filter->Close();
}

Result<wal::LogStreams::Opened> Node::OpenLogs(Options* options, const Environment& environment) {
  Identity& identity = options->identity;
  const wal::LogStreams::Count count{.recorded = identity.log_streams,
                                     .wanted = environment.executors.log.size()};
  RUTILE_ASSIGN_OR_RETURN(
      wal::LogStreams::Opened opened,
      wal::LogStreams::Open(environment.files, options->wal, count, [&](std::size_t streams) {
        identity.log_streams = streams;
        return SaveIdentity(environment.files, identity);
      }));
  if (count.recorded != count.wanted) {
    RUTILE_LOG(environment.logger, kInfo, "the number of WAL streams has changed",
               {"before", std::to_string(count.recorded)}, {"now", std::to_string(count.wanted)});
  }
  if (opened.dropped_tail_bytes > 0) {
    RUTILE_LOG(environment.logger, kInfo, "dropped an unacknowledged tail of the WAL",
               {"bytes", std::to_string(opened.dropped_tail_bytes)});
  }
  for (const auto& [region, log] : opened.regions) {
    RUTILE_RETURN_IF_ERROR(CheckOwner(identity, options->cluster, log.peer));
  }
  return opened;
}

store::Store::Observer Node::MakeStoreObserver(const Environment& environment) {
  store::Store::Observer observer;
  observer.on_failure = [on_failure = environment.on_failure](const Status& status) {
    on_failure(status);
  };
  observer.on_region_changed = [this](const store::Replica& replica) {
    if (replica.raft().is_leader()) placement_->heartbeats().ReportSoon(replica.region_id());
  };
  observer.on_datagram = [this](StoreId from, const store::Datagram& datagram) {
    if (datagram.channel == HealthMonitor::kChannel) {
      health_->OnReport(from, datagram.payload);
    } else if (datagram.channel == AdmissionControl::kChannel) {
      admission_->OnDatagram(from, datagram.payload);
    } else if (datagram.channel == schedule::Balancer::kChannel) {
      scheduler_->balancer().OnOperatorStep(datagram.payload);
    } else {
      placement_->OnDatagram(from, datagram);
    }
  };
  observer.on_fenced_message = [this](StoreId from) {
    placement_->heartbeats().NotifyRemoved(from);
  };
  observer.known_stores = [this] {
    std::vector<StoreId> stores;
    for (const placement::StoreStatus& one : placement_->Stores()) {
      stores.push_back(one.info.id);
    }
    return stores;
  };
  observer.on_log_batch = environment.on_log_batch;
  observer.raft_observer_for = environment.raft_observer_for;
  return observer;
}

Result<std::unique_ptr<Node>> Node::Open(Options options, Environment environment) {
  // With fewer than three nodes, the others have no majority that could rebuild this one.
  const bool has_peers = options.cluster.members.size() >= 3;
  RUTILE_ASSIGN_OR_RETURN(
      OpenedEngine engine,
      OpenOrResetEngine(environment.files, environment.open_engine, has_peers, environment.logger));
  RUTILE_ASSIGN_OR_RETURN(wal::LogStreams::Opened opened, OpenLogs(&options, environment));
  std::unique_ptr<Node> node(new Node(std::move(options), environment));
  const Options& own = node->options_;
  node->engine_ = std::move(engine.engine);
  node->collectors_.gc_filter = std::make_shared<kv::GcCompactionFilter>(*node->engine_);
  node->engine_->SetCompactionFilter(node->collectors_.gc_filter);
  node->OpenAdmission(environment);

  const auto has_version = std::bind_front(&VersionGate, node->placement_state_);
  const std::vector<store::Region> initial = own.cluster.InitialRegions();
  store::ReplicaOptions replica = own.replica;
  replica.write_cutoff = node->fences_->enforced().cutoff();
  RUTILE_ASSIGN_OR_RETURN(
      node->store_,
      store::Store::Open(
          {.id = own.identity.store,
           .replica = std::move(replica),
           .long_reads = own.long_reads,
           .make_state_machine =
               std::bind_front(&Node::NewStateMachine, node.get(), std::ref(environment.files)),
           .has_node_leases = has_version(placement::cluster_version::kManyRegions),
           .has_large_entries = has_version(placement::cluster_version::kLargeEntries),
           .check_quorum_space =
               std::bind_front(&schedule::PeerDisks::CheckQuorumSpace, &node->peer_disks_),
           .has_check_records = has_version(placement::cluster_version::kCheckRecords),
           .has_sst_snapshots = has_version(placement::cluster_version::kSstSnapshots),
           .engine_history = engine.history},
          {.clock = environment.clock,
           .random = environment.random,
           .files = environment.files,
           .transport = environment.transport,
           .engine = *node->engine_,
           .executors = environment.executors,
           .logger = environment.logger,
           .data_watcher = node->collectors_.gc_filter.get(),
           .probe_files = environment.probe_files},
          std::move(opened), initial, node->MakeStoreObserver(environment)));

  const std::uint64_t process = environment.random.Next();
  node->OpenPlacement(&environment, process);
  node->OpenServices(environment);
  node->OpenBackgroundWorkers(environment, process);
  RUTILE_RETURN_IF_ERROR(node->OpenImports(environment, process));
  if (engine.history == store::EngineHistory::kRebuilding) {
    FinishEngineResetLater(*node->store_, environment.files, *environment.executors.background,
                           environment.logger);
  }
  return node;
}

void Node::OpenPlacement(Environment* environment, std::uint64_t process) {
  const Identity& own = options_.identity;
  placement::Placement::Options options{
      .cluster = own.cluster,
      .membership = {.self = {.id = own.store,
                              .name = own.name,
                              .address = options_.cluster.Find(own.store)->address,
                              .version = kReportedVersion},
                     .initial_nodes = options_.cluster.members,
                     .replicas = options_.cluster.replicas,
                     .on_nodes = std::move(environment->on_nodes),
                     .on_removed = std::move(environment->on_removed)},
      .heartbeats = {.labels = options_.labels,
                     .is_encrypted = options_.is_encrypted,
                     .cluster_version = options_.cluster_version,
                     .on_fence_revision =
                         [this](std::uint64_t revision) {
                           fences_->OnHeartbeat(revision, *placement_);
                         }},
      .process = process};
  placement_ = std::make_unique<placement::Placement>(
      std::move(options), *store_, *placement_state_, cluster_clock_,
      placement::Placement::Executors{.control = ControlExecutor(*environment),
                                      .requests = environment->requests});
}

std::unique_ptr<store::StateMachine> Node::NewStateMachine(FileSystem& files,
                                                           const store::Region& region) {
  if (region.id == store::kPlacementRegion) {
    return std::make_unique<SharedStateMachine>(placement_state_, files, *engine_, *fences_,
                                                options_.identity);
  }
  return std::make_unique<kv::KvStateMachine>(region, changes_->taps, collectors_.expiry_index);
}

void Node::OpenAdmission(const Environment& environment) {
  admission_ = std::make_unique<AdmissionControl>(
      admission::Controller::Options{.max_bytes = options_.admission_bytes},
      AdmissionControl::Deps{.clock = clock_,
                             .engine = *engine_,
                             .requests = environment.requests,
                             .control = ControlExecutor(environment)});
}

void Node::OpenServices(const Environment& environment) {
  OpenTimestampedWrites(environment);
  kv::TimestampedWrites* const writes = changes_->timestamped_writes.get();
  kv::TxnLimits txn_limits = options_.txn;
  txn_limits.locks.has_waits_per_key =
      VersionGate(placement_state_, placement::cluster_version::kWaitsPerKey);
  txn_limits.scheduler.hints_enabled =
      VersionGate(placement_state_, placement::cluster_version::kLastChangeHints);
  txn_ = std::make_unique<kv::TxnKv>(*store_, environment.requests, txn_limits, Timestamps(),
                                     writes, options_.identity.api);
  raw_ =
      std::make_unique<kv::RawKv>(*store_, placement_->timekeeper().trusted_clock(), options_.raw,
                                  options_.identity.api, writes, &txn_->scheduler());
  TaskPool* exports = environment.executors.low_priority;
  if (exports == nullptr) exports = environment.executors.reads;
  bulk_.raw_snapshots = std::make_unique<kv::RawSnapshots>(
      kv::RawSnapshots::Options{.is_encoded = options_.identity.api == codec::ApiVersion::kV2},
      kv::RawSnapshots::Deps{.store = *store_,
                             .engine = *engine_,
                             .writes = raw_->hold(),
                             .executor = environment.requests,
                             .clock = placement_->timekeeper().trusted_clock(),
                             .timestamped_writes = writes,
                             .exports = exports != nullptr ? exports : &background_});
  OpenFeeds(environment);
}

void Node::OpenTimestampedWrites(const Environment& environment) {
  const auto timestamps = [this](std::uint32_t count, kv::TimestampDone done) {
    GetTimestamps(*placement_, count, std::move(done));
  };
  const auto is_supported = VersionGate(placement_state_, placement::cluster_version::kChangeFeeds);
  const auto refresh_version = [this](UniqueFunction<void(Status)> done) {
    placement_->CurrentView(
        [done = std::move(done)](const auto& state) mutable { done(state.status()); });
  };
  changes_->timestamped_writes = std::make_shared<kv::TimestampedWrites>(
      kv::TimestampedWrites::Options(),
      kv::TimestampedWrites::Deps{.store = *store_,
                                  .executor = environment.requests,
                                  .timestamps = timestamps,
                                  .is_supported = is_supported,
                                  .refresh_version = refresh_version});
  changes_->raw_history_starter =
      std::make_shared<kv::RawHistoryStarter>(*store_, *changes_->timestamped_writes, background_);
  store_->Watch(changes_->raw_history_starter);
}

kv::TimestampSource Node::Timestamps() {
  return [this](kv::TimestampDone done) { GetTimestamps(*placement_, 1, std::move(done)); };
}

void Node::OpenFeeds(const Environment& environment) {
  const auto safe_point = [state = placement_state_] {
    return mvcc::Timestamp(placement::EffectiveGcSafePoint(*state->View()));
  };
  const auto is_supported = [this] { return changes_->timestamped_writes->is_supported(); };
  changes_->feed_reads = std::make_unique<PoolShare>(store_->read_pool());
  changes_->feeds = std::make_unique<feed::Feeds>(
      feed::Options{.memory_bytes = options_.feed_memory_bytes},
      feed::Feeds::Deps{
          .store = *store_,
          .engine = *engine_,
          .taps = *changes_->taps,
          .concurrency = txn_->concurrency(),
          .statuses = txn_->statuses(),
          .timestamped_writes = *changes_->timestamped_writes,
          .executor = environment.feeds != nullptr ? *environment.feeds : background_,
          .logger = environment.logger,
          .timestamps = Timestamps(),
          .safe_point = safe_point,
          .is_supported = is_supported,
          .keeps_raw_history = [this] { return raw_->keeps_history(); },
          .now_seconds =
              [this] { return placement_->timekeeper().trusted_clock().ExpirySeconds(); },
          .are_raw_keys_encoded = options_.identity.api == codec::ApiVersion::kV2,
          .reads = changes_->feed_reads.get()});
}

feed::Feeds& Node::feeds() { return *changes_->feeds; }

const kv::TimestampedWrites& Node::timestamped_writes() const {
  return *changes_->timestamped_writes;
}

Status Node::OpenImports(const Environment& environment, std::uint64_t process) {
  std::vector<Executor*> executors = environment.imports;
  if (executors.empty()) executors.push_back(&background_);
  const auto all_nodes_ingest_ssts =
      VersionGate(placement_state_, placement::cluster_version::kIngestion);
  bulk_.imports = std::make_shared<kv::Imports>(
      options_.imports, kv::Imports::Deps{.store = *store_,
                                          .engine = *engine_,
                                          .files = environment.files,
                                          .raw_writes = raw_->hold(),
                                          .executors = std::move(executors),
                                          .all_nodes_ingest_ssts = all_nodes_ingest_ssts,
                                          .random = process,
                                          .ttl_clock = &placement_->timekeeper().trusted_clock(),
                                          .timestamped_writes = changes_->timestamped_writes.get(),
                                          .fences = &fences_->enforced()});
  return bulk_.imports->Open();
}

void Node::OpenGcWorker(const Environment& environment) {
  const auto safe_point = [this] {
    return mvcc::Timestamp(placement::EffectiveGcSafePoint(*placement_state_->View()));
  };
  const auto is_paused = [this] { return placement::IsGcPaused(*placement_state_->View()); };
  const auto confirm = [this](UniqueFunction<void(bool)> done) {
    placement_->CurrentView([done = std::move(done)](const auto& view) mutable {
      done(view.ok() && !placement::IsGcPaused(*view.value()));
    });
  };
  const auto executor_for = MaintenanceExecutors(environment);
  kv::GcWorker::Options options = options_.gc;
  options.may_record = VersionGate(placement_state_, placement::cluster_version::kScanRecords);
  options.concurrent_regions =
      std::max(options.concurrent_regions, 2 * environment.executors.maintenance.size());
  collectors_.gc = std::make_unique<kv::GcWorker>(kv::GcWorker::Deps{.store = *store_,
                                                                     .engine = *engine_,
                                                                     .scheduler = txn_->scheduler(),
                                                                     .executor = background_,
                                                                     .clock = environment.clock,
                                                                     .logger = environment.logger,
                                                                     .safe_point = safe_point,
                                                                     .is_paused = is_paused,
                                                                     .confirm = confirm,
                                                                     .executor_for = executor_for},
                                                  options);
  problems_.AddSource([this, is_paused]() -> std::vector<Problem> {
    if (!is_paused() || !placement_->IsLeader()) return {};
    return {
        {.kind = "gc_paused",
         .severity = Problem::Severity::kWarning,
         .what = "GC is paused, because `br restore point` has made gc.ratio-threshold negative",
         .action = "once that restore has ended for good, post {\"gc.ratio-threshold\": 1.1} to "
                   "/config on a node's client port"}};
  });
}

void Node::OpenBackgroundWorkers(const Environment& environment, std::uint64_t process) {
  scheduler_ = std::make_unique<schedule::Scheduler>(
      options_.split, options_.balance,
      schedule::Scheduler::Deps{
          .store = *store_,
          .engine = *engine_,
          .transactions = txn_->scheduler(),
          .placement = *placement_,
          .peer_disks = peer_disks_,
          .control = ControlExecutor(environment),
          .background = background_,
          .requests = environment.requests,
          .clock = clock_,
          .cluster_clock = placement_->timekeeper().trusted_clock(),
          .logger = environment.logger,
          .problems = problems_,
          .api = options_.identity.api,
          .requests_so_far = environment.requests_so_far,
          .is_restoring =
              [this](RegionId region) { return bulk_.imports->restoring().Contains(region); },
          .list_diverged = [this] { return consistency_checker_->ListDiverged(); }});
  OpenGcWorker(environment);
  collectors_.expiry = std::make_shared<kv::ExpiryWorker>(kv::ExpiryWorker::Deps{
      .store = *store_,
      .index = *collectors_.expiry_index,
      .executor = background_,
      .cluster_clock = placement_->timekeeper().trusted_clock(),
      .api = options_.identity.api,
      .may_remove =
          [this] {
            // While a log is restored, a long value without its write record may look like a raw
            // pair.
            const auto state = placement_state_->View();
            return !placement::IsGcPaused(*state) && MayRemoveExpiredKeys(*state, cluster_clock_);
          },
      .may_record = VersionGate(placement_state_, placement::cluster_version::kScanRecords)});
  store_->Watch(collectors_.expiry);
  kv::ConsistencyChecker::Options checks = options_.consistency_checker;
  checks.has_check_records =
      VersionGate(placement_state_, placement::cluster_version::kCheckRecords);
  consistency_checker_ = std::make_shared<kv::ConsistencyChecker>(
      kv::ConsistencyChecker::Deps{.store = *store_,
                                   .engine = *engine_,
                                   .executor = background_,
                                   .clock = environment.clock,
                                   .logger = environment.logger,
                                   .executor_for = MaintenanceExecutors(environment),
                                   .process = process},
      checks);
  health_ = std::make_unique<HealthMonitor>(
      HealthMonitor::Deps{.store = *store_,
                          .placement = *placement_,
                          .problems = problems_,
                          .executor = ControlExecutor(environment),
                          .clock = clock_,
                          .logger = environment.logger,
                          .process = process,
                          .is_replicas_chosen = options_.cluster.replicas != 0,
                          .max_down_time = [this] { return scheduler_->max_down_time(); }});
  problems_.AddSource([this] { return placement_->timekeeper().Problems(); });
  problems_.AddSource([this] { return consistency_checker_->Problems(); });
}

void Node::Start() {
  placement_->Start(options_.cluster.InitialRegions());
  scheduler_->ResumeMerges();
  store_->Start();
  health_->Start();
  collectors_.gc->Start();
  collectors_.expiry->Start();
  admission_->Start(*store_, *placement_);
  changes_->raw_history_starter->SetEnabled(options_.raw.keeps_history);
  consistency_checker_->Start();
  scheduler_->Start();
  problems_.AddSource(
      [this] { return DiskStallProblems(store_->disk_monitor(), identity().name); });
}

void Node::Reconfigure(const Options& options) {
  raw_->SetLimits(options.raw);
  changes_->raw_history_starter->SetEnabled(options.raw.keeps_history);
  txn_->SetLimits(options.txn);
  scheduler_->Reconfigure(options.split, options.balance);
  background_.Post(
      [this, delay = options.gc.safe_point_delay] { collectors_.gc->SetSafePointDelay(delay); });
}

void Node::AwaitFence(std::string name, UniqueFunction<void(Status)> done) {
  placement_->CurrentView(
      [this, name = std::move(name), done = std::move(done)](const auto& view) mutable {
        if (!view.ok()) return done(view.status());
        const std::shared_ptr<const codec::FenceTable> table = fences_->enforced().table();
        const auto fence = std::ranges::find(table->fences, name, &codec::Fence::name);
        if (fence == table->fences.end()) return done({});
        fences_->AwaitProposedWrites(*store_, *fence, std::move(done));
      });
}

void Node::Drain() {
  placement_->heartbeats().AnnounceShutdown();
  scheduler_->balancer().StartEvictingLeaders();
}

bool Node::CanEvictLeader() const { return scheduler_->CanEvictLeader(); }

schedule::ClusterInfo Node::GetClusterInfo() const { return scheduler_->GetClusterInfo(uptime()); }

bool Node::IsDiverged(RegionId region) const {
  // A leader knows before its report has reached the scheduler.
  const auto is_region = [region](const store::LeaseState& led) {
    return led.region->id == region;
  };
  return scheduler_->IsDiverged(region) ||
         std::ranges::any_of(consistency_checker_->ListDiverged(), is_region);
}

std::string Node::DescribeCluster() const {
  return ToJson(BuildClusterStatus(*placement_, GetClusterInfo(), scheduler_->max_down_time(),
                                   health_->Evaluate(), scheduler_->load().History()));
}

void Node::TransferLeadership(RegionId region, PeerId to) {
  scheduler_->TransferLeadership(region, to, store::TransferReason::kRequest);
}

void Node::Stop() {
  admission_->Stop();
  store_->Stop();
}

store::RegionAccess& Node::regions() { return *store_; }

Status Node::Flush() { return engine_->Flush(); }

Status Node::Compact(engine::ColumnFamily family, const engine::Bounds& bounds) {
  return engine_->Compact(family, bounds);
}

void Node::CollectStatus(UniqueFunction<void(std::string json)> done, StatusScope scope) {
  auto respond = [this, scope, health = ToHealthStatus(health_->Evaluate()),
                  done = std::move(done)](std::vector<store::ReplicaStatus> replicas,
                                          ReplicaTotals idle) mutable {
    done(ToJson(BuildNodeStatus({.identity = options_.identity,
                                 .placement = *placement_,
                                 .disk = store_->disk(),
                                 .damage = store_->damage(),
                                 .replicas = std::move(replicas),
                                 .idle = idle,
                                 .uptime = uptime(),
                                 .engine = engine_->Statistics(),
                                 .gc = collectors_.gc->totals(),
                                 .filtered = collectors_.gc_filter->dropped(),
                                 .hot = scheduler_->load().HotRegions(),
                                 .scope = scope,
                                 .process = process_status_(),
                                 .health = std::move(health),
                                 .feeds_json = FeedsJson(feeds().GetStatistics())})));
  };
  if (!scope.ListsAll(store_->CountReplicas())) {
    return health_->brief_status().Collect(*store_, scope.region, std::move(respond));
  }
  store_->CollectStatus(
      [respond = std::move(respond)](std::vector<store::ReplicaStatus> replicas) mutable {
        respond(std::move(replicas), {});
      });
}

}  // namespace rutile::node
