#include "transport/http/server.h"

#include <fmt/format.h>

#include <algorithm>
#include <future>
#include <string>
#include <utility>

#include "base/exceptions.h"
#include "transport/http/content_coding.h"
#include "transport/http/http1_connection.h"

namespace rutile::rpc {
namespace {

// A response is built in memory, so this also bounds how many large ones are built at once.
constexpr std::size_t kComputeThreads = 2;
constexpr std::size_t kBlockingThreads = 16;
// A response up to this size needs no quota, so that unread large ones cannot fail a health check.
constexpr std::size_t kSmallResponseBytes = std::size_t{64} << 10;

// This is the exception boundary of HTTP requests.
template <class Function>
auto CatchAs500(const Function& function) -> decltype(function()) {
  decltype(function()) response;
  const Status caught = CatchExceptions("handling an HTTP request", [&] { response = function(); });
  if (!caught.ok()) return HttpError(caught);
  return response;
}

// A page may load only files of its own origin, runs no inline script, and cannot be framed.
constexpr char kContentSecurityPolicy[] =
    "default-src 'self'; img-src 'self' data:; object-src 'none'; base-uri 'none'; "
    "form-action 'none'; frame-ancestors 'none'";

// Strict-Transport-Security is left out. It would apply to every port of the host, including those
// that serve only plaintext.
HttpResponse WithCommonHeaders(HttpResponse response) {
  response.headers.emplace_back("Content-Security-Policy", kContentSecurityPolicy);
  response.headers.emplace_back("Cross-Origin-Resource-Policy", "same-origin");
  response.headers.emplace_back("Referrer-Policy", "no-referrer");
  response.headers.emplace_back("X-Frame-Options", "DENY");
  response.headers.emplace_back("Cache-Control", "no-store");
  response.headers.emplace_back("X-Content-Type-Options", "nosniff");
  return response;
}

}  // namespace

HttpServer::HttpServer(HttpService service, const HttpLimits& limits)
    : service_(std::move(service)),
      limits_(limits),
      unsent_(limits.max_unsent_bytes),
      large_bodies_(std::make_shared<MemoryQuota>(limits.max_large_bodies)),
      compute_pool_("http-compute", kComputeThreads, limits.max_pending_requests),
      blocking_pool_("http-blocking", kBlockingThreads, limits.max_pending_requests) {}

HttpServer::~HttpServer() { Stop(); }

void HttpServer::Stop() {
  compute_pool_.Shutdown();
  blocking_pool_.Shutdown();
  // The last responses are written before this task runs. A stopped loop destroys it instead.
  std::promise<void> flushed;
  const std::future<void> future = flushed.get_future();
  loop_.Post([flushed = std::move(flushed)]() mutable { flushed.set_value(); });
  future.wait();
  loop_.Shutdown();
}

void HttpServer::Adopt(transport::AcceptedSocket socket, std::shared_ptr<void> reservation) {
  auto connection =
      std::make_shared<Http1Connection>(loop_, limits_, std::move(socket), std::move(reservation));
  // A listener on this loop accepts a whole burst of connections in one task. The limit must apply
  // to each socket before the next is accepted, or the burst would use up the process's file
  // descriptors.
  if (loop_.IsOwner()) return Admit(connection);
  loop_.Post([this, connection = std::move(connection)] { Admit(connection); });
}

void HttpServer::Admit(const std::shared_ptr<Http1Connection>& connection) {
  if (connections_.size() >= limits_.max_connections && !EvictOldest()) return;
  const std::uint64_t id = next_id_++;
  connections_.emplace(id, connection);
  const Reply reply = [this, id](HttpResponse response) {
    if (loop_.IsOwner()) return Respond(id, response);
    loop_.Post([this, id, response = std::move(response)] { Respond(id, response); });
  };
  connection->Start(
      {.on_request = [this, reply](HttpRequest request) { Handle(std::move(request), reply); },
       .on_closed = [this, id] { connections_.erase(id); },
       .admit_large_body = std::bind_front(&HttpServer::AdmitLargeBody, this)});
}

bool HttpServer::EvictOldest() {
  const auto oldest = std::ranges::find_if(
      connections_, [](const auto& entry) { return !entry.second->is_waiting_for_handler(); });
  if (oldest == connections_.end()) return false;
  oldest->second->Close();
  return true;
}

void HttpServer::Respond(std::uint64_t id, const HttpResponse& response) {
  const auto found = connections_.find(id);
  if (found == connections_.end()) return;
  const std::shared_ptr<Http1Connection> connection = found->second;
  if (response.body.size() <= kSmallResponseBytes) return connection->Respond(response);
  if (auto charge = QuotaCharge::Try(unsent_, response.body.size())) {
    return connection->Respond(response, *std::move(charge));
  }
  connection->Respond(HttpMessage(503, "too many responses wait to be read; try again later"));
}

void HttpServer::Handle(HttpRequest request, const Reply& reply) {
  std::optional<HttpResponse> response =
      CatchAs500([&] { return Dispatch(std::move(request), reply); });
  if (response) reply(WithCommonHeaders(*std::move(response)));
}

std::optional<HttpResponse> HttpServer::AdmitLargeBody(HttpRequest* request,
                                                       std::uint64_t bytes) const {
  if (request->large_body_slot != nullptr && bytes <= limits_.max_large_body_bytes) return {};
  HttpRequest head{.method = request->method, .target = request->target};
  const Result<const HttpRoute*> route = service_.router.Match(&head);
  const bool may_be_large =
      route.ok() && route.value() != nullptr && route.value()->takes_large_body;
  const std::size_t limit = may_be_large ? limits_.max_large_body_bytes : limits_.max_body_bytes;
  if (bytes > limit) {
    return HttpMessage(413, fmt::format("the request's body exceeds the limit of {} bytes", limit));
  }
  if (service_.authenticate) {
    if (auto rejection = service_.authenticate(*request)) return rejection;
  }
  if (!large_bodies_->TryAcquire(1)) {
    return HttpMessage(503, "too many large requests are in progress; try again later");
  }
  request->large_body_slot.reset(large_bodies_.get(),
                                 [slots = large_bodies_](void*) { slots->Release(1); });
  return {};
}

std::optional<HttpResponse> HttpServer::Dispatch(HttpRequest request, const Reply& reply) {
  if (service_.authenticate) {
    if (auto rejection = service_.authenticate(request)) return rejection;
  }
  const Result<const HttpRoute*> matched = service_.router.Match(&request);
  if (!matched.ok()) return HttpError(matched.status());
  const HttpRoute* route = matched.value();
  if (route == nullptr || route->cost == RouteCost::kInstant) {
    // These handlers take no body, so the loop does not spend time on decompressing one.
    request.body.clear();
    return Run(route == nullptr ? service_.fallback : route->handler, &request);
  }
  WorkerPool& pool = route->cost == RouteCost::kCompute ? compute_pool_ : blocking_pool_;
  const bool accepted =
      pool.TrySubmit([this, route, request = std::move(request), reply]() mutable {
        HttpResponse response = CatchAs500([&] { return Run(route->handler, &request); });
        request.large_body_slot.reset();  // The client's next request may need it.
        reply(WithCommonHeaders(std::move(response)));
      });
  if (accepted) return std::nullopt;
  return HttpMessage(503, "too many HTTP requests are waiting; try again later");
}

HttpResponse HttpServer::Run(const HttpHandler& handler, HttpRequest* request) const {
  if (auto rejection = DecompressRequest(limits_.max_body_bytes, request)) {
    return *std::move(rejection);
  }
  Result<HttpResponse> response = handler(*request);
  if (!response.ok()) return HttpError(response.status());
  CompressResponse(*request, &response.value());
  return std::move(response).value();
}

}  // namespace rutile::rpc
