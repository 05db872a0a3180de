#include "console/api/api.h"

#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>

#include "base/exceptions.h"
#include "base/json.h"
#include "console/api/local_parts.h"
#include "console/api/views.h"

namespace rutile::rpc::console {

void AddApiRoutes(const Sources& sources, HttpRouter& router) {
  using View = Result<Json> (*)(Gatherer&, const HttpRequest&);
  const auto cluster = std::make_shared<Gatherer>(sources);
  const auto add = [&](const std::string& name, RouteCost cost, View view) {
    const auto handler = [cluster, view](const HttpRequest& request) -> Result<HttpResponse> {
      RUTILE_ASSIGN_OR_RETURN(const Json json, view(*cluster, request));
      return HttpResponse{.body = DumpJson(json)};
    };
    router.Add(
        {.method = "GET", .pattern = "/console/api/" + name, .cost = cost, .handler = handler});
  };
  add("overview", RouteCost::kBlocking, OverviewView);
  add("nodes", RouteCost::kBlocking, NodesView);
  add("node", RouteCost::kBlocking, NodeView);
  add("history", RouteCost::kBlocking, HistoryView);
  add("heatmap", RouteCost::kBlocking, HeatMapView);
  add("regions", RouteCost::kCompute, RegionsView);
  add("region", RouteCost::kBlocking, RegionView);
  add("slow-requests", RouteCost::kBlocking, SlowRequestsView);
  add("lock-waits", RouteCost::kBlocking, LockWaitsView);
  add("tenants", RouteCost::kBlocking, TenantsView);
  add("events", RouteCost::kCompute, EventsView);
  add("operations", RouteCost::kBlocking, OperationsView);
  add("settings", RouteCost::kBlocking, SettingsView);
  add("feeds", RouteCost::kBlocking, FeedsView);
  add("backups", RouteCost::kCompute, BackupsView);
  add("keyspaces", RouteCost::kCompute, KeyspacesView);
  add("rules", RouteCost::kCompute, RulesView);
  add("users", RouteCost::kCompute, UsersView);
}

void RegisterGatherCall(const Sources& sources, Executor& executor, Methods* methods) {
  const auto serve = [&sources](const GatherRequest& request, GatherResponse* response, Done done) {
    // If this throws, destroying `done` fails the call.
    static_cast<void>(CatchExceptions("collecting the console's data", [&] {
      CollectLocalPart(sources, request,
                       [response, done = std::move(done)](Result<GatherResponse> part) mutable {
                         if (!part.ok()) return done(part.status());
                         *response = std::move(part).value();
                         done();
                       });
    }));
  };
  const Clock& clock = sources.node.regions().clock();
  methods->Handle<GatherRequest, GatherResponse>(
      kGatherCall, [serve, &executor, &clock](const GatherRequest& request,
                                              GatherResponse* response, Done done) {
        executor.Post([serve, &clock, &request, response, done = std::move(done),
                       deadline = clock.Now() + kGatherTimeout]() mutable {
          // Skipping the calls that nobody waits for any more works off a backlog quickly.
          if (clock.Now() > deadline) return done(Status(Code::kUnavailable, "the node is busy"));
          serve(request, response, std::move(done));
        });
      });
}

}  // namespace rutile::rpc::console
