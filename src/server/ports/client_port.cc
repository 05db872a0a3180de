#include "server/ports/client_port.h"

#include <algorithm>
#include <string>
#include <string_view>
#include <vector>

#include "api/admin/services.h"
#include "api/br/services.h"
#include "api/cdc/change_data_service.h"
#include "api/pd/placement_service.h"
#include "api/pd/resource_groups.h"
#include "api/pd_http/pd_routes.h"
#include "api/pd_http/statistics_calls.h"
#include "api/tikv/batch_service.h"
#include "api/tikv/import_service.h"
#include "api/txn/status_source.h"
#include "client/routing/region_admin_client.h"
#include "env/posix/posix_clock.h"
#include "node/admission_control.h"
#include "node/fence_keeper.h"
#include "placement/tso/timekeeper.h"
#include "recovery/service.h"
#include "rpc/server/h2_server.h"
#include "rpc/server/health.h"
#include "server/ports/console.h"
#include "server/ports/cpu_usage.h"
#include "store/store.h"

namespace rutile::server {
namespace {

// How long a stop waits for the calls that are running.
constexpr Duration kStopGrace = Seconds(5);
// The time for all split keys of one request together, of which there may be thousands.
constexpr Duration kSplitTimeout = Seconds(60);

void LowerTo(std::size_t budget, std::size_t* limit) { *limit = std::min(*limit, budget); }

// Each quota has room for at least one row of the largest size.
rpc::ServerOptions ServerLimitsOf(const ServerOptions& options) {
  const std::size_t row = options.replica.max_entry_bytes;
  const std::size_t unsent = std::max(options.memory.unsent_responses, row);
  rpc::ServerOptions limits;
  LowerTo(std::max(options.memory.requests, 2 * row), &limits.request_bytes);
  LowerTo(limits.request_bytes, &limits.connection_request_bytes);
  LowerTo(unsent, &limits.unsent_bytes);
  LowerTo(unsent, &limits.drop_unsent_bytes);
  LowerTo(unsent / 2, &limits.connection_unsent_bytes);
  LowerTo(options.memory.queued_requests, &limits.deferred_request_bytes);
  return limits;
}

rpc::BatchLimits BatchLimitsOf(const ServerOptions& options) {
  const std::size_t unsent =
      std::max(options.memory.unsent_responses, options.replica.max_entry_bytes);
  rpc::BatchLimits limits;
  LowerTo(options.memory.queued_requests, &limits.node_commands);
  LowerTo(options.memory.queued_requests, &limits.node_deferred);
  LowerTo(unsent, &limits.node_responses_hard);
  LowerTo(unsent / 2, &limits.node_responses);
  LowerTo(unsent / 4, &limits.stream_responses);
  return limits;
}

// Guard gives a name in parentheses to a caller that is not a user.
std::string UserOfCaller(const rpc::Guard& guard, const transport::Caller& caller) {
  if (guard.mode() == rpc::AccessControl::kOff) return {};
  std::string name = rpc::Guard::UserOf(&caller);
  return name.starts_with('(') ? std::string() : name;
}

}  // namespace

rpc::Methods ClientPort::CreateServices(const ServerOptions& options) {
  server_options_ = ServerLimitsOf(options);
  node::AdmissionControl& control = deps_.node.admission();
  gate_ = std::make_unique<rpc::AdmissionGate>(rpc::AdmissionGate::Deps{
      .controller = control.controller(),
      .tenants = control.tenants(),
      .clock = clock_,
      .api = membership_.identity().api,
      .user_of = std::bind_front(UserOfCaller, std::cref(deps_.security.guard()))});
  rpc::Methods methods;
  CreateTikvServices(options, &methods);
  CreatePdServices(&methods);
  CreateAdminServices(&methods);
  return methods;
}

void ClientPort::CreateTikvServices(const ServerOptions& options, rpc::Methods* methods) {
  node::Node& node = deps_.node;
  const node::Identity& identity = membership_.identity();
  const auto from_version = [&node](std::uint64_t version) {
    return [&node, version] { return node.placement().View()->cluster_version >= version; };
  };
  const auto split = [&node](const store::RequestHeader& header, std::vector<std::string> keys,
                             store::SplitDone done) {
    node.splitter().Split(header, std::move(keys), std::move(done));
  };
  const rpc::ServingConfig served{
      .cluster = identity.cluster,
      .api = identity.api,
      .shared_locks_enabled = from_version(placement::cluster_version::kSplits),
      .txn_source_enabled = from_version(placement::cluster_version::kChangeFeeds),
      .extra_raw_cfs_enabled = from_version(placement::cluster_version::kRawColumnFamilies),
      .gate = gate_.get(),
      .fences = &node.fences().enforced()};
  raw_ = std::make_unique<rpc::RawService>(
      node.raw(), served, std::bind_front(br::RestoreSchemaVersions, std::ref(node)));
  raw_->Register(methods);
  node.txn().SetStatusSource(
      rpc::NewTxnStatusSource({.endpoints = membership_.Addresses(), .api = identity.api},
                              deps_.connect, clock_, posix::RandomSeed(), threads_.client_loop()));
  txn_ = std::make_unique<rpc::TxnService>(node.txn(), served);
  txn_->Register(methods);
  store_ = std::make_unique<rpc::StoreService>(node.regions(), node.txn(), served, split,
                                               options.query_memory_bytes, posix::RandomSeed(),
                                               &deps_.telemetry.coprocessor());
  // Any value but the default is a limit that the operator has chosen.
  if (options.query_memory_bytes == options.memory.queries) {
    store_->ShareQueryMemory(deps_.idle_memory);
  }
  store_->Register(methods);
  rpc::RegisterBatchService({.raw = *raw_,
                             .txn = *txn_,
                             .store = *store_,
                             .limits = BatchLimitsOf(options),
                             .slow = &deps_.telemetry.slow_requests(),
                             .unsupported = &deps_.telemetry.unsupported_calls(),
                             .calls = &deps_.telemetry.calls(),
                             .idle_memory = &deps_.idle_memory,
                             .idle_pool = [this] { return threads_.IdlePool(); }},
                            methods);
  rpc::RegisterImportService(node.regions(), node.imports(), served, methods,
                             options.memory.tool_calls);
  const auto placement_value = [&node](std::string_view key) {
    const placement::EtcdKeyValuePtr found = node.placement().View()->etcd.Find(key);
    return found != nullptr ? found->value : std::string();
  };
  check_feed_access_ =
      rpc::RegisterChangeDataService({.feeds = node.feeds(),
                                      .store = node.regions(),
                                      .config = served,
                                      .registration_bytes = options.feed_memory_bytes / 4,
                                      .executor = &threads_.feeds(),
                                      .placement_value = placement_value},
                                     methods);
  CreateBrServices(options, served, methods);
}

void ClientPort::CreateBrServices(const ServerOptions& options, const rpc::ServingConfig& served,
                                  rpc::Methods* methods) {
  const br::Deps br_deps{.node = deps_.node,
                         .config = served,
                         .storage = deps_.storage.CancelingUnless(deps_.is_serving),
                         .workers = threads_.br(),
                         .is_serving = deps_.is_serving,
                         .clock = clock_,
                         .logger = logger_,
                         .file_bytes = options.memory.br_files * 3 / 8,
                         .request_bytes = options.memory.tool_calls,
                         .log_bytes = options.memory.br_files / 4};
  br::RegisterBackupCall(br_deps, deps_.telemetry.br(), methods);
  Reconfigure(options);
  br::StartLogBackup(br_deps, br_log_flush_interval_, threads_.br_log(), deps_.telemetry.br(),
                     methods);
  br::RegisterRestoreCalls(br_deps, methods);
}

void ClientPort::CreatePdServices(rpc::Methods* methods) {
  node::Node& node = deps_.node;
  rpc::RegisterResourceGroups(node.placement(), node.admission().tenants(), methods);
  rpc::FollowResourceGroups(node.placement(), node.admission().tenants(), threads_.control());
  rpc::RegisterPlacementService(node.placement(), node.placement().timekeeper().trusted_clock(),
                                methods, deps_.security.has_tls() ? "https" : "http",
                                &deps_.telemetry.calls().tso_time(), &threads_.control());
  rpc::RegisterStatisticsCalls(node, threads_.diagnostics(), methods);
  // To split a region, the node calls its leader as any client would, even if it is that leader.
  const client::RawClientOptions as_client{.endpoints = membership_.Addresses(),
                                           .timeout = kSplitTimeout,
                                           .api = membership_.identity().api};
  rpc::RegisterSplitCalls(node.placement(),
                          std::make_shared<client::RegionAdminClient>(as_client, deps_.connect,
                                                                      clock_, threads_.control()),
                          methods);
}

void ClientPort::CreateAdminServices(rpc::Methods* methods) {
  node::Node& node = deps_.node;
  rpc::RegisterNodeCalls(node, methods);
  rpc::RegisterMembershipCalls(node, methods);
  recovery::RegisterRecoveryCalls(node, methods);
  rpc::RegisterBackupCalls(node, methods);
  rpc::RegisterStateCalls(node, methods);
  rpc::RegisterJobCalls(node, methods);
  rpc::RegisterConsistencyCalls(node, methods);
  rpc::RegisterAccessCalls(node, methods);
  rpc::RegisterLimitCalls(node, methods);
  rpc::FollowStoreProgress(node, deps_.store_progress, threads_.control());
}

Status ClientPort::Listen(const std::string& address, std::size_t max_connections,
                          rpc::Methods methods, std::function<Duration()> replication_time,
                          std::function<bool()> has_large_rows) {
  Security& security = deps_.security;
  rpc::RegisterHealth(methods, [this] { return deps_.is_serving.load(std::memory_order_relaxed); });
  methods.RecordIn(deps_.telemetry.calls());

  rpc::PdApiOptions pd = PdOptionsOf(deps_);
  pd.guard = &security.guard();
  pd.events = &deps_.telemetry.events().journal();
  rpc::HttpService service = rpc::NewPdService(deps_.node, pd);
  MountConsole(deps_, "client", service);
  http_ = std::make_unique<rpc::HttpServer>(std::move(service), deps_.http_limits);

  rpc::ServerOptions& options = server_options_;
  options.listen = address;
  options.cluster_id = ToString(membership_.identity().cluster);
  options.tls = security.server_tls();
  options.guard = &security.guard();
  options.slow = &deps_.telemetry.slow_requests();
  options.unsupported = &deps_.telemetry.unsupported_calls();
  options.decoders = &deps_.node.store().read_pool();
  options.idle_memory = &deps_.idle_memory;
  options.replication_time = std::move(replication_time);
  options.has_large_rows = std::move(has_large_rows);
  options.http = http_.get();
  options.max_connections = max_connections;
  options.log = [&logger = logger_](std::string_view line) { RUTILE_LOG(logger, kWarn, line); };
  options.metrics = &deps_.telemetry.client_port();
  options.forward.tls = security.channel_options().tls;
  options.forward.nodes = [&membership = membership_] { return membership.Addresses(); };
  options.forward.self = membership_.initial_cluster().Find(membership_.identity().store)->address;
  RUTILE_ASSIGN_OR_RETURN(grpc_,
                          rpc::StartH2Server(options, std::move(methods), threads_.client_loops(),
                                             threads_.region_loops().front()));
  // The control thread stops before the client loops.
  const auto cpu_time = [loops = threads_.client_loops()] {
    Duration total = {};
    for (const posix::EventLoop* loop : loops) total += loop->CpuTime();
    return total;
  };
  SampleCpuUsage(threads_.control(), clock_, cpu_time,
                 [this](std::uint64_t percent) { store_->set_transport_load(percent); });
  return {};
}

void ClientPort::Stop() {
  http_->Stop();
  grpc_->Stop(kStopGrace);
}

void ClientPort::Close() {
  grpc_.reset();
  deps_.node.txn().SetStatusSource({});  // This closes its channels.
}

}  // namespace rutile::server
