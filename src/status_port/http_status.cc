#include "status_port/http_status.h"

#include <fmt/core.h>

#include <future>
#include <string>
#include <utility>

#include "api/pd_http/pd_routes.h"
#include "node/health/health_monitor.h"
#include "status_port/node_metrics.h"
#include "transport/http/server.h"

namespace rutile::rpc {
namespace {

// A node that takes longer than this to report its status is stuck, most likely on its disk.
constexpr Duration kStatusTimeout = Seconds(3);

HttpResponse PlainText(int status, std::string text) {
  return {.status = status, .content_type = "text/plain; charset=utf-8", .body = std::move(text)};
}

HttpResponse PlainJson(std::string json) {
  return {.content_type = "application/json", .body = std::move(json)};
}

HttpResponse HandleStatus(node::Node& node, bool is_brief) {
  // The node may answer after this function has timed out.
  const auto promise = std::make_shared<std::promise<std::string>>();
  std::future<std::string> json = promise->get_future();
  node.CollectStatus([promise](std::string text) { promise->set_value(std::move(text)); },
                     {.is_brief = is_brief});
  if (json.wait_for(kStatusTimeout) == std::future_status::ready) return PlainJson(json.get());
  return PlainText(503, "the node did not report its status in time; its disk may be stalled\n");
}

HttpResponse HandleProfile(const HttpExtras::Profile& profile, const HttpRequest& request) {
  constexpr std::uint64_t kMaxSeconds = 300;
  const auto seconds = ParseUnsignedParam("seconds", request.Param("seconds").value_or("10"));
  if (!seconds.ok() || seconds.value() < 1 || seconds.value() > kMaxSeconds) {
    return PlainText(400, fmt::format("seconds must be between 1 and {}\n", kMaxSeconds));
  }
  Result<std::string> collected = profile(Seconds(static_cast<std::int64_t>(seconds.value())));
  if (!collected.ok()) return PlainText(503, std::string(collected.status().message()) + "\n");
  return {.content_type = "application/octet-stream", .body = std::move(collected).value()};
}

std::optional<HttpResponse> RejectAllButMetrics(const HttpRequest& request) {
  const std::string_view path = request.path();
  if (path == "/metrics" || path == "/livez" || path == "/readyz") return std::nullopt;
  return PlainText(403,
                   "this port serves only /metrics, /livez and /readyz (--status-metrics-only); "
                   "use the clients' port\n");
}

void AddStatusRoutes(HttpRouter& router, node::Node& node, std::function<bool()> serving,
                     std::function<std::string()> more_metrics, const HttpExtras& extras) {
  const auto get = [&router](std::string path, RouteCost cost, HttpHandler handler) {
    router.Add(
        {.method = "GET", .pattern = std::move(path), .cost = cost, .handler = std::move(handler)});
  };
  get("/livez", RouteCost::kInstant, [](const HttpRequest&) { return PlainText(200, "ok\n"); });
  const auto ready = [&node, serving = std::move(serving)](const HttpRequest&) {
    if (!serving()) return PlainText(503, "not serving\n");
    const std::string reason = node.health().NotReadyReason();
    return reason.empty() ? PlainText(200, "ok\n") : PlainText(503, "not ready: " + reason + "\n");
  };
  get("/readyz", RouteCost::kInstant, ready);
  get("/ready", RouteCost::kInstant, ready);  // This is TiKV's name for it.
  get("/status", RouteCost::kBlocking, [&node](const HttpRequest& request) {
    return HandleStatus(node, request.Param("brief").has_value());
  });
  get("/cluster", RouteCost::kCompute,
      [&node](const HttpRequest&) { return PlainJson(node.DescribeCluster()); });
  get("/metrics", RouteCost::kCompute,
      [&node, more_metrics = std::move(more_metrics)](const HttpRequest&) {
        return HttpResponse{.content_type = "text/plain; version=0.0.4; charset=utf-8",
                            .body = RenderNodeMetrics(node) + (more_metrics ? more_metrics() : "")};
      });
  for (const auto& [name, profile] : extras.profiles) {
    get("/debug/pprof/" + name, RouteCost::kBlocking, std::bind_front(HandleProfile, profile));
  }
}

}  // namespace

Result<std::unique_ptr<HttpStatusServer>> HttpStatusServer::Start(
    const std::string& listen, node::Node& node, std::function<bool()> serving,
    std::function<std::string()> more_metrics, const HttpExtras& extras) {
  HttpService service = NewPdService(node, extras.pd);
  AddStatusRoutes(service.router, node, std::move(serving), std::move(more_metrics), extras);
  if (extras.mount_console) extras.mount_console(service);
  if (extras.is_restricted) service.authenticate = RejectAllButMetrics;
  std::unique_ptr<HttpStatusServer> status(new HttpStatusServer(std::move(service), extras.limits));
  HttpServer& http = status->server_;
  const auto adopt = [&http, tls = extras.tls](int fd, std::string peer) {
    http.Adopt({.fd = fd, .peer = std::move(peer), .optional_tls = tls});
  };
  RUTILE_ASSIGN_OR_RETURN(status->listener_, Listener::Start(listen, http.loop(), adopt));
  return status;
}

}  // namespace rutile::rpc
