#include "api/pd_http/pd_routes.h"

#include <atomic>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>

#include "api/pd_http/pd_layout.h"
#include "api/pd_http/route_advice.h"
#include "base/diagnostics/log.h"
#include "base/json.h"
#include "node/health/health_monitor.h"
#include "rpc/dispatch/unsupported_calls.h"

namespace rutile::rpc {
namespace {

// PD serves its metrics on its client port, so existing configurations scrape that one.
bool IsMetricsScrape(const HttpRequest& request) { return request.path() == "/metrics"; }

std::string AdviceForScrape(const placement::Placement& placement, const PdApiOptions& options) {
  std::string address = options.settings()["status-listen"];
  if (address.empty()) {
    return "metrics are served on the status port, which this node has not opened; start it with "
           "--status-listen HOST:PORT, and scrape /metrics there";
  }
  // Unlike the setting, the published address has no wildcard.
  for (const placement::StoreStatus& store : placement.Stores()) {
    const std::string& published = store.heartbeat.status_address;
    if (store.info.id == placement.self() && !published.empty()) address = published;
  }
  return "metrics are served on the status port (--status-listen); scrape http://" + address +
         "/metrics";
}

// Handles every request that matches no route, on both ports.
HttpResponse HandleUnknownRoute(const placement::Placement& placement, const PdApiOptions& options,
                                const HttpRequest& request) {
  UnsupportedCalls* const unsupported = options.unsupported;
  const std::string route = request.method + " " + std::string(request.path());
  const bool is_pd = request.path().starts_with("/pd/");
  if (is_pd && unsupported != nullptr)
    unsupported->Record(UnsupportedCalls::Protocol::kHttp, route);
  // TiDB, TiUP and tidb-operator take a 404 from PD to mean that their change was made. They report
  // a 400, and do not retry it.
  const bool is_change = is_pd && !request.is_read();
  // pd-ctl hides the message of a 404 for a scheduler's configuration.
  const bool is_scheduler = request.path().starts_with("/pd/api/v1/scheduler-config/");
  const std::string advice = IsMetricsScrape(request) ? AdviceForScrape(placement, options)
                                                      : std::string(AdviceForRoute(request.path()));
  return HttpMessage(is_change || is_scheduler ? 400 : 404,
                     "Rutile does not serve " + route + ": " + advice);
}

// Checks the requests of the client port.
auto NewAuthenticator(node::Node& node, const PdApiOptions& options) {
  return [&node, options,
          has_warned = std::make_shared<std::atomic<bool>>(false)](const HttpRequest& request) {
    // The read routes expose the same information as this gRPC method and similar ones, so they
    // need the same rights.
    auto denial = AuthorizeHttp(*options.guard, request, "/pdpb.PD/GetAllStores");
    if (!IsMetricsScrape(request)) return denial;
    // Prometheus shows only the status of a failed scrape.
    if (!has_warned->exchange(true)) {
      RUTILE_LOG(node.regions().logger(), kWarn, "the client port was scraped for metrics",
                 {"advice", AdviceForScrape(node.placement(), options)});
    }
    // A stranger does not learn the address.
    if (denial) {
      denial->body = DumpJson(nlohmann::json(
          "access is denied, and metrics are served only on the status port (--status-listen)"));
    }
    return denial;
  };
}

void AddClusterRoutes(PdApi& api, node::Node& node) {
  const auto constant = [&api](std::string_view pattern, const std::string& body) {
    api.Get(
        pattern, [body](const HttpRequest&) { return HttpResponse{.body = body}; },
        RouteCost::kInstant);
  };
  const std::string version = "v" + std::string(node::kReportedVersion);
  constant("ping", "");
  constant("/pd/ping", "");
  // A node serves requests only after its cluster has been bootstrapped.
  constant("cluster/status", R"({"is_initialized":true,"replication_status":""})");
  constant("version", DumpJson(nlohmann::json{{"version", version}}));
  constant("config/cluster-version", DumpJson(nlohmann::json(node::kReportedVersion)));

  placement::Placement& placement = node.placement();
  api.Get(
      "status",
      [&placement, version](const HttpRequest&) {
        const placement::ProcessInfo process = placement.heartbeats().process_info();
        return HttpResponse{
            .body = DumpJson(nlohmann::ordered_json{{"version", version},
                                                    {"git_hash", process.commit},
                                                    {"start_timestamp", process.started_ms / 1000},
                                                    {"kernel_type", "Classic"}})};
      },
      RouteCost::kInstant);
  api.Get("cluster", [&placement](const HttpRequest&) {
    const nlohmann::json cluster = {{"id", placement.cluster().value()},
                                    {"max_peer_count", placement.replicas()}};
    return HttpResponse{.body = DumpJson(cluster)};
  });
  // Deployment tools wait for this after a restart, so it agrees with /readyz.
  api.Get(
      "/pd/api/v2/ready",
      [&node](const HttpRequest& request) {
        const bool is_ready = node.health().NotReadyReason().empty();
        const nlohmann::json details = {{"region_loaded", is_ready}, {"is_bootstrapped", true}};
        return HttpResponse{.status = is_ready ? 200 : 500,
                            .body = request.Param("verbose") ? DumpJson(details) : ""};
      },
      RouteCost::kInstant);
  // TiDB asks for these whenever it lists the cluster. Like PD without microservices, there are
  // none.
  api.Get(
      "/pd/api/v2/ms/members/{}",
      [](const HttpRequest&) {
        return HttpMessage(404, "Rutile has no microservices; `rutile status` lists the nodes");
      },
      RouteCost::kInstant);
}

}  // namespace

HttpService NewPdService(node::Node& node, const PdApiOptions& options) {
  HttpService service;
  if (options.guard != nullptr) service.authenticate = NewAuthenticator(node, options);
  Logger& logger = node.regions().logger();
  service.fallback = [options, &node, &logger](const HttpRequest& request) {
    HttpResponse response = HandleUnknownRoute(node.placement(), options, request);
    ReportFailedChange(options, request, response, logger);
    return WithPdLayout(PdLayoutOf(request.path()), std::move(response));
  };
  PdApi api(service.router, options, logger);
  AddClusterRoutes(api, node);
  const auto stores = std::make_shared<StoreCaller>(node, options.connect);
  AddPdConfigRoutes(api, stores);
  AddPdNodeRoutes(api, stores);
  AddPdStoreSettingRoutes(api, node);
  AddPdOperatorRoutes(api, stores);
  AddPdSafePointRoutes(api, node);
  AddPdTimestampRoutes(api, node);
  AddPdPauseRoutes(api, node);
  AddPdRegionRoutes(api, stores);
  AddPdRegionCheckRoutes(api, stores);
  AddPdHotRoutes(api, stores);
  AddPdResolvedTsRoutes(api, stores);
  AddPdRuleRoutes(api, stores);
  AddPdLabelRoutes(api, stores);
  AddPdAffinityRoutes(api, node);
  AddPdKeyspaceRoutes(api, node);
  AddPdControllerRoutes(api, node);
  return service;
}

}  // namespace rutile::rpc
