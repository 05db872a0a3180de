#include "node/node.h"

#include <utility>

#include "kv/kv_state_machine.h"
#include "node/bootstrap/engine_reset.h"
#include "node/cluster_json.h"
#include "node/health/health_json.h"
#include "node/health/health_monitor.h"
#include "node/status_json.h"
#include "placement/keyspace/keyspace_gc.h"
#include "store/disk/disk_monitor.h"
#include "store/replica/replica.h"

namespace rutile::node {

namespace {

// What a replica of placement's group does to a state that stays when it goes.
class LentMachine final : public store::StateMachine {
 public:
  explicit LentMachine(std::shared_ptr<placement::StateMachine> machine)
      : machine_(std::move(machine)) {}
  Result<store::WriteOutcome> Apply(LogId id, std::string_view command,
                                    store::ApplyBatch& batch) override {
    return machine_->Apply(id, command, batch);
  }
  std::vector<store::DataRange> Ranges(const store::Region& region) const override {
    return machine_->Ranges(region);
  }
  Status Load(engine::KvEngine& engine) override { return machine_->Load(engine); }

 private:
  const std::shared_ptr<placement::StateMachine> machine_;
};

// Returns the executor for tasks that must not block. It is optional; see store::StoreExecutors.
Executor& ControlExecutor(const Node::Environment& environment) {
  const store::Store::Executors& executors = environment.executors;
  return executors.control != nullptr ? *executors.control : *executors.background;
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
      process_status_(environment.process_status) {}

Node::~Node() {
  if (engine_ != nullptr) engine_->SetFilter(nullptr);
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
    RUTILE_LOG(environment.logger, kInfo, "the log has another number of streams",
               {"before", std::to_string(count.recorded)}, {"now", std::to_string(count.wanted)});
  }
  if (opened.dropped_tail_bytes > 0) {
    RUTILE_LOG(environment.logger, kInfo, "an unacknowledged end of the log was dropped",
               {"bytes", std::to_string(opened.dropped_tail_bytes)});
  }
  for (const auto& [region, log] : opened.regions) {
    RUTILE_RETURN_IF_ERROR(CheckOwner(identity, options->cluster, log.peer));
  }
  return opened;
}

store::Store::Observer Node::ObserverOf(const Environment& environment) {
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
    } else if (datagram.channel == schedule::Balancer::kChannel) {
      scheduler_->balancer().OnOrder(datagram.payload);
    } else {
      placement_->OnDatagram(from, datagram);
    }
  };
  observer.on_fenced_message = [this](StoreId from) { placement_->heartbeats().TellRemoved(from); };
  observer.known_stores = [this] {
    std::vector<StoreId> stores;
    for (const placement::StoreStatus& one : placement_->Stores()) {
      stores.push_back(one.info.id);
    }
    return stores;
  };
  observer.on_log_batch = environment.on_log_batch;
  observer.of_core = environment.core_observer;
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
  node->garbage_filter_ = std::make_shared<kv::GarbageFilter>(*node->engine_);
  node->engine_->SetFilter(node->garbage_filter_);

  const std::vector<store::Region> initial = own.cluster.InitialRegions();
  RUTILE_ASSIGN_OR_RETURN(
      node->store_,
      store::Store::Open(
          {.id = own.identity.store,
           .replica = own.replica,
           .machine_of =
               [self = node.get()](const store::Region& region) { return self->MachineOf(region); },
           .has_node_leases =
               [state = node->placement_state_] {
                 return state->View()->cluster_version >= placement::cluster_version::kManyRegions;
               },
           .check_quorum_space =
               std::bind_front(&schedule::PeerDisks::CheckQuorumSpace, &node->peer_disks_),
           .engine_history = engine.history},
          {.clock = environment.clock,
           .random = environment.random,
           .files = environment.files,
           .transport = environment.transport,
           .engine = *node->engine_,
           .executors = environment.executors,
           .logger = environment.logger,
           .data_watcher = node->garbage_filter_.get(),
           .probe_files = environment.probe_files},
          std::move(opened), initial, node->ObserverOf(environment)));
  node->raw_ =
      std::make_unique<kv::RawKv>(*node->store_, node->cluster_clock_, own.raw, own.identity.api);

  const placement::Member* member = own.cluster.Find(own.identity.store);
  node->placement_ = std::make_unique<placement::Placement>(
      placement::Placement::Options{.cluster = own.identity.cluster,
                                    .membership = {.self = {.id = own.identity.store,
                                                            .name = own.identity.name,
                                                            .address = member->address,
                                                            .version = kReportedVersion},
                                                   .initial_nodes = own.cluster.members,
                                                   .replicas = own.cluster.replicas,
                                                   .on_nodes = std::move(environment.on_nodes),
                                                   .on_removed = std::move(environment.on_removed)},
                                    .heartbeats = {.zone = own.zone,
                                                   .is_encrypted = own.is_encrypted,
                                                   .cluster_version = own.cluster_version}},
      *node->store_, *node->placement_state_, node->cluster_clock_,
      placement::Placement::Executors{.control = ControlExecutor(environment),
                                      .requests = environment.requests});
  node->OpenServices(environment);
  node->OpenUpkeep(environment);
  if (engine.history == store::EngineHistory::kRebuilding) {
    FinishEngineResetLater(*node->store_, environment.files, *environment.executors.background,
                           environment.logger);
  }
  return node;
}

