#include "server/server.h"

#include <fmt/core.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <future>
#include <memory>
#include <optional>
#include <thread>
#include <utility>
#include <vector>

#include "api/admin/job_status.h"
#include "api/txn/txn_safe_point.h"
#include "base/entry_limits.h"
#include "base/exceptions.h"
#include "base/printable.h"
#include "base/random.h"
#include "base/version.h"
#include "config/gc_life.h"
#include "console/api/api.h"
#include "engine/rocks/rocks_engine.h"
#include "env/posix/allocator.h"
#include "env/posix/memory_limit.h"
#include "env/posix/posix_clock.h"
#include "feed/feeds.h"
#include "node/health/health_monitor.h"
#include "node/node.h"
#include "node/status/restorable.h"
#include "recovery/service.h"
#include "server/bootstrap/changed_list.h"
#include "server/bootstrap/election_timeout_file.h"
#include "server/bootstrap/joining.h"
#include "server/bootstrap/loopback_check.h"
#include "server/bootstrap/own_address.h"
#include "server/bootstrap/own_cluster.h"
#include "server/bootstrap/startup.h"
#include "server/diagnostics/diagnostics_service.h"
#include "server/diagnostics/machine_facts.h"
#include "server/drain.h"
#include "server/gc_runner.h"
#include "server/jobs/node_jobs.h"
#include "server/jobs/storage_setting.h"
#include "server/peers/identity_guard.h"
#include "server/peers/membership.h"
#include "server/peers/peer_finder.h"
#include "server/peers/peer_network.h"
#include "server/ports/client_port.h"
#include "server/ports/console.h"
#include "server/ports/console_backend.h"
#include "server/ports/diagnosis.h"
#include "server/ports/status_port.h"
#include "server/security/security.h"
#include "server/server_threads.h"
#include "server/settings/node_settings.h"
#include "server/storage/data_directory.h"
#include "server/storage/storage.h"
#include "server/telemetry.h"
#include "status_port/node_metrics.h"
#include "transport/h2/h2_channel.h"

namespace rutile::server {
namespace {

// How often the server polls settings, certificates, the key file and deleted files.
constexpr Duration kWatchInterval = Seconds(1);
// This empty file records that the cluster may hold large rows, whatever the settings are now.
constexpr char kLargeRowsFile[] = "LARGE_ROWS";

// Leaves the cluster and the identity empty.
node::Node::Options NodeOptionsOf(const ServerOptions& options, IdleMemory& idle_memory) {
  const config::MemoryBudget& memory = options.memory;
  // A node that accepts large rows must be able to return one.
  const std::size_t long_read_bytes =
      std::max(memory.long_reads, 2 * options.replica.max_entry_bytes);
  return {
      .replica = options.replica,
      .raw = options.raw,
      .txn = {.max_key_bytes = options.raw.max_key_bytes,
              .max_value_bytes = options.raw.max_value_bytes,
              .max_scan_limit = options.raw.max_scan_limit,
              .scheduler = {.memory_locks = {.max_region_bytes = options.memory_locks_bytes,
                                             .max_bytes = memory.memory_locks}}},
      .imports = {.max_bytes = memory.imports, .idle_memory = &idle_memory},
      .gc = {.safe_point_delay = GcSafePointDelay(options.gc_life_time)},
      .split = {.region_bytes = options.region_bytes, .splits_keyspaces = options.splits_keyspaces},
      .balance = {.max_down_time = options.replace_after, .merge_after = options.merge_after},
      .cluster_version = options.cluster_version,
      .labels = options.labels,
      .is_encrypted = !options.encryption_key_file.empty(),
      .wal = LogOptionsFor(options),
      .feed_memory_bytes = options.feed_memory_bytes,
      .long_reads = {.max_bytes = long_read_bytes, .idle_memory = &idle_memory},
      .admission_bytes = std::min(node::Node::Options().admission_bytes, memory.queued_requests)};
}

// A node that is only restarting still counts, but one that is gone must not keep an old value
// alive. One that has been silent since this node started may have any value.
Duration LongestGcLifeOfOthers(const placement::Placement& placement, Duration uptime) {
  std::uint64_t longest_ms = 0;
  for (const placement::StoreStatus& store : placement.Stores()) {
    if (store.info.id == placement.self() || store.heartbeat_age.value_or(uptime) > Seconds(600))
      continue;
    if (!store.heartbeat_age) return Milliseconds(kMaxGcMillis);
    longest_ms = std::max(longest_ms, store.heartbeat.settings.gc_life_ms);
  }
  return Milliseconds(static_cast<std::int64_t>(std::min<std::uint64_t>(longest_ms, kMaxGcMillis)));
}

GcRunner::Schedule GcScheduleOf(const ServerOptions& options) {
  return {.interval = options.gc_interval, .life_time = options.gc_life_time};
}

}  // namespace

// Creates the components of a server, connects them, and starts and stops them in order.
//
// Start() may fail at any step, and the destructor stops whatever was running by then.
//
// One thread calls Start(), Stop() and the destructor. The callbacks say where they run.
class Server::Impl {
 public:
  Impl(const ServerOptions& options, Logger& logger) : options_(options), logger_(logger) {}
  ~Impl();

