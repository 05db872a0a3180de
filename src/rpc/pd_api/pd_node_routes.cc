// PD's routes for members, stores and the evict-leader scheduler.

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "proto/metapb.pb.h"
#include "rpc/admin/node_changes.h"
#include "rpc/pd_api/pd_json.h"
#include "rpc/pd_api/pd_requests.h"
#include "rpc/pd_api/pd_routes.h"

namespace rutile::rpc {
namespace {

using placement::StoreState;
using placement::StoreStatus;

Result<StoreId> ParseStoreId(std::string_view text) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id, ParseUnsignedParam("the store id", text));
  return StoreId(id);
}

// Transfers placement's leadership to the member `name`. Only the current leader can do that.
HttpResponse TransferPlacementLeader(node::Node& node, const std::string& name) {
  const auto lease = node.store().GetLeaseState(store::kPlacementRegion);
  const std::vector<placement::Member> members = node.placement().members();
  const auto to = std::ranges::find(members, name, &placement::Member::name);
  if (to == members.end()) return HttpMessage(404, "there is no member " + name);
  if (!lease || !lease->is_leader) return HttpError(node.placement().NotLeader());
  const store::Peer* peer = lease->region->PeerOn(to->store);
  if (peer == nullptr) return HttpMessage(503, "a membership change of placement is in progress");
  node.TransferLeadership(store::kPlacementRegion, peer->id);
  return HttpMessage(200, "The transfer command is submitted.");
}

void AddMemberRoutes(PdApi& api, node::Node& node) {
  const placement::Placement& placement = node.placement();
  const std::string scheme = api.options().is_encrypted ? "https" : "http";
  const auto health = [&placement, scheme](const HttpRequest&) {
    return HttpResponse{.body = PdHealth(scheme, placement.members(), placement.Stores())};
  };
  api.Get("/pd/health", health, RouteCost::kInstant);
  api.Get("health", health, RouteCost::kInstant);
  api.Get("members", [&placement, scheme](const HttpRequest&) {
    return HttpResponse{.body = PdMembers(scheme, placement)};
  });
  api.Get("leader", [&placement, scheme](const HttpRequest&) {
    const std::optional<placement::Member> leader = placement.Leader();
    if (!leader) return HttpError(placement.NotLeader());
    return HttpResponse{.body = PdMember(scheme, *leader, placement.Stores())};
  });
  api.OperatorChange("POST", "leader/transfer/{}", [&node](const HttpRequest& request) {
    return TransferPlacementLeader(node, request.captures[0]);
  });
}

Result<HttpResponse> ChangeStoreState(placement::Placement& placement, StoreId store,
                                      StoreState state, std::string_view success) {
  RUTILE_RETURN_IF_ERROR(AwaitStatus([&](UniqueFunction<void(Status)> done) {
    SetNodeState(placement, ToString(store), state, std::move(done));
  }));
  return HttpMessage(200, success);
}

Result<HttpResponse> ListStores(node::Node& node, const HttpRequest& request) {
  // Tombstones are listed only on request.
  unsigned states = request.Param("state") ? 0 : 1U << metapb::Up | 1U << metapb::Offline;
  for (const auto& [name, value] : request.query) {
    if (name != "state") continue;
    RUTILE_ASSIGN_OR_RETURN(const std::uint64_t state, ParseUnsignedParam("state", value));
    if (state > metapb::Tombstone) return HttpMessage(400, "invalid store state: " + value);
    states |= 1U << state;
  }
  return HttpResponse{.body = PdStores(node.GetClusterInfo(),
                                       node.placement().Stores(/*with_tombstones=*/true), states,
                                       node.cluster_clock().WallMillis())};
}

void AddStoreRoutes(PdApi& api, node::Node& node) {
  placement::Placement& placement = node.placement();
  api.Get("stores", [&node](const HttpRequest& request) { return ListStores(node, request); });
  api.Get("store/{}", [&node](const HttpRequest& request) -> Result<HttpResponse> {
    RUTILE_ASSIGN_OR_RETURN(const StoreId id, ParseStoreId(request.captures[0]));
    for (const StoreStatus& store : node.placement().Stores(/*with_tombstones=*/true)) {
      if (store.info.id != id) continue;
      return HttpResponse{
          .body = PdStore(node.GetClusterInfo(), store, node.cluster_clock().WallMillis())};
    }
    return HttpMessage(404, "store " + ToString(id) + " not found");
  });
  api.OperatorChange("DELETE", "store/{}",
                     [&placement](const HttpRequest& request) -> Result<HttpResponse> {
                       RUTILE_ASSIGN_OR_RETURN(const StoreId id, ParseStoreId(request.captures[0]));
                       return ChangeStoreState(placement, id, StoreState::kDecommissioning,
                                               "The store is set as Offline.");
                     });
  api.OperatorChange(
      "POST", "store/{}/state", [&placement](const HttpRequest& request) -> Result<HttpResponse> {
        RUTILE_ASSIGN_OR_RETURN(const StoreId id, ParseStoreId(request.captures[0]));
        // `curl -d state=Up` sends the parameter as a form.
        constexpr std::string_view kField = "state=";
        const std::string state = request.Param("state").value_or(
            request.body.starts_with(kField) ? request.body.substr(kField.size()) : "");
        if (state != "Up" && state != "Offline") {
          return HttpMessage(400, "the store state must be Up or Offline");
        }
        return ChangeStoreState(placement, id,
                                state == "Up" ? StoreState::kServing : StoreState::kDecommissioning,
                                "The store's state is updated.");
      });
}

// Tools add and remove one scheduler, which moves all leaders off a store.
void AddSchedulerRoutes(PdApi& api, placement::Placement& placement) {
  api.Get("schedulers", [&placement](const HttpRequest&) {
    return HttpResponse{.body = PdSchedulers(placement.Stores())};
  });
  api.Get("scheduler-config/evict-leader-scheduler/list", [&placement](const HttpRequest&) {
    return HttpResponse{.body = PdEvictedStores(placement.Stores())};
  });
  api.OperatorChange(
      "POST", "schedulers", [&placement](const HttpRequest& request) -> Result<HttpResponse> {
        RUTILE_ASSIGN_OR_RETURN(const StoreId id, ParseEvictLeaderScheduler(request.body));
        constexpr std::string_view kCreated = "The scheduler is created.";
        // A store that is being decommissioned gives up its leaders anyway.
        if (placement.View()->StateOf(id) == StoreState::kDecommissioning) {
          return HttpMessage(200, kCreated);
        }
        return ChangeStoreState(placement, id, StoreState::kDraining, kCreated);
      });
  api.OperatorChange(
      "DELETE", "schedulers/{}", [&placement](const HttpRequest& request) -> Result<HttpResponse> {
        constexpr std::string_view kPrefix = "evict-leader-scheduler-";
        const std::string_view name = request.captures[0];
        if (!name.starts_with(kPrefix)) {
          return HttpMessage(400, "only evict-leader-scheduler-STORE_ID can be removed");
        }
        RUTILE_ASSIGN_OR_RETURN(const StoreId id, ParseStoreId(name.substr(kPrefix.size())));
        if (placement.View()->StateOf(id) != StoreState::kDraining) {
          return HttpMessage(404, "scheduler not found");
        }
        return ChangeStoreState(placement, id, StoreState::kServing, "The scheduler is removed.");
      });
}

}  // namespace

void AddPdNodeRoutes(PdApi& api, node::Node& node) {
  AddMemberRoutes(api, node);
  AddStoreRoutes(api, node);
  AddSchedulerRoutes(api, node.placement());
}

}  // namespace rutile::rpc
