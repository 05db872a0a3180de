#include "sim/cluster/cluster.h"

#include <fmt/core.h>

#include <algorithm>
#include <utility>

#include "api/cdc/change_data_service.h"
#include "api/common/admission_gate.h"
#include "api/pd/placement_service.h"
#include "api/tikv/import_service.h"
#include "api/tikv/raw_service.h"
#include "api/tikv/store_service.h"
#include "api/txn/txn_service.h"
#include "base/check.h"
#include "engine/memory/memory_engine.h"
#include "node/admission_control.h"
#include "node/bootstrap/identity.h"
#include "node/fence_keeper.h"
#include "node/peer_router.h"
#include "placement/tso/timekeeper.h"
#include "recovery/service.h"
#include "rpc/dispatch/methods.h"
#include "sim/cluster/backlogged_engine.h"
#include "sim/cluster/observed_engine.h"
#include "sim/cluster/status_lookups.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

std::string NameOf(std::size_t node) { return fmt::format("n{}", node + 1); }

std::vector<placement::Member> MembersOf(std::size_t nodes) {
  std::vector<placement::Member> members;
  for (std::size_t i = 0; i < nodes; ++i) {
    members.push_back({.store = StoreId(i + 1),
                       .name = NameOf(i),
                       .address = fmt::format("127.0.0.1:{}", 20'160 + i)});
  }
  return members;
}

node::ClusterSpec SpecOf(std::size_t founders, std::size_t replicas, const std::string& name) {
  std::string list;
  for (const placement::Member& one : MembersOf(founders)) {
    list += (list.empty() ? "" : ",") + one.name + "=" + one.address;
  }
  return node::ClusterSpec::Parse(list, name, replicas).value();
}

placement::Labels RenameZone(placement::Labels labels, const std::string& name) {
  if (const auto zone = labels.extract(placement::kZoneLabel)) labels[name] = zone.mapped();
  return labels;
}

}  // namespace

// The RPC services that clients call, registered as on a real server.
struct Cluster::Services {
  explicit Services(node::Node& node)
      : gate({node.admission().controller(), node.admission().tenants(), node.store().clock()}),
        config{.cluster = node.cluster().id, .gate = &gate, .fences = &node.fences().enforced()},
        raw(node.raw(), config),
        txn(node.txn(), config),
        // No simulated client calls SplitRegion.
        store(node.store(), node.txn(), config,
              /*split=*/nullptr) {
    raw.Register(&methods);
    txn.Register(&methods);
    store.Register(&methods);
    rpc::RegisterImportService(node.store(), node.imports(), {.cluster = node.cluster().id},
                               &methods);
    rpc::RegisterPlacementService(node.placement(), node.placement().timekeeper().trusted_clock(),
                                  &methods);
    rpc::RegisterChangeDataService(
        {.feeds = node.feeds(), .store = node.store(), .config = {.cluster = node.cluster().id}},
        &methods);
    recovery::RegisterRecoveryCalls(node, &methods);
  }
  const rpc::AdmissionGate gate;
  const rpc::ServingConfig config;
  rpc::RawService raw;
  rpc::TxnService txn;
  rpc::StoreService store;
  rpc::Methods methods;
};

Cluster::Cluster(World& world, Options options)
    : world_(world),
      options_(std::move(options)),
      nodes_(MembersOf(options_.machines.size())),
      spec_(SpecOf(
          options_.founders == 0 ? nodes_.size() : std::min(options_.founders, nodes_.size()),
          options_.replicas, options_.name)),
      network_(world, options_.network),
      processes_(options_.machines.size()) {
  network_.SetLanes(node::PeerRouter::LaneOf);
  for (std::size_t i = 0; i < size(); ++i) {
    Process& process = processes_[i];
    process.machine = std::make_unique<Machine>(world_, network_, store(i), options_.machines[i]);
    process.sink = std::make_unique<SimLogSink>(world_, store(i), options_.log);
    process.logger = std::make_unique<Logger>(*process.sink, options_.log_level);
    process.has_joined = i < founders();
  }
}

Cluster::~Cluster() {
  for (std::size_t i = 0; i < size(); ++i) Kill(i);
}

node::Node* Cluster::node(std::size_t node) { return processes_[node].node.get(); }

const rpc::Methods& Cluster::services(std::size_t node) const {
  return processes_[node].services->methods;
}

void Cluster::Adopt(std::size_t node, std::shared_ptr<void> object) {
  processes_[node].adopted.push_back(std::move(object));
}

void Cluster::Release(std::size_t node, const void* object) {
  std::erase_if(processes_[node].adopted,
                [object](const auto& one) { return one.get() == object; });
}

std::size_t Cluster::NodeAt(std::string_view address) const {
  std::size_t node = 0;
  while (nodes_[node].address != address) {
    ++node;
    RUTILE_CHECK(node < size(), address);
  }
  return node;
}

void Cluster::Start(std::size_t node) {
  if (!has_joined(node) || was_removed(node)) return;
  RUTILE_CHECK(!machine(node).is_running());
  machine(node).Boot();
  world_.After(Duration(0), [this, node, boot = machine(node).boots()] {
    if (machine(node).is_running() && machine(node).boots() == boot) Recover(node);
  });
}

std::size_t Cluster::LogStreamCount(std::size_t node) {
  if (!options_.log_streams_change) return options_.log_streams;
  return 1 + (node + machine(node).boots()) % options_.log_streams;
}

void Cluster::Recover(std::size_t node) {
  const Status status = Open(node);
  if (!status.ok()) OnFailure(node, status);
}

Result<std::unique_ptr<engine::KvEngine>> Cluster::OpenMemoryEngine(std::size_t node) {
  Process& process = processes_[node];
  RUTILE_ASSIGN_OR_RETURN(
      std::unique_ptr<engine::KvEngine> engine,
      engine::OpenMemoryEngine(process.machine->disk(), "kv", process.is_cold.get()));
  SimFileSystem& disk = process.machine->disk();
  // The damaged SSTs were moved aside with the rest of the engine.
  if (disk.Exists("kv/damaged") && !disk.Exists("kv/image")) process.damage->clear();
  return engine::WithDamagedSsts(std::move(engine), process.damage);
}

Result<std::unique_ptr<engine::KvEngine>> Cluster::OpenEngine(std::size_t node) {
  Process& process = processes_[node];
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<engine::KvEngine> engine,
                          options_.open_engine ? options_.open_engine(node, machine(node).disk())
                                               : OpenMemoryEngine(node));
  auto backlogged = std::make_unique<BackloggedEngine>(std::move(engine), process.write_headroom);
  return std::unique_ptr<engine::KvEngine>(std::make_unique<ObservedEngine>(
      std::make_unique<GuardedEngine>(std::move(backlogged), *process.control),
      [this, node](const engine::WriteBatch& batch) {
        for (const WriteObserver& observer : write_observers_) observer(node, batch);
      },
      [this, node](engine::ColumnFamily family, std::string_view key) {
        if (is_last_copy_ && is_last_copy_(node, family, key)) processes_[node].damage->clear();
      }));
}

// Returns an executor on which a read that may wait for the disk aborts the run.
static SimExecutor& NewServingExecutor(Machine& machine, std::string name) {
  SimExecutor& executor = machine.NewExecutor(std::move(name));
  executor.MarkServing();
  return executor;
}

store::Store::Executors Cluster::NewExecutors(std::size_t node) {
  Machine& host = machine(node);
  store::Store::Executors executors;
  executors.regions = {&NewServingExecutor(host, "region-1"),
                       &NewServingExecutor(host, "region-2")};
  for (std::size_t i = 0; i < options_.apply_threads; ++i) {
    executors.apply.push_back(&host.NewExecutor("apply"));
  }
  if (options_.has_blocking_executors || options_.apply_threads > 1) {
    executors.blocking = {&host.NewExecutor("blocking"), &host.NewExecutor("blocking")};
    executors.maintenance = {&host.NewExecutor("background"), &host.NewExecutor("background")};
  }
  for (std::size_t i = 0; i < LogStreamCount(node); ++i) {
    executors.log.push_back(&host.NewExecutor(i == 0 ? "log" : fmt::format("log-{}", i)));
  }
  executors.background = &host.NewExecutor("background");
  executors.reads = &host.NewExecutor("reads");
  executors.disk = &host.NewExecutor("disk");
  processes_[node].control = std::make_unique<ControlGuard>(
      host.NewExecutor("control"), world_, host.disk(), [this, node](const std::string& offense) {
        const std::string what = "the control executor of node " + NameOf(node) + " " + offense;
        if (reported_violations_.insert(what).second) violations_.push_back(what);
      });
  executors.control = processes_[node].control.get();
  executors.system_apply = &host.NewExecutor("system-apply");
  return executors;
}

node::PeerRouter& Cluster::NewRouter(std::size_t index, Executor& executor) {
  Process& process = processes_[index];
  process.router = std::make_shared<node::PeerRouter>(
      node::PeerRouter::Options{.self = store(index), .process = process.machine->boots()},
      process.machine->transport(), executor);
  process.router->SetMembers(SpecFor(index).members);
  return *process.router;
}

Status Cluster::Open(std::size_t index) {
  Process& process = processes_[index];
  Machine& machine = *process.machine;
  SimFileSystem& files = machine.disk();
  RUTILE_ASSIGN_OR_RETURN(process.lock, files.Lock("LOCK"));
  RUTILE_ASSIGN_OR_RETURN(node::Identity identity, IdentityOf(index, files));
  process.requests = &NewServingExecutor(machine, "requests");
  const store::Store::Executors executors = NewExecutors(index);
  node::PeerRouter& router = NewRouter(index, *executors.regions.front());
  std::vector<Executor*> imports;
  if (options_.has_import_executors) {
    imports = {&machine.NewExecutor("import"), &machine.NewExecutor("import-1")};
  }
  store::ReplicaOptions replica = options_.replica;
  replica.keeps_log_if_damaged = [this] { return keeps_damaged_logs_(); };
  RUTILE_ASSIGN_OR_RETURN(
      std::unique_ptr<node::Node> node,
      node::Node::Open(
          {.cluster = SpecFor(index),
           .identity = std::move(identity),
           .replica = std::move(replica),
           .raw = {.keeps_history = options_.keeps_raw_history},
           .txn = {.scheduler = {.memory_locks = options_.memory_locks}},
           .imports = options_.imports,
           .gc = options_.gc,
           .split = options_.split,
           .balance = options_.balance,
           .labels = RenameZone(labels(index), zone_label()),
           .wal = options_.wal,
           .feed_memory_bytes = options_.feed_memory_bytes},
          {.clock = machine.clock(),
           .random = machine.random(),
           .files = files,
           .transport = options_.has_detours ? router : machine.transport(),
           .executors = executors,
           .requests = *process.requests,
           .logger = *process.logger,
           .open_engine = [this, index] { return OpenEngine(index); },
           .on_failure = [this, index](const Status& failure) { OnFailure(index, failure); },
           .on_nodes = [&router](const auto& members) { router.SetMembers(members); },
           .on_removed = [this, index] { OnRemoved(index); },
           .raft_observer_for = [this, index](RegionId region, PeerId peer) -> raft::Observer* {
             return core_observer_ ? core_observer_(index, region, peer) : nullptr;
           },
           .probe_files = options_.probes_disks ? &files : nullptr,
           .imports = imports,
           .feeds = &machine.NewExecutor("feeds")}));
  node->problems().AddSource([&router] { return router.Problems(); });
  process.recovered = std::move(node);
  // Recovery consumed simulated time, and the node runs only after that time has passed. An earlier
  // task would find replicas that were created in its future.
  machine.Pause();
  world_.After(Duration(0), [this, index, boot = machine.boots()] {
    const Machine& host = *processes_[index].machine;
    if (host.is_running() && host.boots() == boot) Serve(index);
  });
  return {};
}

void Cluster::Serve(std::size_t node) {
  Process& process = processes_[node];
  process.machine->Resume();
  process.node = std::move(process.recovered);
  ++process.times_up;
  process.services = std::make_shared<Services>(*process.node);
  if (options_.register_calls) options_.register_calls(*process.node, &process.services->methods);
  process.node->txn().SetStatusSource(
      [this, node](kv::TxnStatusQuery query, StatusLookups::Done done) {
        if (!status_lookups_) status_lookups_ = std::make_unique<StatusLookups>(world_, *this);
        status_lookups_->LookUp(node, std::move(query), std::move(done));
      });
  process.node->Start();
}

void Cluster::OnFailure(std::size_t node, const Status& status) {
  Process& process = processes_[node];
  SimFileSystem& disk = machine(node).disk();
  // Without free space or file descriptors, a node cannot start and its engine cannot flush. It
  // reports an error, and works again once the resource is available. A stalled disk may report the
  // error only after space has been freed. The log waits instead, and never fails with this code.
  const std::uint64_t exceeded = disk.exceeded_capacity_bytes();
  const std::uint64_t min_capacity =
      exceeded == 0 ? disk.capacity_bytes() : std::min(disk.capacity_bytes(), exceeded);
  const bool is_exhausted = min_capacity < capacity_bytes(node) || disk.has_lacked_descriptors();
  const bool is_transient = is_exhausted && status.code() == Code::kResourceExhausted;
  if (disk.has_power() && !process.may_fail && !is_transient && !damaged_.contains(node)) {
    const std::string what = "node " + NameOf(node) + " stopped: " + status.ToString();
    if (reported_violations_.insert(what).second) {
      violations_.push_back("at " + std::to_string(ToSeconds(world_.Now())) + " s: " + what);
    }
  }
  // The process stops after a short delay, and anything it does until then must be harmless. The
  // machine is rebooted, because after a failed sync the page cache has data that the disk lacks.
  world_.After(world_.Between(Duration(0), Milliseconds(1)),
               [this, node, boot = machine(node).boots()] {
                 if (machine(node).boots() != boot) return;
                 CutPower(node);
               });
}

void Cluster::SetWriteHeadroom(std::size_t node, std::optional<std::uint64_t> bytes) {
  if (!is_up(node)) return;
  const bool was_stalled = std::exchange(processes_[node].write_headroom, bytes) == 0U;
  const bool is_stalled = bytes == 0U;
  if (was_stalled == is_stalled) return;
  for (const auto& executor : machine(node).executors()) {
    if (executor->name() == "apply") is_stalled ? executor->Pause() : executor->Resume();
  }
}

void Cluster::ClearProcess(std::size_t node) {
  Process& process = processes_[node];
  process.adopted.clear();
  process.services = nullptr;
  process.node = nullptr;
  process.recovered = nullptr;
  process.router = nullptr;
  process.lock = nullptr;
  process.requests = nullptr;
  process.may_fail = false;
  process.write_headroom.reset();
}

void Cluster::Kill(std::size_t node) {
  if (!machine(node).is_running()) return;
  machine(node).Kill();
  ClearProcess(node);
}

void Cluster::CutPower(std::size_t node, Loss loss) {
  if (!machine(node).is_running()) return;
  machine(node).CutPower(loss);
  ClearProcess(node);
}

void Cluster::CutPowerAfter(std::size_t node, std::uint64_t changes) {
  machine(node).disk().FailPowerAfter(changes, [this, node] {
    // Cut the power of the process that is running at that time. The current one may have been
    // killed and restarted by then.
    world_.After(Duration(0), [this, node, boot = machine(node).boots()] {
      if (machine(node).boots() == boot) CutPower(node);
    });
  });
}

}  // namespace rutile::sim