  Status Start(const Process& process);
  void Stop();
  const std::string& name() const { return membership_->identity().name; }
  const ServerOptions& options() const { return options_; }

 private:
  // What runs beside the node without a request.
  struct Workers {
    std::unique_ptr<GcRunner> gc;
    std::unique_ptr<PeerFinder> peer_finder;
    std::unique_ptr<StorageSetting> storage;
    std::unique_ptr<NodeJobs> jobs;
  };

  // These are the steps of Start(), in order.
  Status LoadConfiguration(const Process& process);
  Status FindCluster(const Process& process);
  void CreatePeerNetwork();
  Status OpenNode(const Process& process, std::size_t max_engine_files);
  void CreateGcRunner();
  void CreateJobs(const Process& process);
  Status OpenPorts(const Process& process, std::size_t max_connections);
  void AnnounceProcess(const Process& process);
  void StartChecks();
  // Waits for placement's state, and applies its settings before clients are served.
  Status AwaitJoined(const Process& process);
  bool HasPlacement() const;

  ClusterFinder NewFinder(const Process& process);
  // Returns a factory of the channels over which this node calls the cluster as a client.
  client::Connect ClientConnect();

  // These two run on the operations executor. Watch() reschedules itself every kWatchInterval.
  void Reconfigure(const ServerOptions& next);
  void Watch();
  // Runs on the control executor.
  void OnMembersChanged(const std::vector<placement::Member>& members);
  // These two run on any thread.
  node::ProcessStatus DescribeProcess();
  rpc::SettingValues PublicSettings() const;

  // The order of the fields is their order of destruction, reversed. Tasks may use those above
  // `threads_` until the threads have ended, even if Start() fails early.
  ServerOptions options_;  // FindCluster() completes it. It does not change afterwards.
  Logger& logger_;
  const posix::BootClock clock_;  // Leases must expire while the machine is suspended, too.
  const std::uint64_t started_ms_ = clock_.WallMillis();
  SeededRandom random_{posix::RandomSeed()};
  DataDirectory directory_{options_.data, logger_};
  std::unique_ptr<Security> security_;
  Telemetry telemetry_{logger_, clock_};
  Storage storage_{directory_, options_.block_cache_bytes, logger_};
  IdleMemory idle_memory_{options_.block_cache_bytes,
                          [this](std::size_t bytes) { storage_.ResizeBlockCache(bytes); }};
  std::unique_ptr<NodeSettings> settings_;
  std::unique_ptr<Membership> membership_;

  // Once the node exists, the threads are shut down before any field below is destroyed.
  ServerThreads threads_{ThreadCountsFor(options_.cpus)};

