#include "job/cluster.h"

#include <fmt/format.h>

#include <algorithm>

#include "base/exceptions.h"
#include "client/routing/tikv_errors.h"
#include "client/txn/lock_resolver.h"
#include "codec/boundaries.h"
#include "job/retry.h"
#include "proto/keyspacepb.pb.h"
#include "proto/pdpb.pb.h"
#include "proto/rutile/node.pb.h"

namespace rutile::job {
namespace {

Status RecognizePd(Status status, const std::string& endpoint) {
  if (!client::IsFromPd(status)) return status;
  return {Code::kFailedPrecondition, Reason::kNeedsRutile,
          endpoint +
              " is TiKV's PD, but this command needs Rutile; give the address of a Rutile node, or "
              "use pd-ctl, tikv-ctl or BR for that cluster"};
}

}  // namespace

bool NeedsRutile(const Status& status) { return status.reason() == Reason::kNeedsRutile; }

Cluster::Cluster(Process& process, std::shared_ptr<client::WatchEnvironment> environment,
                 client::RawClientOptions raw)
    : process_(process),
      env_(std::move(environment)),
      closed_(process.NewEvent()),
      connections_(std::make_unique<client::Connections>(env_->connect)),
      raw_options_(std::move(raw)) {
  // The core and each watch hold a copy of this callback, and the last one sets the event.
  const std::shared_ptr<void> guard(nullptr, [closed = closed_](void*) { closed->Set(); });
  env_->on_closed = [guard] {};
  client::TxnClientOptions options = env_->cluster;
  options.attempt_timeout = std::max(options.attempt_timeout, options.timeout / 2);
  options.batch_keys = SIZE_MAX;  // A job sizes its own batches.
  options.batch_bytes = std::size_t{4} << 20;
  options.await_all_keys = true;
  core_ = std::make_shared<client::TxnCore>(options, env_->connect, env_->clock, env_->random,
                                            env_->executor);
  core_->SetOnDestroyed(env_->on_closed);
}

Cluster::~Cluster() {
  if (raw_) raw_->Close(env_->on_closed);
  core_ = nullptr;
  env_->on_closed = nullptr;
  while (!closed_->Wait(timeout())) {
  }
}

Result<std::shared_ptr<Cluster>> Cluster::Open(Process& process,
                                               const client::ClientOptions& options) {
  RUTILE_ASSIGN_OR_RETURN(auto environment, process.Connect(options));
  std::shared_ptr<Cluster> cluster(new Cluster(process, std::move(environment), options.raw));
  RUTILE_RETURN_IF_ERROR(cluster->Identify());
  return cluster;
}

Status Cluster::Identify(Duration limit) {
  // Any response has the id. GetMembers would report an election in its header, and not be retried.
  RUTILE_ASSIGN_OR_RETURN(const auto response,
                          CallPlacementLeader<pdpb::IsBootstrappedResponse>(
                              "/pdpb.PD/IsBootstrapped", pdpb::IsBootstrappedRequest(), limit));
  Accept(response.header().cluster_id());
  return {};
}

Result<bool> Cluster::IsTikv() {
  StatusRequest request;
  request.set_brief(true);
  Status status = CallPlacementLeader<StatusResponse>("/rutile.Node/Status", request).status();
  if (IsTransient(status)) return status;
  return NeedsRutile(status);
}

Status Cluster::UseKeyspace(const std::string& name) {
  RUTILE_ASSIGN_OR_RETURN(raw_options_.keyspace, name.empty() ? 0U : FindKeyspace(name));
  raw_options_.endpoints = env_->cluster.endpoints;
  raw_options_.known = env_->cluster.known;
  raw_options_.api = api();
  raw_options_.adaptive_batches = true;
  raw_.emplace(raw_options_, env_->connect, env_->clock, env_->executor);
  return {};
}

Result<std::string> Cluster::CallEncoded(client::PlacementCall call) {
  call.timeout = std::min(call.timeout, timeout());
  auto response = process_.Await<Result<std::string>>(
      [&](const auto& done) { core_->CallEncoded(std::move(call), done); });
  if (!response.ok()) return RecognizePd(response.status(), "the endpoint");
  return response;
}

std::vector<Result<std::string>> Cluster::CallAll(const std::vector<std::string>& addresses,
                                                  const std::string& method, std::string request,
                                                  Duration limit) {
  std::vector<Result<std::string>> responses(addresses.size(), std::string());
  if (addresses.empty()) return responses;
  std::atomic<std::size_t> pending = addresses.size();
  const AbortOnException guard("calling nodes");  // The callbacks refer to this frame.
  process_.Await<bool>([&](const auto& done) {
    for (std::size_t i = 0; i < addresses.size(); ++i) {
      const auto on_response = [&, i, done](Status status, std::string bytes) {
        // An unreachable node must not be mistaken for a failure of a disk.
        if (status.code() == Code::kIoError)
          status = Status(Code::kUnavailable, status.reason(), status.message());
        responses[i] =
            status.ok() ? Result(std::move(bytes)) : RecognizePd(std::move(status), addresses[i]);
        if (--pending == 0) done(true);
      };
      const bool is_last = i + 1 == addresses.size();
      connections_->To(addresses[i])
          .Call(method, is_last ? std::exchange(request, {}) : request, limit, on_response);
    }
  });
  return responses;
}

Result<std::vector<KeyRange>> Cluster::DivideAtRegions(bool is_raw, const KeyRange& range) {
  constexpr std::size_t kMaxRanges = 1024;
  std::vector<std::string> starts;
  pdpb::ScanRegionsRequest request;
  request.mutable_header()->set_caller_id(codec::kExactBoundariesCaller);
  request.set_limit(kMaxRanges);
  if (!range.upper.empty()) request.set_end_key(ToRegionKey(is_raw, range.upper));
  for (client::RegionCursor cursor = Walk(is_raw, range); !cursor.is_done();) {
    request.set_start_key(cursor.RegionKey());
    RUTILE_ASSIGN_OR_RETURN(const auto page, CallPlacementLeader<pdpb::ScanRegionsResponse>(
                                                 "/pdpb.PD/ScanRegions", request));
    if (page.regions().empty()) break;  // A new leader does not know the rest yet.
    for (const pdpb::Region& one : page.regions()) {
      const std::string before = cursor.start();
      cursor.SkipRegion({.end_key = one.region().end_key()});
      if (cursor.is_done()) break;
      if (cursor.start() > before) starts.push_back(cursor.start());
    }
  }
  std::vector<KeyRange> ranges = {range};
  const std::size_t stride = starts.size() / kMaxRanges + 1;
  for (std::size_t i = stride - 1; i < starts.size(); i += stride) {
    ranges.back().upper = starts[i];
    ranges.push_back({starts[i], range.upper});
  }
  return ranges;
}

Result<std::uint32_t> Cluster::FindKeyspace(const std::string& name) {
  keyspacepb::LoadKeyspaceRequest request;
  request.set_name(name);
  RUTILE_ASSIGN_OR_RETURN(const auto found, CallPlacementLeader<keyspacepb::LoadKeyspaceResponse>(
                                                "/keyspacepb.Keyspace/LoadKeyspace", request));
  return found.keyspace().id();
}

Result<std::uint64_t> Cluster::GetTimestamp(Duration limit) {
  const auto start = [&](const auto& done) {
    core_->GetTimestamp(Now() + std::min(limit, timeout()), done);
  };
  RUTILE_ASSIGN_OR_RETURN(const auto now, process_.Await<Result<client::Timestamp>>(start));
  clock_offset_ms_ = client::PhysicalMillis(now) - process_.WallMillis();
  return now.value();
}

Status Cluster::AwaitLocks(const std::vector<kvrpcpb::LockInfo>& locks, std::uint64_t timestamp,
                           kvrpcpb::Context* context) {
  std::vector<client::EncounteredLock> all(locks.size());
  std::ranges::transform(locks, all.begin(), client::ToEncounteredLock);
  const auto resolve = [all, timestamp](const auto& core, const auto& done) {
    client::ResolveLocks(core, all, client::Timestamp(timestamp), core->NewDeadline(), done);
  };
  return Retry(process_, timeout(), [&] {
    RUTILE_ASSIGN_OR_RETURN(const auto found, Await<Result<client::ResolveLocksResult>>(resolve));
    if (found.is_blocked()) {
      return Status(Code::kUnavailable,
                    fmt::format("transaction {} is still running and holds a lock on key {}; give "
                                "a longer --timeout-ms",
                                locks[0].lock_version(), client::DisplayKey(locks[0].key())));
    }
    for (const client::Timestamp start : found.bypassed) context->add_resolved_locks(start.value());
    return Status();
  });
}

std::unique_ptr<client::Watch> Cluster::StartWatch(client::WatchOptions options,
                                                   std::uint32_t keyspace) const {
  client::WatchEnvironment environment = *env_;
  environment.cluster.keyspace = keyspace;
  return client::NewWatch(std::move(options), std::move(environment));
}

Result<std::vector<Cluster::Metadata>> Cluster::ListMetadata(std::string_view prefix,
                                                             Duration limit) {
  meta_storagepb::GetRequest request;
  request.set_key(std::string(prefix));
  request.set_range_end(KeyRange::WithPrefix(prefix).upper);
  RUTILE_ASSIGN_OR_RETURN(const auto response,
                          CallPlacementLeader<meta_storagepb::GetResponse>(
                              "/meta_storagepb.MetaStorage/Get", request, limit));
  std::vector<Metadata> all(response.kvs().begin(), response.kvs().end());
  std::ranges::sort(all, {}, &Metadata::mod_revision);
  return all;
}

Result<Cluster::Metadata> Cluster::PutMetadata(const std::string& key, const std::string& value,
                                               Duration limit) {
  meta_storagepb::PutRequest request;
  request.set_key(key);
  request.set_value(value);
  request.set_prev_kv(true);
  RUTILE_ASSIGN_OR_RETURN(const auto response,
                          CallPlacementLeader<meta_storagepb::PutResponse>(
                              "/meta_storagepb.MetaStorage/Put", request, limit));
  return response.prev_kv();
}

Result<bool> Cluster::DeleteMetadata(const std::string& key) {
  meta_storagepb::DeleteRequest request;
  request.set_key(key);
  RUTILE_ASSIGN_OR_RETURN(const auto response, CallPlacementLeader<meta_storagepb::DeleteResponse>(
                                                   "/meta_storagepb.MetaStorage/Delete", request));
  return response.deleted() > 0;
}

}  // namespace rutile::job
