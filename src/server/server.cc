#include "server/server.h"

#include <algorithm>
#include <atomic>
#include <set>
#include <thread>
#include <utility>
#include <vector>

#include "base/exceptions.h"
#include "base/host_port.h"
#include "base/mutex.h"
#include "base/random.h"
#include "client/gc/gc_coordinator.h"
#include "client/routing/region_calls.h"
#include "engine/rocks/rocks_engine.h"
#include "env/posix/file_limit.h"
#include "env/posix/posix_clock.h"
#include "env/posix/posix_files.h"
#include "node/bootstrap/known_nodes.h"
#include "node/node.h"
#include "recovery/service.h"
#include "rpc/admin/access_calls.h"
#include "rpc/admin/backup_calls.h"
#include "rpc/admin/membership_calls.h"
#include "rpc/admin/node_service.h"
#include "rpc/admin/split_calls.h"
#include "rpc/pd_api/pd_routes.h"
#include "rpc/peer/peer_transport.h"
#include "rpc/server/connection_limit.h"
#include "rpc/server/h2_server.h"
#include "rpc/server/health.h"
#include "rpc/services/methods.h"
#include "rpc/services/pd/placement_service.h"
#include "rpc/services/pd/resource_groups.h"
#include "rpc/services/refused_calls.h"
#include "rpc/services/tikv/batch_service.h"
#include "rpc/services/tikv/import_service.h"
#include "rpc/services/tikv/raw_service.h"
#include "rpc/services/txn/txn_safe_point.h"
#include "rpc/services/txn/txn_service.h"
#include "rpc/status/gc_report.h"
#include "rpc/status/http_status.h"
#include "rpc/status/node_metrics.h"
#include "server/bootstrap/changed_list.h"
#include "server/bootstrap/election_timeout_file.h"
#include "server/bootstrap/joining.h"
#include "server/bootstrap/loopback_check.h"
#include "server/bootstrap/own_address.h"
#include "server/bootstrap/own_cluster.h"
#include "server/peers/identity_guard.h"
#include "server/peers/peer_finder.h"
#include "server/ports/diagnosis.h"
#include "server/ports/profiles.h"
#include "server/security/certificate_watch.h"
#include "server/security/secrets.h"
#include "server/server_threads.h"
#include "server/settings/node_settings.h"
#include "server/storage/data_encryption.h"
#include "server/storage/deleted_files.h"
#include "server/storage/disk_space_wait.h"
#include "store/liveness/lease_guard.h"
#include "transport/h2/h2_channel.h"
#include "transport/h2/listen_address.h"

namespace rutile::server {
namespace {

constexpr const char* kEngineDirectory = "kv";  // In the data directory.
// How long a stop waits for others to take over leadership, and for requests under way.
constexpr Duration kDrainTime = Seconds(10);
constexpr Duration kGraceTime = Seconds(5);
// Clients that still ask here are told who leads now: until none has asked for some time, and no
// longer than the other.
constexpr Duration kQuiet = Seconds(1);
constexpr Duration kFarewell = Seconds(5);
// For all places that one call of a client names; it may wait for long where they are many.
constexpr Duration kSplitTime = Seconds(60);
constexpr Duration kDrainPoll = Milliseconds(20);
// How often a node that cannot start yet says what it waits for.
constexpr Duration kReminder = Seconds(60);
// How often a node looks up its own name while it leads nowhere.
constexpr Duration kNamePoll = Milliseconds(500);
// How often settings, certificates and the key file are looked at.
constexpr Duration kWatchEvery = Seconds(1);
constexpr Duration kPlacementPoll = Milliseconds(50);

// Between nodes something is always said. After a cut, the system's own retries come ever more
// seldom: a new connection is there sooner.
transport::ChannelOptions PeerChannel(transport::ChannelOptions options) {
  options.keepalive_interval = Seconds(1);
  options.keepalive_timeout = Seconds(2);
  return options;
}

// But for who the node is.
node::Node::Options NodeOptionsOf(const ServerOptions& options) {
  return {.replica = options.replica,
          .raw = options.raw,
          .txn = {.max_key_bytes = options.raw.max_key_bytes,
                  .max_value_bytes = options.raw.max_value_bytes,
                  .max_scan_limit = options.raw.max_scan_limit,
                  .scheduler = {.memory_locks = {.max_region_bytes = options.memory_locks_bytes}}},
          .garbage = {.notice = GcNotice(options.gc_life)},
          .split = {.region_bytes = options.region_bytes},
          .balance = {.dead_after = options.replace_after, .merge_after = options.merge_after},
          .cluster_version = options.cluster_version,
          .zone = options.zone,
          .is_encrypted = !options.encryption_key_file.empty(),
          .wal = options.log};
}

// Where others find what listens at `listen`, whose port may have been free to choose: a host that
// stands for all addresses of the machine is not one that can be dialled, so that of `node` is
// taken.
std::string ReachableAddress(const std::string& listen, std::uint16_t port,
                             const std::string& node) {
  std::string host(SplitHostPort(listen).host);
  if (host == "0.0.0.0" || host == "[::]") host = SplitHostPort(node).host;
  return host + ":" + std::to_string(port);
}

}  // namespace

// In the order in which parts are made; they go in the reverse order.
class Server::Parts {
 public:
  Parts(const ServerOptions& options, Logger& logger)
      : options_(options),
        logger_(logger),
        files_(options.data),
        random_(posix::RandomSeed()),
        garbage_random_(posix::RandomSeed()) {}

