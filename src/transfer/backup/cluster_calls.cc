#include "transfer/backup/cluster_calls.h"

#include <strings.h>

#include <algorithm>
#include <array>

#include "proto/keyspacepb.pb.h"
#include "proto/pdpb.pb.h"
#include "proto/rutile/consistency.pb.h"
#include "proto/rutile/operator.pb.h"

namespace rutile::backup {
namespace {

Result<pdpb::GetAllStoresResponse> GetAllStores(job::Cluster& cluster) {
  pdpb::GetAllStoresRequest request;
  request.set_exclude_tombstone_stores(true);
  return cluster.CallPlacementLeader<pdpb::GetAllStoresResponse>("/pdpb.PD/GetAllStores", request);
}

}  // namespace

Result<std::shared_ptr<job::Cluster>> OpenCluster(job::Process& process,
                                                  client::ClientOptions options) {
  RUTILE_ASSIGN_OR_RETURN(auto cluster, job::Cluster::Open(process, options));
  const auto found = cluster->CallPlacementLeader<CutResponse>(kCutCall, CutRequest());
  if (found.status().code() == Code::kUnimplemented) {
    return Status(Code::kFailedPrecondition,
                  "the cluster's version does not support backups; upgrade its nodes first");
  }
  RUTILE_RETURN_IF_ERROR(found.status());
  options.txn.api = static_cast<codec::ApiVersion>(found.value().api_version());
  return options.txn.api == cluster->api() ? cluster : job::Cluster::Open(process, options);
}

Result<std::map<std::string, std::uint64_t>> ListGcBarriers(job::Cluster& cluster) {
  RUTILE_ASSIGN_OR_RETURN(const auto state, cluster.CallPlacementLeader<pdpb::GetGCStateResponse>(
                                                "/pdpb.PD/GetGCState", pdpb::GetGCStateRequest()));
  std::map<std::string, std::uint64_t> services;
  for (const pdpb::GCBarrierInfo& barrier : state.gc_state().gc_barriers()) {
    services[barrier.barrier_id()] = barrier.barrier_ts();
  }
  return services;
}

Result<std::vector<std::string>> StoreAddresses(job::Cluster& cluster) {
  RUTILE_ASSIGN_OR_RETURN(const auto all, GetAllStores(cluster));
  std::vector<std::string> addresses;
  for (const metapb::Store& store : all.stores()) addresses.push_back(store.address());
  return addresses;
}

Result<std::map<StoreId, std::string>> ConnectedStores(job::Cluster& cluster) {
  // The reference is the newest heartbeat of any store, so that this machine's clock plays no part.
  constexpr Duration kMaxHeartbeatLag = Seconds(3);
  RUTILE_ASSIGN_OR_RETURN(const auto all, GetAllStores(cluster));
  std::int64_t newest = 0;
  for (const metapb::Store& store : all.stores()) newest = std::max(newest, store.last_heartbeat());
  std::map<StoreId, std::string> connected;
  for (const metapb::Store& store : all.stores()) {
    if (Duration(newest - store.last_heartbeat()) > kMaxHeartbeatLag) continue;
    connected[StoreId(store.id())] = store.address();
  }
  return connected;
}

Result<std::set<std::uint64_t>> ListDivergedRegions(job::Cluster& cluster,
                                                    const std::vector<BackupRange>& scope) {
  constexpr std::uint64_t kPlacementRegion = 1;  // It has no keys.
  RUTILE_ASSIGN_OR_RETURN(const auto connected, ConnectedStores(cluster));
  std::vector<std::string> addresses;
  addresses.reserve(connected.size());
  for (const auto& [store, address] : connected) addresses.push_back(address);
  std::set<std::uint64_t> diverged;
  for (const auto& response :
       cluster.CallNodes<ListDivergedResponse>(addresses, "/rutile.Consistency/ListDiverged",
                                               ListDivergedRequest(), job::kBriefTimeout)) {
    // An earlier release knows of no divergence, and a node that does not answer stops leading.
    if (!response.ok()) continue;
    for (const ComparedRegion& region : response.value().regions()) {
      const auto overlaps = [&](const BackupRange& range) {
        const auto encode = [&](const std::string& key) {
          return key.empty() ? key : cluster.ToRegionKey(range.is_raw(), key);
        };
        const KeyRange boundaries{.lower = encode(range.lower()), .upper = encode(range.upper())};
        return !boundaries.Intersect({region.start_key(), region.end_key()}).empty();
      };
      if (region.id() != kPlacementRegion && std::ranges::any_of(scope, overlaps)) {
        diverged.insert(region.id());
      }
    }
  }
  return diverged;
}

Result<std::vector<BackupKeyspace>> ListKeyspaces(job::Cluster& cluster) {
  std::vector<BackupKeyspace> keyspaces;
  if (cluster.api() == codec::ApiVersion::kV1) return keyspaces;
  RUTILE_ASSIGN_OR_RETURN(
      const auto all,
      cluster.CallPlacementLeader<keyspacepb::GetAllKeyspacesResponse>(
          "/keyspacepb.Keyspace/GetAllKeyspaces", keyspacepb::GetAllKeyspacesRequest()));
  for (const keyspacepb::KeyspaceMeta& one : all.keyspaces()) {
    BackupKeyspace& keyspace = keyspaces.emplace_back();
    keyspace.set_id(one.id());
    keyspace.set_name(one.name());
    keyspace.set_state(keyspacepb::KeyspaceState_Name(one.state()));
    *keyspace.mutable_config() = one.config();
  }
  return keyspaces;
}

Result<ExportStateResponse> ExportClusterState(job::Cluster& cluster,
                                               const std::string& known_version) {
  ExportStateRequest request;
  request.set_known_version(known_version);
  Result<ExportStateResponse> response =
      cluster.CallPlacementLeader<ExportStateResponse>("/rutile.Backup/ExportState", request);
  if (response.status().code() == Code::kUnimplemented) return ExportStateResponse();
  return response;
}

Result<bool> HasRawHistory(job::Cluster& cluster) {
  const auto response = cluster.CallPlacementLeader<GetSettingsResponse>(
      "/rutile.Operator/GetSettings", GetSettingsRequest());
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

Result<ExportResponse> ExportTransactional(job::Cluster& cluster, ExportRequest* request) {
  request->mutable_context()->set_priority(kvrpcpb::Low);
  const client::RequestSpec where{.method = kExportCall,
                                  .key = cluster.ToRegionKey(false, request->range().lower())};
  RUTILE_ASSIGN_OR_RETURN(auto page, cluster.SendToRegion<ExportResponse>(where, *request));
  if (!page.has_lock()) return page;
  RUTILE_RETURN_IF_ERROR(
      cluster.AwaitLocks({page.lock()}, request->timestamp(), request->mutable_context()));
  return page;
}

}  // namespace rutile::backup