  std::unique_ptr<IdentityGuard> identity_guard_;
  std::unique_ptr<PeerNetwork> peers_;
  std::unique_ptr<node::Node> node_;
  std::unique_ptr<ConsoleBackend> console_;
  std::unique_ptr<ClientPort> client_port_;
  std::unique_ptr<rpc::HttpStatusServer> status_port_;  // Null without --status-listen.
  Workers workers_;
  std::atomic<bool> is_serving_ = false;
};

Server::Impl::~Impl() {
  if (client_port_ != nullptr && client_port_->is_open()) {
    Stop();
  } else if (node_ != nullptr) {
    // Either the node could not listen, or Stop() has run and these calls are repeats.
    identity_guard_->Stop();
    node_->Stop();
    telemetry_.events().Stop();
    threads_.Shutdown();
  }
}

Status Server::Impl::Start(const Process& process) {
  RUTILE_ASSIGN_OR_RETURN(const posix::FileShares open_files, ReserveOpenFiles(logger_));
  RUTILE_RETURN_IF_ERROR(directory_.Lock());
  RUTILE_RETURN_IF_ERROR(LoadConfiguration(process));
  RUTILE_RETURN_IF_ERROR(FindCluster(process));
  security_->WarnIfExposed(options_.listen);
  CreatePeerNetwork();
  RUTILE_RETURN_IF_ERROR(AwaitOwnName(options_.listen, logger_, process.pause));

  const Duration election_timeout = options_.election_timeout;
  RUTILE_RETURN_IF_ERROR(
      AwaitEarlierLeases(directory_.files(), election_timeout, clock_, logger_, process.pause));
  RUTILE_RETURN_IF_ERROR(
      storage_.Open(options_, process.pause, [&] { return OpenNode(process, open_files.engine); }));
  RUTILE_RETURN_IF_ERROR(SaveElectionTimeout(directory_.files(), election_timeout));
  storage_.SetRunning(true);
  identity_guard_->Start(*node_);
  node_->placement().heartbeats().SetGcLife(GcScheduleOf(options_).ActiveLifeTime());
  node_->Start();
  posix::TrimAllocatorNear(posix::MemoryLimit(), threads_.operations());
  telemetry_.events().Start(*node_, directory_.data_files(), ClientConnect(), process.commit);

  CreateGcRunner();  // As soon as the port is open, a call can reschedule it.
  CreateJobs(process);
  security_->guard().SetHasClusterState(HasPlacement());
  RUTILE_RETURN_IF_ERROR(OpenPorts(process, open_files.connections));
  AnnounceProcess(process);
  StartChecks();
  RUTILE_RETURN_IF_ERROR(AwaitJoined(process));
  threads_.operations().Post([this] {
    workers_.gc->Start();
    Watch();
  });
  is_serving_ = true;
  const node::Identity& identity = membership_->identity();
  RUTILE_LOG(logger_, kInfo, "node is serving", {"name", identity.name},
             {"address", options_.listen}, {"cluster", ToString(identity.cluster)},
             {"store", ToString(identity.store)});
  return {};
}

void Server::Impl::Stop() {
  is_serving_ = false;
  threads_.operations().Shutdown();
  workers_.jobs->Stop();
  console_->Stop();
  workers_.gc->Stop();
  identity_guard_->Stop();
  Drain({.has_leaders = [this] { return node_->CanEvictLeader(); },
         .transfer_leaders = [this] { node_->Drain(); },
         .requests = [this] { return telemetry_.client_port().requests(); }},
        clock_, [](Duration time) { std::this_thread::sleep_for(time); });
  telemetry_.events().AnnounceStop(membership_->is_removed());
  status_port_.reset();
  client_port_->Stop();
  node_->Stop();
  storage_.SetRunning(false);
  telemetry_.events().Stop();
  threads_.Shutdown();
  if (Status status = node_->Flush(); !status.ok()) {
    RUTILE_LOG(logger_, kWarn,
               "the engine was not flushed; the next start has more of the Raft log to replay",
               {"error", status.ToString()});
  }
  client_port_->Close();
  // The remaining tasks of a GC round were destroyed with the executors.
  workers_.gc.reset();
}

Status Server::Impl::LoadConfiguration(const Process& process) {
  Logger& audit = process.audit != nullptr ? *process.audit : logger_;
  RUTILE_ASSIGN_OR_RETURN(security_, Security::Load(options_, logger_, audit, clock_));
  telemetry_.slow_requests().SetThreshold(options_.slow_request);
  RUTILE_RETURN_IF_ERROR(directory_.OpenEncryption(options_.encryption_key_file));
  RUTILE_ASSIGN_OR_RETURN(
      settings_,
      NodeSettings::Open({.given = process.given,
                          .files = directory_.files(),
                          .guard = security_->guard(),
                          .logger = logger_,
                          .executor = threads_.operations(),
                          .apply = [this](const ServerOptions& next) { Reconfigure(next); }}));
  return settings_->AssumeFirstAdmin(options_.first_admin).WithContext("--first-admin");
}

Status Server::Impl::FindCluster(const Process& process) {
  const ClusterFinder finder = NewFinder(process);
  RUTILE_ASSIGN_OR_RETURN(OwnCluster own, FindOwnCluster(finder, &options_));
  RUTILE_RETURN_IF_ERROR(CheckMayStart(finder, own, options_));
  // A new or returning node learns the cluster's settings only after it has begun to serve.
  if (!options_.secret_file.empty() && !security_->is_access_control_on() &&
      AskWhetherPeersEnforceAccess(finder, own)) {
    security_->FollowEnforcingPeers();
  }
  // The cluster that a node joins may have removed that user.
  if (!own.cluster.is_initial) RUTILE_RETURN_IF_ERROR(settings_->AssumeFirstAdmin(""));
  // A node must start on a full disk, too. These files only help with a later move.
  static_cast<void>(SaveOwnAddress(directory_.files(), options_));
  static_cast<void>(SaveClusterToken(directory_.files(), options_));
  membership_ = std::make_unique<Membership>(std::move(own),
                                             Membership::Deps{.files = directory_.files(),
                                                              .data_path = directory_.path(),
                                                              .executor = threads_.background(),
                                                              .logger = logger_,
                                                              .on_removed = process.on_removed});
  RUTILE_ASSIGN_OR_RETURN(
      identity_guard_,
      IdentityGuard::Open(finder, options_, membership_->identity(), process.on_stale_copy));
  return {};
}

void Server::Impl::CreatePeerNetwork() {
  const bool has_large_rows = options_.replica.max_entry_bytes > kLargeEntryBytes ||
                              directory_.files().Exists(kLargeRowsFile);
  peers_ = std::make_unique<PeerNetwork>(
      PeerNetwork::Options{.identity = membership_->identity(),
                           .election_timeout = options_.election_timeout,
                           .channel = security_->channel_options(),
                           .seed = random_.Next(),
                           .has_large_rows = has_large_rows,
                           .queue_bytes = options_.memory.peer_queue},
      PeerNetwork::Deps{.identity_guard = *identity_guard_,
                        .region_loops = threads_.region_loops(),
                        .snapshot_loop = threads_.bulk_loop(),
                        .clock = clock_,
                        .logger = logger_});
  peers_->SetAddresses(membership_->initial_cluster().members);
  peers_->router().SetMembers(membership_->initial_cluster().members);
}

Status Server::Impl::OpenNode(const Process& process, std::size_t max_engine_files) {
  const engine::RocksOptions engine_options = storage_.EngineOptions(options_, max_engine_files);
  node::Node::Options node_options = NodeOptionsOf(options_, idle_memory_);
  node_options.cluster = membership_->initial_cluster();
  node_options.identity = membership_->identity();
  node_options.consistency_checker.has_unique_cluster_id = [this] {
    return identity_guard_->has_random_id();
  };
  const auto on_log_batch = [this](const wal::LogWriter::BatchReport& report) {
    telemetry_.raft_log().OnBatch(report);
    identity_guard_->RecordLogWrite();
  };
  node::Node::Environment environment{
      .clock = clock_,
      .random = random_,
      .files = directory_.data_files(),
      .transport = peers_->node_transport(),
      .executors = threads_.StartForStore(LogStreamsFor(options_)),
      .requests = threads_.client_loop(),
      .logger = logger_,
      .open_engine = [engine_options] { return engine::OpenRocksEngine(engine_options); },
      .on_failure = storage_.FilterFailures(process.on_failure),
      .on_log_batch = on_log_batch,
      .requests_so_far = [this] { return telemetry_.client_port().requests(); },
      .on_nodes = [this](const auto& members) { OnMembersChanged(members); },
      .on_removed = membership_->RemovalCallback(),
      .process_status = [this] { return DescribeProcess(); },
      .probe_files = &directory_.files(),
      .imports = threads_.imports(),
      .feeds = &threads_.feeds()};
  RUTILE_ASSIGN_OR_RETURN(node_, node::Node::Open(std::move(node_options), std::move(environment)));
  return {};
}

void Server::Impl::CreateGcRunner() {
  // The leader of placement coordinates GC, unless TiDB does.
  const auto is_coordinator = [this] {
    return node_->placement().IsLeader() && !rpc::IsGcManagedByTidb(*node_->placement().View());
  };
  const auto on_round = [this](const Result<client::GcRoundResult>& round) {
    telemetry_.gc().OnRound(round);
  };
  workers_.gc = std::make_unique<GcRunner>(
      GcScheduleOf(options_), posix::RandomSeed(),
      GcRunner::Deps{.api = membership_->identity().api,
                     .endpoints = [this] { return membership_->Addresses(); },
                     .node = {.is_coordinator = is_coordinator, .on_round = on_round},
                     .connect = ClientConnect(),
                     .clock = clock_,
                     .executor = threads_.background()});
}

void Server::Impl::CreateJobs(const Process& process) {
  workers_.storage = std::make_unique<StorageSetting>(options_, process.read_external_storage);
  workers_.jobs = std::make_unique<NodeJobs>(
      NodeJobs::Deps{.options = options_,
                     .node = *node_,
                     .membership = *membership_,
                     .storage = workers_.storage->policy().CancelingUnless(is_serving_),
                     .logger = logger_});
}

Status Server::Impl::OpenPorts(const Process& process, std::size_t max_connections) {
  const PortDeps deps{.node = *node_,
                      .security = *security_,
                      .telemetry = telemetry_,
                      .idle_memory = idle_memory_,
                      .connect = ClientConnect(),
                      .is_serving = is_serving_,
                      .settings = [this] { return PublicSettings(); },
                      .storage = workers_.storage->policy(),
                      .http_limits = {.max_unsent_bytes = options_.memory.tool_calls},
                      .add_console_api =
                          [this](rpc::HttpRouter& router) {
                            rpc::console::AddApiRoutes(console_->sources(), router);
                          }};
  console_ = std::make_unique<ConsoleBackend>(deps, *settings_, directory_.data_files(), logger_);
  client_port_ = std::make_unique<ClientPort>(deps, *membership_, threads_, clock_, logger_);
  rpc::Methods methods = client_port_->CreateServices(options_);
  settings_->Register(node_->placement(), &methods);
  const auto metrics = [this] {
    return rpc::RenderNodeMetrics(*node_) + telemetry_.Render(*security_);
  };
  RegisterDiagnosis({.metrics = metrics,
                     .recent_log = process.recent_log,
                     .facts = [this, deps] { return CollectNodeFacts(deps, options_); },
                     .executor = threads_.operations()},
                    &methods);
  RegisterDiagnosticsService({.recent_log = process.recent_log,
                              .data_path = directory_.path(),
                              .clock = clock_,
                              .executor = threads_.diagnostics()},
                             &methods);
  telemetry_.events().Register(&methods);
  console_->Register(&methods);
  workers_.jobs->Register(threads_.diagnostics(), &methods);
  peers_->Register(&methods);
  identity_guard_->Register(&methods);
  RUTILE_RETURN_IF_ERROR(client_port_->Listen(
      options_.listen, max_connections, std::move(methods),
      [this] { return peers_->ReplicationTime(); }, [this] { return peers_->has_large_rows(); }));
  if (options_.status_listen.empty()) return {};
  RUTILE_ASSIGN_OR_RETURN(status_port_, OpenStatusPort(options_.status_listen,
                                                       options_.is_status_port_restricted, deps));
  return {};
}

void Server::Impl::AnnounceProcess(const Process& process) {
  std::string config_address = node_->cluster().Find(node_->identity().store)->address;
  // Clients that use TLS for the client port also use it for /config, but the status port has none.
  if (status_port_ != nullptr && !security_->has_tls()) {
    config_address = ReachableAddress(options_.status_listen, status_port_->port(), config_address);
  }
  std::error_code ignored;  // Without /proc, the path is empty.
  const std::filesystem::path binary = std::filesystem::read_symlink("/proc/self/exe", ignored);
  node_->placement().heartbeats().SetProcessInfo(
      {.started_ms = started_ms_,
       .commit = process.commit,
       .config_address = std::move(config_address),
       .disk_mib = FileSystemBytes(directory_.path()) >> 20,
       .version = kVersion,
       .deploy_path = Printable(binary.parent_path().string())});
}

// Starts the checks for unreachable addresses, encryption key problems, deleted files and peers
// that have moved.
void Server::Impl::StartChecks() {
  // All nodes know the same about backups, so one reports it.
  node_->problems().AddSource([&placement = node_->placement()] {
    const std::optional<placement::Member> leader = placement.Leader();
    return leader && leader->store == placement.self()
               ? node::FindLogBackupGaps(placement.View()->etcd)
               : std::vector<Problem>();
  });
  peers_->router().SetStarting(true);
  node_->problems().AddSource([this] { return peers_->router().Problems(); });
  if (const std::optional<Problem> problem =
          FindLoopbackProblem(options_, membership_->initial_cluster().members)) {
    RUTILE_LOG(logger_, kWarn, problem->what, {"action", problem->action});
    node_->problems().Set(problem->kind, *problem);
  }
  directory_.CheckEncryption(name(), node_->placement(), node_->problems());
  directory_.WatchDeletedFiles(options_, name());
  workers_.peer_finder = std::make_unique<PeerFinder>(PeerFinder::Deps{
      .placement = node_->placement(),
      .query = NewMemberQuery(membership_->identity(), options_),
      .seeds = membership_->Seeds(options_),
      .connect = ClientConnect(),
      .on_removed = membership_->RemovalCallback(),
      .on_unlisted = [this](const placement::Member& member) { peers_->SetAddresses({member}); },
      .executor = threads_.operations(),
      .clock = clock_,
      .logger = logger_});
  workers_.peer_finder->Start();
}

Status Server::Impl::AwaitJoined(const Process& process) {
  Status status = AwaitPlacement([this] { return HasPlacement(); }, name(), logger_, process.pause);
  // A removal asks the process to stop, which interrupts the wait.
  if (!status.ok() && membership_->is_removed()) return RemovedNodeError(membership_->identity());
  RUTILE_RETURN_IF_ERROR(status);
  if (security_->guard().has_cluster_state()) return {};
  const auto adopted = std::make_shared<std::promise<void>>();
  threads_.operations().Post([this, adopted] {
    settings_->Update(*node_->placement().View()->settings);
    adopted->set_value();
  });
  adopted->get_future().wait();
  security_->guard().SetHasClusterState(true);
  return {};
}

bool Server::Impl::HasPlacement() const {
  const auto lease = node_->regions().GetLeaseState(store::kPlacementRegion);
  return lease && !lease->region->IsUninitialized();
}

ClusterFinder Server::Impl::NewFinder(const Process& process) {
  const auto listen = [this, &process](
                          rpc::Methods methods,
                          std::string reason) -> Result<std::unique_ptr<rpc::WaitingServer>> {
    RUTILE_RETURN_IF_ERROR(AwaitOwnName(options_.listen, logger_, process.pause));
    return rpc::WaitingServer::Start(
        {.listen = options_.listen, .tls = security_->server_tls(), .guard = &security_->guard()},
        options_.status_listen, std::move(methods), threads_.client_loop(), std::move(reason));
  };
  const auto on_waiting = [this, &process] {
    if (const std::optional<Problem> problem = FindLoopbackProblem(options_)) {
      RUTILE_LOG(logger_, kWarn, problem->what, {"action", problem->action});
    }
    process.on_waiting();
  };
  return {.files = directory_.files(),
          .clock = clock_,
          .logger = logger_,
          .connect = ClientConnect(),
          .pause = process.pause,
          .listen = listen,
          .on_waiting = on_waiting};
}

client::Connect Server::Impl::ClientConnect() {
  if (peers_ != nullptr) {
    return peers_->RoutedChannels(threads_.client_loop(), security_->channel_options());
  }
  return [this](const std::string& address) {
    return transport::NewH2Channel(address, threads_.client_loop(), security_->channel_options());
  };
}

void Server::Impl::Reconfigure(const ServerOptions& next) {
  logger_.SetLevel(next.log_level);
  telemetry_.slow_requests().SetThreshold(next.slow_request);
  security_->SetAccessControl(next.access_control);
  idle_memory_.SetCacheBytes(next.block_cache_bytes);
  node_->Reconfigure(NodeOptionsOf(next, idle_memory_));
  workers_.gc->Reschedule(GcScheduleOf(next));
  client_port_->Reconfigure(next);
}

void Server::Impl::Watch() {
  if (peers_->has_large_rows() && !directory_.files().Exists(kLargeRowsFile)) {
    // After a failure, the next round tries again.
    static_cast<void>(WriteFileAtomically(directory_.files(), ".", kLargeRowsFile, ""));
  }
  settings_->Update(*node_->placement().View()->settings);
  settings_->PublishFlags(node_->placement(), options_.cluster_version);
  client_port_->CheckFeedAccess();
  idle_memory_.Settle();
  workers_.storage->Reload(*settings_, node_->problems());
  if (is_serving_) workers_.jobs->Tick();
  node_->placement().heartbeats().SetGcLife(workers_.gc->schedule().ActiveLifeTime());
  workers_.gc->SetMinLifeTime(LongestGcLifeOfOthers(node_->placement(), node_->uptime()));
  workers_.gc->SweepLocks(node_->feeds().GetStatistics().locked_ranges);
  security_->Reload({.name = name(), .address = options_.advertise},
                    /*has_peers=*/membership_->Addresses().size() > 1, node_->problems());
  if (node_->health().NotReadyReason().empty()) peers_->router().SetStarting(false);
  peers_->CheckReconnects(node_->placement(), node_->problems());
  directory_.CheckEncryption(name(), node_->placement(), node_->problems());
  directory_.CheckDeletedFiles(clock_.Now(), node_->problems());
  if (const std::optional<std::string> exception = TakeLastCaughtException()) {
    RUTILE_LOG(logger_, kError, "a call failed with an exception", {"error", *exception},
               {"total", std::to_string(CaughtExceptionCount())});
  }
  threads_.operations().PostAfter(kWatchInterval, [this] { Watch(); });
}

void Server::Impl::OnMembersChanged(const std::vector<placement::Member>& members) {
  if (membership_->is_removed()) return;
  peers_->SetAddresses(members);
  peers_->router().SetMembers(members);
  peers_->SetAddresses(recovery::FencedNodes(*node_));
  membership_->Update(members);
}

node::ProcessStatus Server::Impl::DescribeProcess() {
  node::ProcessStatus status{.warnings = settings_->warnings(),
                             .jobs = rpc::DescribeJobs(node_->placement().View()->etcd,
                                                       node_->cluster_clock().WallMillis())};
  const std::uint64_t replicas = node_->placement().replicas();
  // With --cluster, the flag is a part of the cluster's id and must stay.
  if (options_.replicas != 0 && options_.replicas != replicas && options_.cluster.empty()) {
    status.warnings.push_back(
        fmt::format("--replicas {} is ignored, because the cluster has {}; "
                    "change that with `rutile node replicas`, or remove the flag",
                    options_.replicas, replicas));
  }
  for (std::string& warning : peers_->Warnings()) status.warnings.push_back(std::move(warning));
  for (const auto& [protocol, name, count] : telemetry_.unsupported_calls().List()) {
    status.unsupported_calls.push_back({.protocol = protocol, .name = name, .count = count});
  }
  return status;
}

rpc::SettingValues Server::Impl::PublicSettings() const {
  rpc::SettingValues values;
  for (Setting& setting : settings_->effective()) {
    if (setting.visibility == config::Visibility::kSecret) continue;
    values[setting.name] = std::move(setting.value);
  }
  // These may have been derived from other settings, or decided by the cluster.
  values["name"] = node_->identity().name;
  values["listen"] = options_.listen;
  values["advertise"] = options_.advertise;
  values["api-version"] = ToString(node_->identity().api);
  values["replicas"] = std::to_string(node_->placement().View()->replicas);
  return values;
}

Server::Server(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}
Server::~Server() = default;

Result<std::unique_ptr<Server>> Server::Start(const ServerOptions& options, Logger& logger,
                                              const Process& process) {
  RUTILE_RETURN_IF_ERROR(
      posix::CheckStacksFit(ServerThreads::EstimateTotal(ThreadCountsFor(options.cpus))));
  auto impl = std::make_unique<Impl>(options, logger);
  RUTILE_RETURN_IF_ERROR(impl->Start(process));
  return std::unique_ptr<Server>(new Server(std::move(impl)));
}

void Server::Stop() { impl_->Stop(); }
const std::string& Server::name() const { return impl_->name(); }
const std::string& Server::address() const { return impl_->options().listen; }
const std::string& Server::status_address() const { return impl_->options().status_listen; }
std::string Server::console_url() const { return ConsoleUrl(impl_->options()); }

}  // namespace rutile::server
