#include "job/cluster.h"

#include <fmt/core.h>
#include <strings.h>

#include <algorithm>
#include <array>
#include <future>
#include <thread>

#include "client/txn/lock_resolver.h"
#include "codec/memcomparable.h"
#include "proto/keyspacepb.pb.h"
#include "proto/pdpb.pb.h"
#include "proto/rutile/operator.pb.h"

namespace rutile::backup {
namespace {

constexpr char kCutCall[] = "/rutile.Backup/Cut";
constexpr char kExportCall[] = "/rutile.Backup/Export";
constexpr char kStageCall[] = "/rutile.Backup/Stage";
constexpr Duration kPingTimeout = Seconds(10);

template <class Response>
void CallNode(client::Channel& channel, const char* method, std::string request, Duration timeout,
              std::function<void(Result<Response>)> done) {
  channel.Call(method, std::move(request), timeout,
               [done = std::move(done)](Status status, const std::string& bytes) {
                 // A connection error must not be mistaken for a failure of the backup's disk.
                 if (status.code() == Code::kIoError) {
                   return done(Status(Code::kUnavailable, status.message()));
                 }
                 if (!status.ok()) return done(std::move(status));
                 Response response;
                 if (response.ParseFromString(bytes)) return done(std::move(response));
                 done(Status(Code::kInternal, "cannot parse the response of a node"));
               });
}

// Calls all `addresses` concurrently, and returns their responses in the same order.
template <class Response>
std::vector<Result<Response>> CallNodes(client::Connections& connections,
                                        const std::vector<std::string>& addresses,
                                        const char* method, std::string request, Duration timeout) {
  std::vector<std::future<Result<Response>>> futures;
  for (const std::string& address : addresses) {
    const auto pending = std::make_shared<std::promise<Result<Response>>>();
    futures.push_back(pending->get_future());
    const bool is_last = &address == &addresses.back();
    CallNode<Response>(connections.To(address), method,
                       is_last ? std::exchange(request, {}) : std::string(request), timeout,
                       [pending](Result<Response> reply) { pending->set_value(std::move(reply)); });
  }
  std::vector<Result<Response>> responses;
  responses.reserve(futures.size());
  for (auto& pending : futures) responses.push_back(pending.get());
  return responses;
}

}  // namespace

Cluster::Cluster(std::unique_ptr<client::Client> client, const client::ClientOptions& options)
    : client_(std::move(client)),
      client_options_(options),
      options_(options.txn),
      connections_(client_->connect()) {
  options_.endpoints = options.endpoints;
  options_.attempt_timeout = options_.timeout / 2;
  options_.batch_keys = SIZE_MAX;  // Restore sizes its own batches.
  options_.batch_bytes = std::size_t{4} << 20;
  options_.await_all_keys = true;
}

Result<std::unique_ptr<Cluster>> Cluster::Open(const client::ClientOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<client::Client> client, client::Client::Open(options));
  std::unique_ptr<Cluster> cluster(new Cluster(std::move(client), options));
  const Result<CutResponse> first =
      cluster->CallPlacementLeader<CutResponse>(kCutCall, CutRequest());
  if (first.status().code() == Code::kUnimplemented) {
    return Status(Code::kFailedPrecondition,
                  "the cluster's version does not support backups; upgrade its nodes first");
  }
  RUTILE_RETURN_IF_ERROR(first.status());
  cluster->id_ = first.value().cluster_id();
  cluster->options_.api = static_cast<codec::ApiVersion>(first.value().api_version());
  cluster->OpenCore();
  return cluster;
}

Result<std::unique_ptr<Cluster>> Cluster::OpenAsTikv(const client::ClientOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<client::Client> client, client::Client::Open(options));
  std::unique_ptr<Cluster> cluster(new Cluster(std::move(client), options));
  // Any response has the id. GetMembers would report an election in its header, and not be retried.
  RUTILE_ASSIGN_OR_RETURN(const auto response,
                          cluster->CallPlacementLeader<pdpb::IsBootstrappedResponse>(
                              "/pdpb.PD/IsBootstrapped", pdpb::IsBootstrappedRequest()));
  cluster->id_ = response.header().cluster_id();
  cluster->OpenCore();
  return cluster;
}

Cluster::~Cluster() { CloseCore(); }

Status Cluster::Reconnect(const client::ClientOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<client::Client> client, client::Client::Open(options));
  RUTILE_RETURN_IF_ERROR(PingWith(*client));
  // The old channels run on the old client's threads, so they are closed first.
  CloseCore();
  connections_.emplace(client->connect());
  client_ = std::move(client);
  client_options_ = options;
  OpenCore();
  return {};
}

Status Cluster::PingWith(client::Client& client) const {
  const client::PlacementCall call{
      .method = kCutCall,
      .request = [](std::uint64_t) { return CutRequest().SerializeAsString(); },
      .timeout = std::min(options_.timeout, kPingTimeout)};
  RUTILE_ASSIGN_OR_RETURN(const std::string bytes,
                          client::Await(client, &client::Client::CallPlacement, call));
  CutResponse response;
  if (response.ParseFromString(bytes) && response.cluster_id() == id_) return {};
  return Status(Code::kFailedPrecondition,
                fmt::format("the endpoints now belong to cluster {}, not to cluster {}; if the "
                            "cluster was rebuilt, restart the command with a new location",
                            response.cluster_id(), id_));
}