  ~Parts() {
    if (server_ != nullptr) {
      Stop();
    } else if (node_ != nullptr) {
      // Brought up as far as that, but it could not listen.
      identity_guard_->Stop();
      node_->Stop();
      threads_.Shutdown();
    }
  }

  Status Start(const Process& process);
  void Stop();
  const std::string& name() const { return identity_.name; }
  const std::string& address() const { return address_; }
  const std::string& status_address() const { return status_address_; }

 private:
  Status Secure(const Process& process);
  // With what has changed while it runs. On the operator's executor, as the next.
  void Reconfigure(const ServerOptions& next);
  void Watch();
  std::string RenderMetrics() const;            // Beside the node's own.
  node::ProcessStatus DescribeProcess() const;  // Any thread.
  Status ListenForStatus();
  Status FindCluster(const Process& process);
  ClusterFinder NewFinder(const Process& process);
  // They come and go while the node runs.
  void TakeNodes(const std::vector<placement::Member>& nodes);
  void LeaveForGood(const std::function<void()>& on_removed);
  void StartPeerFinder(const Process& process);
  void ReportLoopback();
  void WatchEncryption();
  Status AwaitPlacement(const Process& process);
  Status AwaitOwnName(const Process& process);
  Status OpenNode(const Process& process);
  Duration ElectionTimeout() const {
    return options_.replica.tick * options_.replica.election_ticks;
  }
  std::string EngineDirectory() const { return options_.data + "/" + kEngineDirectory; }
  void RegisterStoreCalls(rpc::Methods& methods);
  Status Listen(const Process& process);
  void MakeTransport();
  std::shared_ptr<client::RegionCalls> NewRegionCalls();
  std::vector<std::string> NodeAddresses() const;  // Any thread.
  client::Connect ClientConnect();
  void StartGarbageKeeper();
  void Drain();

  ServerOptions options_;  // Complete when the cluster is found.
  Logger& logger_;
  const posix::BootClock clock_;  // A lease ends for other nodes while this machine sleeps, too.
  posix::PosixFileSystem files_;
  SeededRandom random_;
  SeededRandom garbage_random_;  // On the background executor.
  std::unique_ptr<DirectoryLock> lock_;
  std::unique_ptr<DataEncryption> encryption_;      // Null: the data are not encrypted.
  std::unique_ptr<CertificateWatch> certificates_;  // Null: connections are not.
  transport::ChannelOptions to_nodes_;
  std::unique_ptr<rpc::Guard> guard_;
  rpc::SlowRequests slow_{logger_, clock_};
  rpc::UnsupportedCalls unsupported_{logger_};
  engine::BlockCache block_cache_{options_.block_cache_bytes};
  std::unique_ptr<NodeSettings> settings_;
  std::optional<DeletedFileWatch> deleted_files_;
  node::ClusterSpec cluster_;
  node::Identity identity_;
  mutable Mutex nodes_mutex_;
  std::vector<placement::Member> nodes_ GUARDED_BY(nodes_mutex_);  // Of now.
  std::string address_;
  std::string status_address_;
  posix::FileShares file_shares_;

