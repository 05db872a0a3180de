#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>

#include "base/quota.h"
#include "env/posix/event_loop.h"
#include "transport/h2/accepted_socket.h"
#include "transport/http/limits.h"
#include "transport/http/message.h"
#include "transport/http/router.h"
#include "transport/http/worker_pool.h"

namespace rutile::rpc {

class Http1Connection;

// The routes and hooks that an HTTP port serves.
struct HttpService {
  HttpRouter router = {};
  // Sees each request before it is routed, and returns a response to reject it. It may be null, and
  // must not block.
  std::function<std::optional<HttpResponse>(const HttpRequest&)> authenticate = {};
  // Answers requests that match no route. It must not block.
  HttpHandler fallback = [](const HttpRequest&) { return HttpMessage(404, "not found"); };
};

// The HTTP stack of one port.
//
// One event loop owns the port's HTTP/1 connections, so a slow client costs no thread. Handlers run
// on that loop or in one of two worker pools, as their RouteCost says. An exception in a handler
// fails its request with 500. Range headers are ignored, which HTTP permits.
//
// Thread-safe.
class HttpServer {
 public:
  // Receives the response, on any thread. It is dropped without a call if the server stops.
  using Reply = std::function<void(HttpResponse)>;

  explicit HttpServer(HttpService service, const HttpLimits& limits = {});
  ~HttpServer();
  HttpServer(const HttpServer&) = delete;
  HttpServer& operator=(const HttpServer&) = delete;

  const HttpLimits& limits() const { return limits_; }
  posix::EventLoop& loop() { return loop_; }

  // Serves HTTP/1 on `socket`. `reservation` is released when the socket is closed.
  void Adopt(transport::AcceptedSocket socket, std::shared_ptr<void> reservation = nullptr);
  // Answers a complete request. HTTP/2 streams enter here.
  void Handle(HttpRequest request, const Reply& reply);
  // Lets the body of `request` grow to `bytes`, which is above max_body_bytes, or returns the
  // response that rejects it. The request needs only its method and target.
  std::optional<HttpResponse> AdmitLargeBody(HttpRequest* request, std::uint64_t bytes) const;
  // Waits for the handlers that are running, and closes all connections. Idempotent.
  void Stop();

 private:
  // These three run on the loop.
  void Admit(const std::shared_ptr<Http1Connection>& connection);
  bool EvictOldest();
  void Respond(std::uint64_t id, const HttpResponse& response);

  // Returns nothing if a worker will call `reply`.
  std::optional<HttpResponse> Dispatch(HttpRequest request, const Reply& reply);
  HttpResponse Run(const HttpHandler& handler, HttpRequest* request) const;

  const HttpService service_;
  const HttpLimits limits_;
  MemoryQuota unsent_;
  // It counts requests, which share it because an HTTP/2 stream can outlive the server.
  const std::shared_ptr<MemoryQuota> large_bodies_;
  // Only the loop uses these two. Ids increase, so the oldest connection comes first.
  std::map<std::uint64_t, std::shared_ptr<Http1Connection>> connections_;
  std::uint64_t next_id_ = 0;
  posix::EventLoop loop_{"http"};
  WorkerPool compute_pool_;
  WorkerPool blocking_pool_;
};

}  // namespace rutile::rpc