std::unique_ptr<store::StateMachine> Node::MachineOf(const store::Region& region) {
  if (region.id != store::kPlacementRegion) return std::make_unique<kv::KvStateMachine>(region);
  return std::make_unique<LentMachine>(placement_state_);
}

void Node::OpenServices(const Environment& environment) {
  Executor* const reads = environment.executors.reads;
  cuts_ = std::make_unique<kv::RawCuts>(
      kv::RawCuts::Options{.is_encoded = options_.identity.api == codec::ApiVersion::kV2},
      kv::RawCuts::Parts{.store = *store_,
                         .engine = *engine_,
                         .writes = raw_->hold(),
                         .executor = reads != nullptr ? *reads : background_,
                         .clock = cluster_clock_});
  txn_ = std::make_unique<kv::TxnKv>(
      *store_, environment.requests, options_.txn, [this](kv::TimestampDone done) {
        placement_->timestamp_relay().Get(
            [done = std::move(done)](Result<placement::Timestamp> timestamp) mutable {
              if (!timestamp.ok()) return done(timestamp.status());
              done(mvcc::Timestamp(timestamp.value().Compose()));
            });
      });
}

void Node::OpenUpkeep(const Environment& environment) {
  scheduler_ = std::make_unique<schedule::Scheduler>(
      options_.split, options_.balance,
      schedule::Scheduler::Deps{.store = *store_,
                                .engine = *engine_,
                                .transactions = txn_->scheduler(),
                                .placement = *placement_,
                                .peer_disks = peer_disks_,
                                .control = ControlExecutor(environment),
                                .background = background_,
                                .requests = environment.requests,
                                .clock = clock_,
                                .cluster_clock = cluster_clock_,
                                .logger = environment.logger,
                                .problems = problems_,
                                .requests_so_far = environment.requests_so_far});
  garbage_ = std::make_unique<kv::GarbageCollector>(
      kv::GarbageCollector::Parts{
          .store = *store_,
          .scheduler = txn_->scheduler(),
          .executor = background_,
          .clock = environment.clock,
          .logger = environment.logger,
          .safe_point =
              [this] {
                return mvcc::Timestamp(placement::EffectiveGcSafePoint(*placement_state_->View()));
              }},
      options_.garbage);
  comparison_ = std::make_shared<kv::ReplicaComparison>(
      kv::ReplicaComparison::Parts{.store = *store_,
                                   .executor = background_,
                                   .clock = environment.clock,
                                   .logger = environment.logger},
      options_.comparison);
  health_ = std::make_unique<HealthMonitor>(
      HealthMonitor::Parts{.store = *store_,
                           .placement = *placement_,
                           .problems = problems_,
                           .executor = ControlExecutor(environment),
                           .clock = clock_,
                           .logger = environment.logger,
                           .process = environment.random.Next(),
                           .is_replicas_chosen = options_.cluster.replicas != 0});
  problems_.AddSource([this] { return comparison_->Problems(); });
}

void Node::Start() {
  placement_->Start(options_.cluster.InitialRegions());
  scheduler_->ResumeMerges();
  store_->Start();
  health_->Start();
  garbage_->Start();
  comparison_->Start();
  scheduler_->Start();
  problems_.AddSource(
      [this] { return DiskStallProblems(store_->disk_monitor(), identity().name); });
}

void Node::Reconfigure(const Options& options) {
  raw_->SetLimits(options.raw);
  txn_->SetLimits(options.txn);
  scheduler_->Reconfigure(options.split.region_bytes, options.balance);
  background_.Post([this, notice = options.garbage.notice] { garbage_->SetNotice(notice); });
}

void Node::Drain() {
  placement_->heartbeats().SayStopping();
  scheduler_->balancer().HandOver();
}

bool Node::CanHandOver() const { return scheduler_->CanHandOver(); }

schedule::DrawnCluster Node::Draw() const { return scheduler_->Draw(clock_.Now() - started_); }

std::string Node::DescribeCluster() const {
  return ClusterJson(*placement_, Draw(), scheduler_->dead_after(), health_->Evaluate(),
                     scheduler_->load().History());
}

void Node::TransferLeadership(RegionId region, PeerId to) {
  scheduler_->TransferLeadership(region, to);
}

void Node::Stop() { store_->Stop(); }

Status Node::Flush() { return engine_->Flush(); }

Status Node::Compact(engine::Family family, const engine::Bounds& bounds) {
  return engine_->Compact(family, bounds);
}

void Node::CollectStatus(UniqueFunction<void(std::string json)> done, StatusScope scope) {
  store_->CollectStatus(
      [this, scope, health = HealthJson(health_->Evaluate()),
       done = std::move(done)](std::vector<store::ReplicaStatus> replicas) mutable {
        done(StatusJson({.identity = options_.identity,
                         .placement = *placement_,
                         .disk = store_->disk(),
                         .damage = store_->damage(),
                         .replicas = std::move(replicas),
                         .uptime = clock_.Now() - started_,
                         .engine = engine_->Statistics(),
                         .garbage = garbage_->totals(),
                         .filtered = garbage_filter_->dropped(),
                         .hot = scheduler_->load().Hot(),
                         .scope = scope,
                         .process = process_status_(),
                         .health_json = std::move(health)}));
      });
}

}  // namespace rutile::node