  rpc::LogMetrics log_metrics_;
  rpc::ServerMetrics server_metrics_;
  rpc::GarbageReport garbage_report_{logger_, clock_};

  // They are stopped before the node is destroyed.
  ServerThreads threads_{options_.processors};

  // While it starts and while it stops, a node does not wait for space; nor does it fail for want
  // of it.
  std::atomic<bool> hurry_ = true;
  std::unique_ptr<IdentityGuard> identity_guard_;   // Outlives the transport and the node.
  std::unique_ptr<store::LeaseGuard> lease_guard_;  // Outlives the transport, which calls it.
  std::unique_ptr<rpc::PeerTransport> transport_;
  std::unique_ptr<node::Node> node_;
  std::unique_ptr<rpc::RawService> raw_;
  std::unique_ptr<rpc::TxnService> txn_;
  std::unique_ptr<rpc::StoreService> store_calls_;
  std::unique_ptr<rpc::BatchService> batch_;
  std::unique_ptr<rpc::ImportService> imports_;
  std::unique_ptr<rpc::HttpServer> plain_http_;  // On the clients' port.
  std::unique_ptr<rpc::PlacementService> placement_;
  std::unique_ptr<rpc::NodeService> status_;
  std::unique_ptr<rpc::Server> server_;
  std::unique_ptr<rpc::HttpStatusServer> http_;
  std::unique_ptr<client::GarbageKeeper> garbage_;  // Null: this node makes no rounds.
  std::unique_ptr<PeerFinder> peer_finder_;
  std::atomic<bool> serving_ = false;
  std::atomic<bool> is_removed_ = false;
};

Status Server::Parts::Start(const Process& process) {
  RUTILE_ASSIGN_OR_RETURN(const std::size_t most_files, posix::RaiseFileLimit());
  RUTILE_ASSIGN_OR_RETURN(file_shares_, posix::ShareFiles(most_files));
  if (file_shares_.is_low) {
    RUTILE_LOG(logger_, kWarn,
               "the limit of open files is low; raise the hard one (ulimit -Hn, LimitNOFILE)",
               {"limit", std::to_string(most_files)},
               {"for_connections", std::to_string(file_shares_.connections)},
               {"for_tables", std::to_string(file_shares_.engine)});
  }
  RUTILE_RETURN_IF_ERROR(files_.CreateDirectories("."));
  RUTILE_ASSIGN_OR_RETURN(lock_, files_.Lock("LOCK"));
  RUTILE_RETURN_IF_ERROR(Secure(process));
  RUTILE_RETURN_IF_ERROR(FindCluster(process));
  if (certificates_ == nullptr && !transport::IsLoopback(options_.listen)) {
    // Also at the level of errors.
    logger_.Write(LogLevel::kWarn, __FILE__, __LINE__,
                  "this node listens beyond this machine without TLS: whoever reaches it sees what "
                  "is sent, and may do everything unless access control is on; give it --tls-cert",
                  {{"listen", options_.listen}});
  }
  MakeTransport();
  RUTILE_RETURN_IF_ERROR(AwaitOwnName(process));
  RUTILE_RETURN_IF_ERROR(
      AwaitEarlierPromises(files_, ElectionTimeout(), clock_, logger_, process.pause));
  const SpaceWait space{.files = files_,
                        .options = options_,
                        .engine_directory = EngineDirectory(),
                        .engine_env = encryption_ == nullptr ? nullptr : encryption_->env(),
                        .logger = logger_,
                        .pause = process.pause};
  RUTILE_RETURN_IF_ERROR(OpenWhenThereIsSpace(space, [&] { return OpenNode(process); }));
  RUTILE_RETURN_IF_ERROR(SaveElectionTimeout(files_, ElectionTimeout()));
  hurry_ = false;
  identity_guard_->Start(*node_);
  node_->Start();
  RUTILE_RETURN_IF_ERROR(Listen(process));
  ReportLoopback();
  WatchEncryption();
  deleted_files_.emplace(options_.data, options_.log.directory, options_.log_streams, name());
  StartPeerFinder(process);
  RUTILE_RETURN_IF_ERROR(AwaitPlacement(process));
  threads_.operations().Post([this] {
    StartGarbageKeeper();
    Watch();
  });
  serving_ = true;
  RUTILE_LOG(logger_, kInfo, "node is serving", {"name", identity_.name}, {"address", address_},
             {"cluster", ToString(identity_.cluster)}, {"store", ToString(identity_.store)});
  return {};
}

Status Server::Parts::Secure(const Process& process) {
  if (!options_.tls.empty()) {
    RUTILE_ASSIGN_OR_RETURN(certificates_, CertificateWatch::Load(options_.tls, logger_));
    to_nodes_.tls = certificates_->client();
  }
  RUTILE_ASSIGN_OR_RETURN(const std::vector<std::string> secrets,
                          ReadSecrets(options_.secret_file));
  if (!secrets.empty()) to_nodes_.token = secrets.front();
  guard_ = std::make_unique<rpc::Guard>(
      secrets, process.audit != nullptr ? *process.audit : logger_, clock_);
  guard_->SetMode(options_.access_control);
  slow_.SetThreshold(options_.slow_request);
  RUTILE_ASSIGN_OR_RETURN(encryption_,
                          DataEncryption::OpenOrBegin(files_, options_.encryption_key_file));
  if (encryption_ != nullptr) {
    RUTILE_RETURN_IF_ERROR(encryption_->RepairIngestedSsts(kEngineDirectory, logger_));
  }
  RUTILE_ASSIGN_OR_RETURN(
      settings_,
      NodeSettings::Open({.given = process.given,
                          .parse = process.parse_settings,
                          .files = files_,
                          .guard = *guard_,
                          .logger = logger_,
                          .executor = threads_.operations(),
                          .apply = [this](const ServerOptions& next) { Reconfigure(next); }}));
  return {};
}

void Server::Parts::Reconfigure(const ServerOptions& next) {
  logger_.SetLevel(next.log_level);
  slow_.SetThreshold(next.slow_request);
  guard_->SetMode(next.access_control);
  block_cache_.Resize(next.block_cache_bytes);
  node_->Reconfigure(NodeOptionsOf(next));
  if (next.gc_interval == options_.gc_interval && next.gc_life == options_.gc_life) return;
  options_.gc_interval = next.gc_interval;
  options_.gc_life = next.gc_life;
  StartGarbageKeeper();
}

void Server::Parts::Watch() {
  settings_->Take(*node_->placement().View()->settings);
  if (certificates_ != nullptr) certificates_->Look(options_.advertise);
  WatchEncryption();
  deleted_files_->Check(clock_.Now(), node_->problems(), logger_);
  if (const std::optional<std::string> exception = TakeLastCaughtException()) {
    RUTILE_LOG(logger_, kError, "a call failed with an exception", {"error", *exception},
               {"total", std::to_string(CaughtExceptionCount())});
  }
  threads_.operations().PostAfter(kWatchEvery, [this] { Watch(); });
}

std::string Server::Parts::RenderMetrics() const {
  return log_metrics_.Render() + server_metrics_.Render() + garbage_report_.Render() +
         guard_->Render() + slow_.Render() + unsupported_.Render() +
         CertificateWatch::Render(certificates_ == nullptr ? 0 : certificates_->expiry());
}

node::ProcessStatus Server::Parts::DescribeProcess() const {
  node::ProcessStatus status{.warnings = settings_->warnings()};
  for (std::string& warning : lease_guard_->Warnings())
    status.warnings.push_back(std::move(warning));
  for (const auto& [protocol, name, count] : unsupported_.List()) {
    status.unsupported_calls.push_back({.protocol = protocol, .name = name, .count = count});
  }
  return status;
}

ClusterFinder Server::Parts::NewFinder(const Process& process) {
  const auto listen = [this, &process](
                          rpc::Methods methods,
                          std::string reason) -> Result<std::unique_ptr<rpc::WaitingServer>> {
    RUTILE_RETURN_IF_ERROR(AwaitOwnName(process));
    rpc::ServerOptions server{.listen = options_.listen, .guard = guard_.get()};
    if (certificates_ != nullptr) server.tls = certificates_->server();
    return rpc::WaitingServer::Start(std::move(server), options_.status_listen, std::move(methods),
                                     threads_.client_loop(), std::move(reason));
  };
  const auto on_waiting = [this, &process] {
    if (const std::optional<Problem> problem = FindLoopbackProblem(options_)) {
      RUTILE_LOG(logger_, kWarn, problem->what, {"action", problem->action});
    }
    process.on_waiting();
  };
  return {.files = files_,
          .clock = clock_,
          .logger = logger_,
          .connect = ClientConnect(),
          .pause = process.pause,
          .listen = listen,
          .on_waiting = on_waiting};
}

Status Server::Parts::FindCluster(const Process& process) {
  const ClusterFinder finder = NewFinder(process);
  RUTILE_ASSIGN_OR_RETURN(OwnCluster own, FindOwnCluster(finder, &options_));
  RUTILE_RETURN_IF_ERROR(CheckIsWanted(finder, own, options_));
  // A node must start on a full disk, too. These files only help with a later move.
  static_cast<void>(SaveOwnAddress(files_, options_));
  static_cast<void>(SaveClusterToken(files_, options_));
  cluster_ = std::move(own.cluster);
  identity_ = std::move(own.identity);
  RUTILE_ASSIGN_OR_RETURN(identity_guard_,
                          IdentityGuard::Open(finder, options_, identity_, process.on_stale_copy));
  MutexLock lock(nodes_mutex_);
  nodes_ = cluster_.members;
  return {};
}

void Server::Parts::TakeNodes(const std::vector<placement::Member>& nodes) {
  if (is_removed_) return;
  for (const placement::Member& node : nodes) transport_->SetAddress(node.store, node.address);
  for (const auto& lost : recovery::FencedNodes(*node_)) {
    transport_->SetAddress(lost.store, lost.address);
  }
  {
    MutexLock lock(nodes_mutex_);
    nodes_ = nodes;
  }
  threads_.background().Post([this, nodes] {
    if (is_removed_) return;
    const Status saved = node::SaveKnownNodes(files_, {.nodes = nodes});
    if (saved.ok()) return;
    RUTILE_LOG(logger_, kWarn, "the node could not write down which others there are",
               {"error", saved.ToString()});
  });
}

void Server::Parts::LeaveForGood(const std::function<void()>& on_removed) {
  if (is_removed_.exchange(true)) return;
  const Status saved = node::SaveKnownNodes(files_, {.is_removed = true});
  RUTILE_LOG(logger_, kWarn,
             "this node was removed from the cluster and stops; its data directory is not needed "
             "any more",
             {"node", identity_.name}, {"directory", options_.data},
             {"written_down", saved.ToString()});
  on_removed();
}

void Server::Parts::StartPeerFinder(const Process& process) {
  std::set<std::string> seeds;
  for (const placement::Member& member : cluster_.members) seeds.insert(member.address);
  if (!options_.join.empty()) seeds.insert(options_.join);
  seeds.erase(options_.advertise);
  peer_finder_ = std::make_unique<PeerFinder>(PeerFinder::Parts{
      .placement = node_->placement(),
      .query = NewMemberQuery(identity_, options_),
      .seeds = std::move(seeds),
      .connect = ClientConnect(),
      .on_removed =
          [this, on_removed = process.on_removed] {
            threads_.background().Post([this, on_removed] { LeaveForGood(on_removed); });
          },
      .executor = threads_.operations(),
      .clock = clock_,
      .logger = logger_});
  peer_finder_->Start();
}

void Server::Parts::ReportLoopback() {
  const std::optional<Problem> problem = FindLoopbackProblem(options_, cluster_.members);
  if (!problem) return;
  RUTILE_LOG(logger_, kWarn, problem->what, {"action", problem->action});
  node_->problems().Set(problem->kind, *problem);
}

void Server::Parts::WatchEncryption() {
  if (encryption_ == nullptr) return ReportMissingEncryption(node_->placement(), node_->problems());
  encryption_->CheckKeys(name(), logger_, node_->problems());
}

// A node that joins gets what placement knows a moment later, and could not answer before.
Status Server::Parts::AwaitPlacement(const Process& process) {
  const auto is_here = [this] {
    const auto gate = node_->store().Gate(store::kPlacementRegion);
    return gate && !gate->region->IsWaiting();
  };
  for (Duration waited{0}; !is_here(); waited += kPlacementPoll) {
    if (waited % kReminder == Duration(0)) {
      RUTILE_LOG(logger_, kInfo, "the node waits for what placement knows", {"name", name()});
    }
    if (process.pause && !process.pause(kPlacementPoll)) {
      if (is_removed_) return RemovedNodeError(identity_);
      return Status(Code::kUnavailable, "the node was stopped before it had joined");
    }
    if (!process.pause) std::this_thread::sleep_for(kPlacementPoll);
  }
  return {};
}

void Server::Parts::MakeTransport() {
  rpc::PeerTransportOptions options;
  options.cluster = identity_.cluster;
  options.self = identity_.store;
  options.log = [this](std::string_view line) { RUTILE_LOG(logger_, kWarn, line); };
  options.election_timeout = ElectionTimeout();
  options.on_election_timeout = [this](StoreId from, Duration timeout) {
    lease_guard_->ObservePeer(from, timeout);
  };
  identity_guard_->Configure(&options);
  transport_ = std::make_unique<rpc::PeerTransport>(
      std::move(options), clock_, threads_.region_loop(),
      std::make_unique<SeededRandom>(random_.Next()), [this](const std::string& address) {
        return transport::NewH2Channel(address, threads_.region_loop(), PeerChannel(to_nodes_));
      });
  lease_guard_ =
      std::make_unique<store::LeaseGuard>(*transport_, ElectionTimeout(), clock_, logger_);
  transport_->SendBulkBy(threads_.bulk_loop(), [this](const std::string& address) {
    return transport::NewH2Channel(address, threads_.bulk_loop(), PeerChannel(to_nodes_));
  });
  for (const placement::Member& member : cluster_.members) {
    transport_->SetAddress(member.store, member.address);
  }
}

// Before the node takes part: others could not reach it.
Status Server::Parts::AwaitOwnName(const Process& process) {
  for (Duration waited{0};; waited += kNamePoll) {
    Status status = transport::CheckNameIsHere(options_.listen);
    if (status.ok() || !process.pause) return status;
    if (waited % kReminder == Duration(0)) {
      RUTILE_LOG(logger_, kWarn,
                 "this node's own name leads nowhere yet, the node starts when it does",
                 {"listen", options_.listen}, {"error", status.ToString()});
    }
    if (!process.pause(kNamePoll)) return status;
  }
}

Status Server::Parts::OpenNode(const Process& process) {
  engine::RocksOptions engine_options;
  engine_options.directory = EngineDirectory();
  engine_options.block_cache = &block_cache_;
  engine_options.background_jobs =
      static_cast<int>(std::clamp<std::size_t>(options_.processors / 2, 3, 16));
  if (encryption_ != nullptr) engine_options.env = encryption_->env();
  engine_options.write_buffer_bytes = options_.write_buffer_bytes;
  engine_options.max_open_files = static_cast<int>(file_shares_.engine);
  engine_options.kept_free_bytes =
      std::min(engine_options.kept_free_bytes, options_.replica.disk_reserve_bytes / 4);
  engine_options.hurry = &hurry_;
  engine_options.logger = &logger_;
  node::Node::Options node_options = NodeOptionsOf(options_);
  node_options.cluster = cluster_;
  node_options.identity = identity_;
  node_options.comparison.has_unique_cluster_id = [this] {
    return identity_guard_->has_random_id();
  };
  RUTILE_ASSIGN_OR_RETURN(
      node_,
      node::Node::Open(
          std::move(node_options),
          {.clock = clock_,
           .random = random_,
           .files = encryption_ == nullptr ? files_ : encryption_->files(),
           .transport = *lease_guard_,
           .executors = threads_.StartForStore(options_.log_streams),
           .requests = threads_.client_loop(),
           .logger = logger_,
           .open_engine = [engine_options] { return engine::OpenRocksEngine(engine_options); },
           .on_failure =
               [this, on_failure = process.on_failure](const Status& status) {
                 const bool is_full = status.code() == Code::kResourceExhausted;
                 if (!hurry_ || !is_full) on_failure(status);
               },
           .on_log_batch =
               [this](const wal::LogWriter::BatchReport& report) {
                 log_metrics_.OnBatch(report);
                 identity_guard_->NoteLogWrite();
               },
           .requests_so_far = [this] { return server_metrics_.requests(); },
           .on_nodes = [this](const std::vector<placement::Member>& nodes) { TakeNodes(nodes); },
           .on_removed =
               [this, on_removed = process.on_removed] {
                 threads_.background().Post([this, on_removed] { LeaveForGood(on_removed); });
               },
           .process_status = [this] { return DescribeProcess(); },
           .probe_files = &files_}));
  return {};
}

void Server::Parts::RegisterStoreCalls(rpc::Methods& methods) {
  const rpc::Served served{
      .cluster = identity_.cluster, .api = identity_.api, .shares_locks = [this] {
        return node_->placement().View()->cluster_version >= placement::cluster_version::kSplits;
      }};
  raw_ = std::make_unique<rpc::RawService>(node_->raw(), served);
  raw_->Register(&methods);
  txn_ = std::make_unique<rpc::TxnService>(node_->txn(), served);
  txn_->Register(&methods);
  store_calls_ = std::make_unique<rpc::StoreService>(
      node_->store(), node_->txn(), served,
      [this](const store::RequestHeader& header, std::vector<std::string> keys,
             store::SplitDone done) {
        node_->splitter().Split(header, std::move(keys), std::move(done));
      },
      options_.query_memory_bytes);
  store_calls_->Register(&methods);
  batch_ = std::make_unique<rpc::BatchService>(*raw_, *txn_, *store_calls_, rpc::BatchLimits(),
                                               &slow_, &unsupported_);
  batch_->Register(&methods);
  imports_ = std::make_unique<rpc::ImportService>(node_->store(), threads_.imports(), served);
  imports_->Register(&methods);
}

Status Server::Parts::Listen(const Process& process) {
  rpc::Methods methods;
  RegisterStoreCalls(methods);
  rpc::RegisterResourceGroups(&methods, &unsupported_);
  placement_ = std::make_unique<rpc::PlacementService>(node_->placement(), node_->cluster_clock(),
                                                       certificates_ == nullptr ? "http" : "https");
  placement_->Register(&methods);
  rpc::RegisterSplitCalls(node_->placement(), NewRegionCalls(), &methods);
  status_ = std::make_unique<rpc::NodeService>(*node_);
  status_->Register(&methods);
  rpc::RegisterMembershipCalls(*node_, &methods);
  recovery::RegisterRecoveryCalls(*node_, &methods);
  rpc::RegisterBackupCalls(*node_, &methods);
  rpc::RegisterAccessCalls(*node_, &methods);
  settings_->Register(node_->placement(), &methods);
  RegisterDiagnosis({.metrics = [this] { return rpc::RenderNodeMetrics(*node_) + RenderMetrics(); },
                     .recent_log = process.recent_log,
                     .executor = threads_.operations()},
                    &methods);
  transport_->Register(methods);
  identity_guard_->Register(&methods);
  rpc::RegisterHealth(methods, [this] { return serving_.load(std::memory_order_relaxed); });
  // These come after the health check, which must not report their services as serving.
  rpc::RegisterRefusedCalls(unsupported_, &methods);

  rpc::ServerOptions server;
  server.listen = options_.listen;
  if (certificates_ != nullptr) server.tls = certificates_->server();
  server.guard = guard_.get();
  server.slow = &slow_;
  server.unsupported = &unsupported_;
  plain_http_ = std::make_unique<rpc::HttpServer>(rpc::NewPdService(
      *node_, {.is_encrypted = certificates_ != nullptr,
               .is_guarded = [this] { return guard_->mode() == rpc::AccessControl::kOn; },
               .guard = guard_.get(),
               .connect = ClientConnect(),
               .unsupported = &unsupported_}));
  server.http = plain_http_.get();
  server.max_connections = file_shares_.connections;
  server.log = [this](std::string_view line) { RUTILE_LOG(logger_, kWarn, line); };
  server.metrics = &server_metrics_;
  server.forward.tls = to_nodes_.tls;
  server.forward.current = [this] { return NodeAddresses(); };
  server.forward.self = cluster_.Find(identity_.store)->address;
  RUTILE_ASSIGN_OR_RETURN(server_,
                          rpc::StartH2Server(server, std::move(methods), threads_.client_loops()));
  address_ = options_.listen;
  return options_.status_listen.empty() ? Status() : ListenForStatus();
}

Status Server::Parts::ListenForStatus() {
  const auto is_serving = [this] { return serving_.load(); };
  const rpc::HttpExtras extras{
      .is_guarded = [this] { return guard_->mode() == rpc::AccessControl::kOn; },
      .profiles = {{"profile", std::bind_front(TakeProfile, Profile::Of::kProcessor, is_serving)},
                   {"heap", std::bind_front(TakeProfile, Profile::Of::kHeap, is_serving)}},
      .connect = ClientConnect(),
      .unsupported = &unsupported_};
  RUTILE_ASSIGN_OR_RETURN(
      http_, rpc::HttpStatusServer::Start(
                 options_.status_listen, *node_, is_serving, [this] { return RenderMetrics(); },
                 /*is_encrypted=*/certificates_ != nullptr, extras));
  status_address_ = options_.status_listen;
  node_->placement().SetStatusAddress(ReachableAddress(
      options_.status_listen, http_->port(), node_->cluster().Find(identity_.store)->address));
  return {};
}

// What this node does as any client would reaches the cluster by the nodes' addresses, its own
// among them.
std::vector<std::string> Server::Parts::NodeAddresses() const {
  std::vector<std::string> addresses;
  MutexLock lock(nodes_mutex_);
  addresses.reserve(nodes_.size());
  for (const placement::Member& node : nodes_) addresses.push_back(node.address);
  return addresses;
}

client::Connect Server::Parts::ClientConnect() {
  return [this](const std::string& address) {
    return transport::NewH2Channel(address, threads_.client_loop(), to_nodes_);
  };
}

std::shared_ptr<client::RegionCalls> Server::Parts::NewRegionCalls() {
  const client::RawClientOptions options{
      .endpoints = NodeAddresses(), .timeout = kSplitTime, .api = identity_.api};
  return std::make_shared<client::RegionCalls>(options, ClientConnect(), clock_,
                                               threads_.control());
}

void Server::Parts::StartGarbageKeeper() {
  garbage_.reset();
  if (options_.gc_interval == Duration()) return;
  client::GarbageOptions options;
  options.life = options_.gc_life;
  options.client.api = identity_.api;
  options.client.endpoints = NodeAddresses();
  garbage_ = std::make_unique<client::GarbageKeeper>(
      std::move(options), options_.gc_interval,
      client::GarbageKeeper::Node{.makes_rounds =
                                      [this] {
                                        return node_->placement().IsLeader() &&
                                               !rpc::IsCollectedByTidb(*node_->placement().View());
                                      },
                                  .on_round =
                                      [this](const Result<client::GarbageRound>& round) {
                                        garbage_report_.OnRound(round);
                                      }},
      ClientConnect(), clock_, garbage_random_, threads_.background());
  garbage_->Start();
}

void Server::Parts::Drain() {
  const Instant begin = clock_.Now();
  const bool leads = node_->CanHandOver();
  node_->Drain();
  if (!leads) return;
  while (node_->CanHandOver() && clock_.Now() < begin + kDrainTime) {
    std::this_thread::sleep_for(kDrainPoll);
  }
  const Instant over = clock_.Now();
  Instant asked = over;  // When somebody did last.
  for (std::uint64_t seen = server_metrics_.requests();
       clock_.Now() < std::min(asked + kQuiet, over + kFarewell);) {
    std::this_thread::sleep_for(kDrainPoll);
    const std::uint64_t requests = server_metrics_.requests();
    if (requests != seen) asked = clock_.Now();
    seen = requests;
  }
}

void Server::Parts::Stop() {
  serving_ = false;
  threads_.operations().Shutdown();
  if (garbage_ != nullptr) garbage_->Stop();
  identity_guard_->Stop();
  Drain();
  http_.reset();
  plain_http_->Stop();
  server_->Stop(kGraceTime);
  node_->Stop();
  hurry_ = true;
  threads_.Shutdown();
  if (Status status = node_->Flush(); !status.ok()) {
    RUTILE_LOG(logger_, kWarn, "the engine was not flushed; the next start has more to redo",
               {"error", status.ToString()});
  }
  server_.reset();
  // What of a round was still under way has gone with the executors.
  garbage_.reset();
}

Server::Server(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}
Server::~Server() = default;

Result<std::unique_ptr<Server>> Server::Start(const ServerOptions& options, Logger& logger,
                                              const Process& process) {
  auto parts = std::make_unique<Parts>(options, logger);
  RUTILE_RETURN_IF_ERROR(parts->Start(process));
  return std::unique_ptr<Server>(new Server(std::move(parts)));
}

void Server::Stop() { parts_->Stop(); }
const std::string& Server::name() const { return parts_->name(); }
const std::string& Server::address() const { return parts_->address(); }
const std::string& Server::status_address() const { return parts_->status_address(); }

}  // namespace rutile::server