void Cluster::OpenCore() {
  core_ =
      std::make_shared<client::TxnCore>(options_, client_->connect(), clock_, random_, executor_);
}

void Cluster::CloseCore() {
  if (core_ == nullptr) return;
  client::Await<bool>([this](const auto& done) {
    core_->SetOnDestroyed([done] { done(true); });
    core_ = nullptr;
  });
}

std::string Cluster::ToRegionKey(bool is_raw, const std::string& key) const {
  return is_raw && api() == codec::ApiVersion::kV1 ? key : codec::EncodeMemcomparable(key);
}

std::string Cluster::KeyAtBoundary(bool is_raw, const std::string& boundary) const {
  return is_raw && api() == codec::ApiVersion::kV1 ? boundary
                                                   : codec::MemcomparableLowerBound(boundary);
}

Result<std::uint64_t> Cluster::GetTimestamp() {
  RUTILE_ASSIGN_OR_RETURN(
      const client::Timestamp now,
      client::Await(*core_, &client::TxnCore::GetTimestamp, core_->NewDeadline()));
  return now.value();
}

Status Cluster::SetGcBarrier(const std::string& service, std::uint64_t timestamp, Duration ttl) {
  pdpb::UpdateServiceGCSafePointRequest request;
  request.set_service_id(service);
  request.set_safe_point(timestamp);
  request.set_ttl(ToMilliseconds(ttl) / 1000);
  RUTILE_ASSIGN_OR_RETURN(const auto lowest,
                          CallPlacementLeader<pdpb::UpdateServiceGCSafePointResponse>(
                              "/pdpb.PD/UpdateServiceGCSafePoint", request));
  if (ttl == Duration() || lowest.min_safe_point() <= timestamp) return {};
  return Status(
      Code::kOutOfRange,
      "the GC safe point has passed that timestamp, so the cluster no longer keeps its versions");
}

Result<std::map<std::string, std::uint64_t>> Cluster::ListGcBarriers() {
  RUTILE_ASSIGN_OR_RETURN(const auto state, CallPlacementLeader<pdpb::GetGCStateResponse>(
                                                "/pdpb.PD/GetGCState", pdpb::GetGCStateRequest()));
  std::map<std::string, std::uint64_t> services;
  for (const pdpb::GCBarrierInfo& barrier : state.gc_state().gc_barriers()) {
    services[barrier.barrier_id()] = barrier.barrier_ts();
  }
  return services;
}

Result<std::vector<std::string>> Cluster::StoreAddresses() {
  pdpb::GetAllStoresRequest request;
  request.set_exclude_tombstone_stores(true);
  RUTILE_ASSIGN_OR_RETURN(const auto all, CallPlacementLeader<pdpb::GetAllStoresResponse>(
                                              "/pdpb.PD/GetAllStores", request));
  std::vector<std::string> addresses;
  for (const metapb::Store& store : all.stores()) addresses.push_back(store.address());
  return addresses;
}

Result<std::string> Cluster::AddressOf(StoreId store) {
  pdpb::GetStoreRequest request;
  request.set_store_id(store.value());
  RUTILE_ASSIGN_OR_RETURN(
      const auto found, CallPlacementLeader<pdpb::GetStoreResponse>("/pdpb.PD/GetStore", request));
  return found.store().address();
}

Result<std::vector<BackupKeyspace>> Cluster::Keyspaces() {
  std::vector<BackupKeyspace> keyspaces;
  if (api() == codec::ApiVersion::kV1) return keyspaces;
  RUTILE_ASSIGN_OR_RETURN(const auto all, CallPlacementLeader<keyspacepb::GetAllKeyspacesResponse>(
                                              "/keyspacepb.Keyspace/GetAllKeyspaces",
                                              keyspacepb::GetAllKeyspacesRequest()));
  for (const keyspacepb::KeyspaceMeta& one : all.keyspaces()) {
    BackupKeyspace& keyspace = keyspaces.emplace_back();
    keyspace.set_id(one.id());
    keyspace.set_name(one.name());
    keyspace.set_state(keyspacepb::KeyspaceState_Name(one.state()));
    *keyspace.mutable_config() = one.config();
  }
  return keyspaces;
}

Result<std::vector<std::string>> Cluster::SampleRegionBoundaries() {
  constexpr std::size_t kMaxBoundaries = 1024;
  std::vector<std::string> all;
  pdpb::ScanRegionsRequest request;
  request.set_limit(kMaxBoundaries);
  do {
    RUTILE_ASSIGN_OR_RETURN(const auto page, CallPlacementLeader<pdpb::ScanRegionsResponse>(
                                                 "/pdpb.PD/ScanRegions", request));
    request.clear_start_key();
    for (const pdpb::Region& one : page.regions()) {
      request.set_start_key(one.region().end_key());
      if (!request.start_key().empty()) all.push_back(request.start_key());
    }
  } while (!request.start_key().empty());
  std::vector<std::string> sample;
  for (std::size_t i = 0; i < all.size(); i += all.size() / kMaxBoundaries + 1)
    sample.push_back(all[i]);
  return sample;
}

