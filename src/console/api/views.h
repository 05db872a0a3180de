#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "console/api/gatherer.h"
#include "console/api/keys.h"
#include "transport/http/message.h"

// The views of the console, one for each route. They block like Gatherer::Gather().
namespace rutile::rpc::console {

// Returns a numeric query parameter, or `fallback` if it is absent or empty.
Result<std::uint64_t> NumberParam(const HttpRequest& request, std::string_view name,
                                  std::uint64_t fallback, std::uint64_t min = 0,
                                  std::uint64_t max = UINT64_MAX);
// Returns the store of the node that a query parameter names, or zero if it is absent or empty.
Result<StoreId> NodeParam(const HttpRequest& request, std::string_view name, node::Node& node);
// Returns all routes in key order. It copies them in pages, so that it holds up no client's lookup.
std::vector<placement::Route> AllRoutes(node::Node& node);
// Returns the id of the region that holds a key now, or null.
Json RegionOfKey(node::Node& node, std::string_view stored_key);

Result<Json> OverviewView(Gatherer& cluster, const HttpRequest& request);
Result<Json> NodesView(Gatherer& cluster, const HttpRequest& request);
Result<Json> NodeView(Gatherer& cluster, const HttpRequest& request);
Result<Json> SettingsView(Gatherer& cluster, const HttpRequest& request);

Result<Json> KeyspacesView(Gatherer& cluster, const HttpRequest& request);
Result<Json> RulesView(Gatherer& cluster, const HttpRequest& request);
Result<Json> UsersView(Gatherer& cluster, const HttpRequest& request);

Result<Json> HistoryView(Gatherer& cluster, const HttpRequest& request);
Result<Json> HeatMapView(Gatherer& cluster, const HttpRequest& request);

Result<Json> RegionsView(Gatherer& cluster, const HttpRequest& request);
Result<Json> RegionView(Gatherer& cluster, const HttpRequest& request);

Result<Json> SlowRequestsView(Gatherer& cluster, const HttpRequest& request);
Result<Json> LockWaitsView(Gatherer& cluster, const HttpRequest& request);
Result<Json> TenantsView(Gatherer& cluster, const HttpRequest& request);
Result<Json> EventsView(Gatherer& cluster, const HttpRequest& request);
Result<Json> OperationsView(Gatherer& cluster, const HttpRequest& request);
Result<Json> FeedsView(Gatherer& cluster, const HttpRequest& request);
Result<Json> BackupsView(Gatherer& cluster, const HttpRequest& request);

}  // namespace rutile::rpc::console
