#include "api/pd/placement_service.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "api/common/convert.h"
#include "api/etcd/etcd_service.h"
#include "api/pd/placement_call.h"
#include "api/pd/route_lookup.h"
#include "api/pd/startup_wait.h"
#include "api/pd/tso_stream.h"
#include "codec/boundaries.h"
#include "codec/cluster_history.h"
#include "placement/pd_settings.h"
#include "placement/tso/timestamp_lead.h"
#include "proto/pdpb.pb.h"

namespace rutile::rpc {
namespace {

using placement::Placement;
using placement::Route;

void FillMember(const placement::Member& member, const std::string& scheme,
                const std::vector<placement::StoreStatus>& stores, pdpb::Member* out) {
  out->set_name(member.name);
  out->set_member_id(member.store.value());
  out->add_peer_urls(scheme + "://" + member.address);
  out->add_client_urls(scheme + "://" + member.address);
  for (const placement::StoreStatus& store : stores) {
    if (store.info.id != member.store) continue;
    out->set_binary_version("v" + store.info.version);
    out->set_git_hash(store.heartbeat.process_info.commit);
  }
}

// Returns the time from which the stores' last heartbeats are counted back. BR skips a store whose
// last heartbeat seems old by its own clock, and a held cluster time may lag. So this node's wall
// clock counts if it is ahead, except while the TSO has a lead: job::ExpiryClock then needs the
// cluster time itself. It says so in the header, which matters only if the lead is steady, because
// BR must keep working after a downtime.
std::uint64_t HeartbeatClockMillis(const pdpb::RequestHeader& header,
                                   const std::vector<placement::StoreStatus>& stores,
                                   const placement::Placement& placement,
                                   const Clock& cluster_clock) {
  std::uint64_t now_ms = cluster_clock.WallMillis();
  const placement::TimestampLead lead = placement::ReadTimestampLead(*placement.View()->settings);
  const bool needs_cluster_time =
      !lead.is_steady || header.caller_component() == codec::kClusterTimeCaller;
  if (lead.ToPhysical(now_ms) > now_ms && needs_cluster_time) return now_ms;
  for (const placement::StoreStatus& store : stores) {
    if (store.info.id != placement.self() || store.clock_skew) continue;
    now_ms = std::max(now_ms, store.heartbeat.wall_ms);
  }
  return now_ms;
}

void FillStore(const placement::StoreStatus& status, std::uint64_t now_ms, metapb::Store* out) {
  out->set_id(status.info.id.value());
  out->set_address(status.info.address);
  out->set_peer_address(status.info.address);
  out->set_version(status.info.version);
  out->set_status_address(status.heartbeat.config_address());
  const placement::ProcessInfo& process = status.heartbeat.process_info;
  out->set_git_hash(process.commit);
  out->set_deploy_path(process.deploy_path);
  out->set_start_timestamp(static_cast<std::int64_t>(process.started_ms / 1000));
  // A disconnected store is still reported as up. Clients detect unreachable stores themselves.
  ToProto(status.state, out);
  for (const auto& [key, value] : status.labels) {
    metapb::StoreLabel* label = out->add_labels();
    label->set_key(key);
    label->set_value(value);
  }
  if (status.heartbeat_age) {
    const auto now = std::chrono::milliseconds(now_ms);
    out->set_last_heartbeat((now - *status.heartbeat_age).count());
  }
}

void FillStoreStats(const placement::StoreStatus& status, pdpb::StoreStats* out) {
  const placement::StoreHeartbeat& heartbeat = status.heartbeat;
  out->set_store_id(status.info.id.value());
  out->set_capacity(heartbeat.process_info.disk_mib << 20);
  out->set_available(heartbeat.free_mib << 20);
  out->set_region_count(static_cast<std::uint32_t>(heartbeat.replicas.value_or(0)));
  out->set_start_time(static_cast<std::uint32_t>(heartbeat.process_info.started_ms / 1000));
  out->set_is_stopping(heartbeat.is_stopping);
}

template <class Response>
void FillRoute(const Route& route, Response* out) {
  ToProto(route.region, out->mutable_region());
  if (route.leader) ToProto(*route.leader, out->mutable_leader());
}

// Leaves the response empty if the route is unknown, which makes clients retry.
void FillRouteIfKnown(const std::optional<Route>& route, pdpb::GetRegionResponse* response) {
  if (route) FillRoute(*route, response);
}

// Adds the region to the response unless it is already there. Returns its id, or 0 if there is no
// route.
std::uint64_t AddRegion(const std::optional<Route>& route, pdpb::QueryRegionResponse* response) {
  if (!route) return 0;
  const std::uint64_t id = route->region.id.value();
  pdpb::RegionResponse& region = (*response->mutable_regions_by_id())[id];
  if (!region.has_region()) FillRoute(*route, &region);
  return id;
}

// `route` is the answer, if the lookup has only one. A current route is never rejected, because the
// Rust and Python clients do not retry without a placement leader.
Status AdmitLookup(const Placement& placement, ConnectionFlags* flags,
                   const pdpb::RequestHeader& header, const std::optional<Route>& route = {}) {
  if (placement.Leader() || (route && placement.store_tracker().HearsFromRegion(*route))) return {};
  return RejectsLookupWithoutLeader(flags, header.caller_id()) ? placement.NotLeader() : Status();
}

RouteLookup NewRouteLookup(const Placement& placement, ConnectionFlags* flags,
                           const pdpb::RequestHeader& header) {
  return {placement.regions(), flags, header.caller_id(),
          placement.store_tracker().HasTransactionalKeys()};
}

pdpb::QueryRegionResponse LookUpRegions(const Placement& placement, ConnectionFlags* flags,
                                        const pdpb::QueryRegionRequest& request) {
  const RouteLookup routes = NewRouteLookup(placement, flags, request.header());
  pdpb::QueryRegionResponse response;
  response.mutable_header()->set_cluster_id(placement.cluster().value());
  for (const std::string& key : request.keys()) {
    response.add_key_id_map(AddRegion(routes.Find(key), &response));
  }
  for (const std::string& key : request.prev_keys()) {
    response.add_prev_key_id_map(AddRegion(routes.FindBefore(key), &response));
  }
  for (const std::uint64_t id : request.ids()) {
    AddRegion(routes.FindById(id), &response);
  }
  return response;
}

// Answers each request in order, with the regions of all its keys and ids.
class QueryRegionStream final : public transport::TypedStreamHandler<pdpb::QueryRegionRequest> {
 public:
  QueryRegionStream(const Placement& placement, std::shared_ptr<transport::StreamSender> sender)
      : placement_(placement), sender_(std::move(sender)) {}

