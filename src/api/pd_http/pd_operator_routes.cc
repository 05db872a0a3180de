// PD's routes that list, add and remove operators. The operators in progress are placement's
// replica moves. Like PD, the routes describe each operator in one string.

#include <fmt/core.h>

#include <algorithm>
#include <cstdint>
#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "api/pd_http/pd_routes.h"
#include "api/pd_http/region_operators.h"
#include "base/json.h"
#include "monitoring/events/journal.h"

namespace rutile::rpc {
namespace {

std::string DescribeReplicaMove(RegionId region, const placement::Move& move) {
  const std::string from = ToString(move.from), to = ToString(move.to);
  std::string what = fmt::format("move-peer {{mv peer: store [{}] to [{}]}}", from, to);
  if (move.from.IsZero()) what = fmt::format("add-peer {{add peer: store [{}]}}", to);
  if (move.to.IsZero()) what = fmt::format("remove-peer {{rm peer: store [{}]}}", from);
  return fmt::format("{} (kind:region, region:{})", what, ToString(region));
}

HttpResponse ListOperators(const placement::Placement& placement, const HttpRequest& request) {
  const std::string kind = request.Param("kind").value_or("region");
  // Leader transfers take no time, and operators are not queued.
  if (kind == "leader" || kind == "waiting") return {.body = "[]"};
  // A move does not record who asked for it. A script that waits for its own must not end early.
  if (kind != "region" && kind != "admin")
    return HttpMessage(400, "kind must be admin, region, leader or waiting");
  nlohmann::json operators = nlohmann::json::array();
  const std::shared_ptr<const placement::State> state = placement.View();
  for (const auto& [region, move] : state->moves)
    operators.push_back(DescribeReplicaMove(region, move));
  return {.body = DumpJson(operators, /*indent=*/2)};
}

// Returns the region in the request's path and its replica move.
Result<std::pair<RegionId, placement::Move>> FindMoveInPath(placement::Placement& placement,
                                                            const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t id,
                          ParseUnsignedParam("the region id", request.captures[0]));
  RUTILE_ASSIGN_OR_RETURN(const auto state, AwaitCurrentState(placement));
  const auto move = state->moves.find(RegionId(id));
  if (move != state->moves.end()) return std::pair(move->first, move->second);
  return Status(
      Code::kNotFound,
      fmt::format(
          "operator not found: region {} has none in progress; `rutile events` lists earlier ones",
          id));
}

Result<HttpResponse> CheckOperator(placement::Placement& placement, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const auto move, FindMoveInPath(placement, request));
  return HttpMessage(200,
                     "status: RUNNING, operator: " + DescribeReplicaMove(move.first, move.second));
}

// The balancer removes the learner that the move leaves behind.
Result<HttpResponse> RemoveOperator(placement::Placement& placement, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const auto move, FindMoveInPath(placement, request));
  RUTILE_RETURN_IF_ERROR(AwaitCommand(placement, placement::EndMove{move.first}).status());
  return HttpMessage(200, "The pending operator is canceled.");
}

Result<HttpResponse> ListOperatorHistory(const PdApiOptions& options, const HttpRequest& request) {
  constexpr std::size_t kMaxRecords = 1000;
  if (options.guard != nullptr) {
    if (auto denial = AuthorizeHttp(*options.guard, request, "/rutile.Events/List")) return *denial;
  }
  if (options.events == nullptr) {
    return HttpMessage(
        404, "the history of operators is served on the clients' port, and by `rutile events`");
  }
  RUTILE_ASSIGN_OR_RETURN(
      const std::uint64_t from_seconds,
      ParseUnsignedParam("the start time", request.Param("from").value_or("0")));
  const monitoring::EventFilter filter{.since_ms = std::min(from_seconds, UINT64_MAX / 1000) * 1000,
                                       .kinds = {"transfer", "move", "split", "merge"}};
  nlohmann::json records = nlohmann::json::array();
  for (const monitoring::EventPtr& event : options.events->Find(filter, kMaxRecords)) {
    records.push_back(monitoring::EventLine(*event));
  }
  return HttpResponse{.body = DumpJson(records, /*indent=*/2)};
}

Result<HttpResponse> PostScatter(StoreCaller& stores, const HttpRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(ScatterRequest scatter, ParseScatter(request.body));
  if (scatter.range) {
    const std::vector<placement::Route> routes =
        stores.placement().regions().ScanRoutes(scatter.range->first, scatter.range->second, 0);
    scatter.ids.reserve(routes.size());
    for (const placement::Route& route : routes) scatter.ids.push_back(route.region.id);
  }
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t percentage, ScatterRegionIds(stores, scatter.ids));
  return HttpResponse{.body = fmt::format(R"({{"processed-percentage":{}}})", percentage)};
}

}  // namespace

void AddPdOperatorRoutes(PdApi& api, const std::shared_ptr<StoreCaller>& stores) {
  const auto placement = std::ref(stores->node().placement());
  api.Get("operators", std::bind_front(ListOperators, placement));
  api.Get("operators/records", std::bind_front(ListOperatorHistory, api.options()));
  api.GetBlocking("operators/{}", std::bind_front(CheckOperator, placement));
  api.ClientChange("POST", "regions/scatter", "/pdpb.PD/ScatterRegion",
                   WithStores(stores, PostScatter));
  api.OperatorChange("DELETE", "operators/{}", std::bind_front(RemoveOperator, placement));
  api.OperatorChange(
      "POST", "operators",
      [stores, options = api.options()](const HttpRequest& request) -> Result<HttpResponse> {
        RUTILE_ASSIGN_OR_RETURN(const OperatorRequest parsed, ParseOperator(request.body));
        RUTILE_RETURN_IF_ERROR(RunOperator(*stores, parsed, RegionBytesOf(options)));
        return HttpMessage(200, "The operator is created.");
      });
}

}  // namespace rutile::rpc
