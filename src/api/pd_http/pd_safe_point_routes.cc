// PD's routes that list and delete service safe points.

#include <algorithm>
#include <cstdint>
#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "api/pd_http/pd_routes.h"
#include "base/json.h"

namespace rutile::rpc {
namespace {

Result<HttpResponse> ListServiceSafePoints(node::Node& node, const HttpRequest& /*request*/) {
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(node.placement()));
  const std::uint64_t now_seconds = node.cluster_clock().WallMillis() / 1000;
  nlohmann::json points = nlohmann::json::array();
  for (const auto& [service, point] : state->service_safe_points) {
    if (point.expires_at <= now_seconds) continue;
    // PD's expiry times are signed.
    points.push_back({{"service_id", service},
                      {"expired_at", std::min<std::uint64_t>(point.expires_at, INT64_MAX)},
                      {"safe_point", point.safe_point}});
  }
  return HttpResponse{
      .body = DumpJson(nlohmann::json{
          {"service_gc_safe_points", std::move(points)},
          {"min_service_gc_safe_point", FindLowestSafePoint(*state, now_seconds).point.safe_point},
          {"gc_safe_point", state->gc_safe_point}})};
}

Result<HttpResponse> DeleteServiceSafePoint(node::Node& node, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::string service, UnescapePath(request.captures[0]));
  if (service == placement::kGcWorker) {
    return HttpMessage(400,
                       "the safe point of gc_worker cannot be deleted; `rutile gc` advances it");
  }
  // A safe point that has already expired replaces the service's, which removes it.
  const placement::SetServiceSafePoint removal{
      .service = service, .now_seconds = node.cluster_clock().WallMillis() / 1000};
  RUTILE_RETURN_IF_ERROR(AwaitCommand(node.placement(), removal).status());
  return HttpMessage(200, "Delete service GC safepoint successfully.");
}

}  // namespace

void AddPdSafePointRoutes(PdApi& api, node::Node& node) {
  api.GetBlocking("gc/safepoint", std::bind_front(ListServiceSafePoints, std::ref(node)));
  api.ClientChange("DELETE", "gc/safepoint/{...}", "/pdpb.PD/UpdateServiceGCSafePoint",
                   std::bind_front(DeleteServiceSafePoint, std::ref(node)));
}

}  // namespace rutile::rpc