std::vector<Result<CutResponse>> Cluster::BroadcastCut(const std::vector<std::string>& addresses,
                                                       const CutRequest& request,
                                                       Duration timeout) {
  return CallNodes<CutResponse>(*connections_, addresses, kCutCall, request.SerializeAsString(),
                                timeout);
}

Status Cluster::BroadcastStage(const std::vector<std::string>& addresses,
                               const StageRequest& request) {
  for (const auto& response : CallNodes<StageResponse>(
           *connections_, addresses, kStageCall, request.SerializeAsString(), options_.timeout)) {
    RUTILE_RETURN_IF_ERROR(response.status());
  }
  return {};
}

Result<ExportResponse> Cluster::ExportRaw(const std::string& address,
                                          const ExportRequest& request) {
  return client::Await<Result<ExportResponse>>([&](const auto& done) {
    CallNode<ExportResponse>(connections_->To(address), kExportCall, request.SerializeAsString(),
                             options_.timeout, done);
  });
}

Result<ExportResponse> Cluster::ExportTransactional(ExportRequest* request) {
  request->mutable_context()->set_priority(kvrpcpb::Low);
  const client::RequestSpec where{.method = kExportCall,
                                  .key = ToRegionKey(false, request->range().lower())};
  RUTILE_ASSIGN_OR_RETURN(
      ExportResponse page,
      SendToRegion<ExportResponse>(where, *request, [](const client::Route&, ExportRequest*) {}));
  const Instant deadline = core_->NewDeadline();
  while (page.has_lock()) {
    RUTILE_ASSIGN_OR_RETURN(
        const bool is_resolved,
        ResolveLocks({page.lock()}, request->timestamp(), request->mutable_context()));
    if (is_resolved) break;
    if (clock_.Now() >= deadline) {
      return Status(Code::kUnavailable,
                    fmt::format("transaction {} is still running and holds a lock on key {}; give "
                                "a longer --timeout-ms",
                                page.lock().lock_version(), client::DisplayKey(page.lock().key())));
    }
    std::this_thread::sleep_for(options_.backoff_min);
  }
  return page;
}

Result<bool> Cluster::ResolveLocks(const std::vector<kvrpcpb::LockInfo>& locks,
                                   std::uint64_t timestamp, kvrpcpb::Context* context) {
  std::vector<client::EncounteredLock> encountered;
  encountered.reserve(locks.size());
  for (const kvrpcpb::LockInfo& lock : locks)
    encountered.push_back(client::ToEncounteredLock(lock));
  RUTILE_ASSIGN_OR_RETURN(const client::ResolveLocksResult resolved,
                          client::Await<Result<client::ResolveLocksResult>>([&](const auto& done) {
                            executor_.Post([&, done] {
                              client::ResolveLocks(core_, encountered, client::Timestamp(timestamp),
                                                   core_->NewDeadline(), done);
                            });
                          }));
  for (const client::Timestamp start : resolved.bypassed) {
    context->add_resolved_locks(start.value());
  }
  return !resolved.is_blocked();
}

std::shared_ptr<client::TxnClient> Cluster::NewTxnClient(std::uint32_t keyspace) {
  client::TxnClientOptions options = options_;
  options.keyspace = keyspace;
  return {new client::TxnClient(options, client_->connect(), clock_, random_, executor_),
          [](client::TxnClient* client) {
            client::AwaitClosed(*client);
            delete client;
          }};
}

Result<std::shared_ptr<client::Watch>> Cluster::StartWatch(client::WatchOptions options) const {
  // `client_` was opened before the API version was known.
  client::ClientOptions client_options = client_options_;
  client_options.raw.api = api();
  client_options.txn.api = api();
  RUTILE_ASSIGN_OR_RETURN(std::shared_ptr<client::Client> client,
                          client::Client::Open(std::move(client_options)));
  return std::shared_ptr<client::Watch>(client->StartWatch(std::move(options)).release(),
                                        [client](client::Watch* watch) { delete watch; });
}

Result<bool> Cluster::HasRawHistory() {
  const auto response = CallPlacementLeader<GetSettingsResponse>("/rutile.Operator/GetSettings",
                                                                 GetSettingsRequest());
  if (response.status().code() == Code::kUnimplemented) return false;
  RUTILE_RETURN_IF_ERROR(response.status());
  // A value has the spelling that the operator gave it.
  static constexpr std::array kOff = {"", "0", "false", "off", "no", "disable", "f", "n", "-"};
  for (const NodeSetting& setting : response.value().settings()) {
    if (setting.name() != "raw-history") continue;
    return std::ranges::none_of(
        kOff, [&](const char* off) { return ::strcasecmp(setting.value().c_str(), off) == 0; });
  }
  return false;
}

}  // namespace rutile::backup
