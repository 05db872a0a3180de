#include "rpc/server/waiting_server.h"

#include <utility>

#include "rpc/server/h2_server.h"
#include "rpc/server/health.h"
#include "rpc/server/listener.h"
#include "transport/http/server.h"

namespace rutile::rpc {

WaitingServer::WaitingServer() {
  HttpService service;
  service.fallback = [this](const HttpRequest& request) {
    const bool is_probe = request.path() == "/livez";
    return HttpResponse{.status = is_probe ? 200 : 503,
                        .content_type = "text/plain; charset=utf-8",
                        .body = (is_probe ? "ok" : reason()) + "\n"};
  };
  http_ = std::make_unique<HttpServer>(std::move(service));
}

WaitingServer::~WaitingServer() {
  constexpr Duration kStopGracePeriod = Seconds(2);
  http_->Stop();
  if (server_ != nullptr) server_->Stop(kStopGracePeriod);
}

Result<std::unique_ptr<WaitingServer>> WaitingServer::Start(ServerOptions options,
                                                            const std::string& status_listen,
                                                            Methods methods, posix::EventLoop& loop,
                                                            std::string reason) {
  std::unique_ptr<WaitingServer> waiting(new WaitingServer());
  waiting->SetReason(std::move(reason));
  HttpServer* const http = waiting->http_.get();
  if (!status_listen.empty()) {
    const auto adopt = [http, tls = options.tls](int fd, std::string peer) {
      http->Adopt({.fd = fd, .peer = std::move(peer), .optional_tls = tls});
    };
    RUTILE_ASSIGN_OR_RETURN(waiting->status_listener_,
                            Listener::Start(status_listen, http->loop(), adopt));
  }
  RegisterHealth(methods, [] { return false; });
  options.http = http;
  // PD's "not leader" error tells clients that the call had no effect, so they retry it.
  options.why_unavailable = [self = waiting.get()] { return "not leader: " + self->reason(); };
  RUTILE_ASSIGN_OR_RETURN(waiting->server_, StartH2Server(options, std::move(methods), {&loop}));
  return waiting;
}

void WaitingServer::SetReason(std::string reason) {
  MutexLock lock(mutex_);
  reason_ = std::move(reason);
}

std::string WaitingServer::reason() const {
  MutexLock lock(mutex_);
  return reason_;
}

}  // namespace rutile::rpc