  void OnTyped(const pdpb::QueryRegionRequest& request) override {
    Status status = CheckCluster(request.header().cluster_id(), placement_.cluster());
    if (status.ok()) status = AdmitLookup(placement_, flags_.get(), request.header());
    if (!status.ok()) return sender_->Finish(std::move(status));
    sender_->Send(LookUpRegions(placement_, flags_.get(), request));
  }
  void OnHalfClosed() override { sender_->Finish(Status()); }
  void OnClosed(const Status& /*status*/) override {}

 private:
  const Placement& placement_;
  const std::shared_ptr<transport::StreamSender> sender_;
  const std::shared_ptr<ConnectionFlags> flags_ = ConnectionScope::Flags();
};

Status CheckRange(const std::string& start, const std::string& end) {
  if (end.empty() || start <= end) return {};
  return Status(Code::kInvalidArgument, "the range's end key is less than its start key");
}

// Returns zero for no limit.
std::size_t ToScanLimit(std::int32_t requested) {
  return requested > 0 ? static_cast<std::size_t>(requested) : 0;
}

void ScanRegions(const RouteLookup& lookup, const pdpb::ScanRegionsRequest& request,
                 pdpb::ScanRegionsResponse* response, Done done) {
  Status status = CheckRange(request.start_key(), request.end_key());
  if (!status.ok()) return done(std::move(status));
  for (const Route& route :
       lookup.Scan(request.start_key(), request.end_key(), ToScanLimit(request.limit()))) {
    pdpb::Region* region = response->add_regions();
    FillRoute(route, region);
    *response->add_region_metas() = region->region();
    *response->add_leaders() = region->leader();
  }
  done();
}

// Returns whether `routes`, which are sorted and overlap the range, cover it without a gap.
bool CoversRange(const std::vector<Route>& routes, std::string_view start, std::string_view end) {
  std::string_view covered = start;
  for (const Route& route : routes) {
    if (route.region.start_key > covered) return false;
    if (route.region.end_key.empty()) return true;
    covered = route.region.end_key;
  }
  return !end.empty() && covered >= end;
}

void BatchScanRegions(const RouteLookup& lookup, const pdpb::BatchScanRegionsRequest& request,
                      pdpb::BatchScanRegionsResponse* response, Done done) {
  const std::size_t limit = ToScanLimit(request.limit());
  // Ranges may overlap, so a small request can name all regions many times.
  constexpr std::size_t kMaxBytes = std::size_t{128} << 20;
  constexpr std::size_t kRouteBytes = 512;  // A route in the response, without its keys.
  std::size_t bytes = 0;
  // The id of the last region added. A region that overlaps two consecutive ranges is returned
  // once.
  std::uint64_t last = 0;
  for (const pdpb::KeyRange& range : request.ranges()) {
    Status status = CheckRange(range.start_key(), range.end_key());
    if (!status.ok()) return done(std::move(status));
    const auto found = static_cast<std::size_t>(response->regions_size());
    if (limit != 0 && found >= limit) break;
    // Scan one extra route, because the first may repeat the last region of the previous range.
    const std::size_t wanted = limit == 0 ? 0 : limit - found + 1;
    const std::vector<Route> routes = lookup.Scan(range.start_key(), range.end_key(), wanted);
    if (request.contain_all_key_range() && (wanted == 0 || routes.size() < wanted) &&
        !CoversRange(routes, range.start_key(), range.end_key())) {
      response->clear_regions();
      SetHeaderError(pdpb::REGIONS_NOT_CONTAIN_ALL_KEY_RANGE,
                     "the known regions do not cover the whole key range", response);
      return done();
    }
    for (const Route& route : routes) {
      if (route.region.id.value() == last) continue;
      if (limit != 0 && static_cast<std::size_t>(response->regions_size()) == limit) break;
      last = route.region.id.value();
      bytes += kRouteBytes + route.region.start_key.size() + route.region.end_key.size();
      if (bytes > kMaxBytes) {
        return done(
            Status(Code::kInvalidArgument,
                   fmt::format("the regions of these ranges take more than {} bytes; set a limit",
                               kMaxBytes)));
      }
      FillRoute(route, response->add_regions());
    }
  }
  done();
}

// Fills the response, with an error in its header if there is no leader. Returns whether there is
// one.
bool FillMembers(const Placement& placement, const std::string& scheme,
                 pdpb::GetMembersResponse* response) {
  // Clients find the leader among the members by comparing all fields, so both must be filled
  // identically.
  const std::vector<placement::StoreStatus> stores = placement.Stores();
  for (const placement::Member& member : placement.members()) {
    FillMember(member, scheme, stores, response->add_members());
  }
  const std::optional<placement::Member> leader = placement.Leader();
  if (!leader) {
    SetHeaderError(pdpb::UNKNOWN, std::string(placement.NotLeader().message()), response);
    return false;
  }
  FillMember(*leader, scheme, stores, response->mutable_leader());
  *response->mutable_etcd_leader() = response->leader();
  return true;
}

// The Python client ignores the error in the header, and panics if the leader is missing. So only
// Rutile's own clients get a response without a leader. All others treat a failed call like such a
// response, and try the next member. The Rust and Python clients try each only once to connect.
void RegisterGetMembers(const PlacementCalls& pd, const std::string& scheme, StartupWait startup) {
  const Placement& placement = pd.placement;
  pd.Handle<pdpb::GetMembersRequest, pdpb::GetMembersResponse>(
      "GetMembers", [&placement, scheme, startup](const auto& request, auto* response, Done done) {
        const bool is_own = request.header().caller_id() == codec::kExactBoundariesCaller;
        startup.Until([&placement, is_own] { return is_own || placement.Leader(); },
                      [&placement, scheme, is_own, response, done = std::move(done)]() mutable {
                        if (FillMembers(placement, scheme, response) || is_own) return done();
                        done(Status(Code::kUnavailable, Reason::kNotLeader,
                                    response->header().error().message()));
                      });
      });
}

void AllocateIds(Placement& placement, std::uint32_t count, pdpb::AllocIDResponse* response,
                 Done done) {
  placement.NewIds(count, FinishWith(std::move(done), [count, response](std::uint64_t first) {
                     response->set_id(first + count - 1);
                     response->set_count(count);
                   }));
}

void RegisterClusterCalls(const PlacementCalls& pd) {
  const Placement& placement = pd.placement;
  pd.HandleLocal<pdpb::GetClusterInfoRequest, pdpb::GetClusterInfoResponse>(
      "GetClusterInfo",
      [](const auto&, auto* response) { response->add_servicemodes(pdpb::PD_SVC_MODE); });
  pd.HandleLocal<pdpb::GetClusterConfigRequest, pdpb::GetClusterConfigResponse>(
      "GetClusterConfig", [&placement](const auto&, auto* response) {
        response->mutable_cluster()->set_id(placement.cluster().value());
        response->mutable_cluster()->set_max_peer_count(
            static_cast<std::uint32_t>(placement.replicas()));
      });
  // A Rutile cluster is bootstrapped from the moment it is created.
  pd.HandleLocal<pdpb::IsBootstrappedRequest, pdpb::IsBootstrappedResponse>(
      "IsBootstrapped", [](const auto&, auto* response) { response->set_bootstrapped(true); });
  pd.HandleLocal<pdpb::BootstrapRequest, pdpb::BootstrapResponse>(
      "Bootstrap", [](const auto&, auto* response) {
        SetHeaderError(pdpb::ALREADY_BOOTSTRAPPED, "cluster is already bootstrapped", response);
      });
}

void RegisterIds(const PlacementCalls& pd, TsoTimer timer) {
  Placement& placement = pd.placement;
  pd.methods->HandleStream<pdpb::TsoRequest>(
      pd.service + "Tso",
      [&placement, timer](const std::string&, std::shared_ptr<transport::StreamSender> sender) {
        return NewTsoStream(
            [&placement, flags = ConnectionScope::Flags()](std::uint32_t count,
                                                           placement::TimestampDone done) {
              RecordTimestampRequest(flags.get());
              placement.tso().GetTimestamps(count, std::move(done));
            },
            placement.cluster(), std::move(sender), timer);
      });
  pd.Handle<pdpb::GetMinTSRequest, pdpb::GetMinTSResponse>(
      "GetMinTS", [&placement](const auto&, auto* response, Done done) {
        placement.tso().GetTimestamps(
            1, FinishWith(std::move(done), [response](const placement::Timestamp& result) {
              response->mutable_timestamp()->set_physical(
                  static_cast<std::int64_t>(result.physical_ms));
              response->mutable_timestamp()->set_logical(static_cast<std::int64_t>(result.logical));
            }));
      });
  pd.Handle<pdpb::AllocIDRequest, pdpb::AllocIDResponse>(
      "AllocID", [&placement](const auto& request, auto* response, Done done) {
        AllocateIds(placement, request.count() == 0 ? 1 : request.count(), response,
                    std::move(done));
      });
}

void RegisterStores(const PlacementCalls& pd, const Clock& clock) {
  const Placement& placement = pd.placement;
  pd.Handle<pdpb::GetStoreRequest, pdpb::GetStoreResponse>(
      "GetStore", [&placement, &clock](const auto& request, auto* response, Done done) {
        const auto stores =
            ListedStores(*placement.View(), placement.Stores(/*with_tombstones=*/true));
        for (const placement::StoreStatus& store : stores) {
          if (store.info.id.value() != request.store_id()) continue;
          FillStore(store, HeartbeatClockMillis(request.header(), stores, placement, clock),
                    response->mutable_store());
          FillStoreStats(store, response->mutable_stats());
          return done();
        }
        // Clients recognize a removed store by this message. It is a gRPC error, because some
        // clients treat a response without a store as malformed.
        done(Status(Code::kNotFound,
                    fmt::format("invalid store ID {}, not found", request.store_id())));
      });
  pd.HandleLocal<pdpb::GetAllStoresRequest, pdpb::GetAllStoresResponse>(
      "GetAllStores", [&placement, &clock](const auto& request, auto* response) {
        const bool with_tombstones = !request.exclude_tombstone_stores();
        const auto stores = ListedStores(*placement.View(), placement.Stores(with_tombstones));
        const std::uint64_t now_ms =
            HeartbeatClockMillis(request.header(), stores, placement, clock);
        for (const placement::StoreStatus& store : stores) {
          FillStore(store, now_ms, response->add_stores());
        }
      });
}

// Registers a call that `serve` answers from the routes, as the call's client may see them.
template <class Request, class Response, class Serve>
void HandleRouteLookup(const PlacementCalls& pd, const char* name, Serve serve) {
  pd.Handle<Request, Response>(name, [&placement = pd.placement, serve](
                                         const Request& request, Response* response, Done done) {
    const std::shared_ptr<ConnectionFlags> flags = ConnectionScope::Flags();
    Status status = AdmitLookup(placement, flags.get(), request.header());
    if (!status.ok()) return done(std::move(status));
    serve(NewRouteLookup(placement, flags.get(), request.header()), request, response,
          std::move(done));
  });
}

// Registers a call for the one route that `find` returns. The Python client caches a route without
// a leader for good. It names no caller, unlike Rutile's client and PD's current one.
template <class Request, class Find>
void HandleSingleRoute(const PlacementCalls& pd, const char* name, StartupWait startup, Find find) {
  pd.Handle<Request, pdpb::GetRegionResponse>(
      name, [&placement = pd.placement, startup, find](const Request& request, auto* response,
                                                       Done done) {
        const std::shared_ptr<ConnectionFlags> flags = ConnectionScope::Flags();
        const auto look_up = [&placement, &request, find, flags] {
          return find(NewRouteLookup(placement, flags.get(), request.header()), request);
        };
        startup.Until(
            [&request, look_up] {
              if (!request.header().caller_id().empty()) return true;
              const std::optional<Route> route = look_up();
              return !route || route->leader.has_value();
            },
            [&placement, &request, flags, look_up, response, done = std::move(done)]() mutable {
              const std::optional<Route> route = look_up();
              Status status = AdmitLookup(placement, flags.get(), request.header(), route);
              if (!status.ok()) return done(std::move(status));
              FillRouteIfKnown(route, response);
              done();
            });
      });
}

void RegisterRoutes(const PlacementCalls& pd, StartupWait startup) {
  HandleSingleRoute<pdpb::GetRegionRequest>(pd, "GetRegion", startup,
                                            [](const RouteLookup& lookup, const auto& request) {
                                              return lookup.Find(request.region_key());
                                            });
  HandleSingleRoute<pdpb::GetRegionRequest>(pd, "GetPrevRegion", startup,
                                            [](const RouteLookup& lookup, const auto& request) {
                                              return lookup.FindBefore(request.region_key());
                                            });
  HandleSingleRoute<pdpb::GetRegionByIDRequest>(pd, "GetRegionByID", startup,
                                                [](const RouteLookup& lookup, const auto& request) {
                                                  return lookup.FindById(request.region_id());
                                                });
  pd.methods->HandleStreamWith<pdpb::QueryRegionRequest, QueryRegionStream>(
      pd.service + "QueryRegion", std::cref(pd.placement));
  HandleRouteLookup<pdpb::ScanRegionsRequest, pdpb::ScanRegionsResponse>(pd, "ScanRegions",
                                                                         &ScanRegions);
  HandleRouteLookup<pdpb::BatchScanRegionsRequest, pdpb::BatchScanRegionsResponse>(
      pd, "BatchScanRegions", &BatchScanRegions);
}

}  // namespace

void RegisterPlacementService(Placement& placement, const Clock& clock, Methods* methods,
                              const std::string& scheme, Histogram* tso_time, TaskPool* timers) {
  const PlacementCalls pd{placement, methods};
  const StartupWait startup(placement.clock(), timers);
  RegisterGetMembers(pd, scheme, startup);
  RegisterClusterCalls(pd);
  RegisterIds(pd, {.clock = &clock, .histogram = tso_time});
  RegisterStores(pd, clock);
  RegisterRoutes(pd, startup);
  RegisterSafePointCalls(placement, clock, methods);
  RegisterEtcdCalls(placement, clock, scheme, methods);
  RegisterKeyspaceCalls(placement, clock, methods);
  RegisterMetaStorageCalls(placement, methods);
  RegisterGlobalConfigCalls(placement, methods);
}

}  // namespace rutile::rpc
