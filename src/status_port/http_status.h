#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "api/pd_http/pd_api.h"
#include "base/status.h"
#include "node/node.h"
#include "rpc/server/listener.h"
#include "transport/h2/tls.h"
#include "transport/http/server.h"

namespace rutile::rpc {

// The server process's additions to the status port, beyond the node's own state.
struct HttpExtras {
  // Collects a profile over the given duration, and blocks until it is complete.
  using Profile = std::function<Result<std::string>(Duration)>;

  PdApiOptions pd = {};
  std::map<std::string, Profile> profiles = {};  // By the NAME in /debug/pprof/NAME.
  // If set, the port serves TLS as well as plaintext.
  std::shared_ptr<const transport::TlsContext> tls = {};
  HttpLimits limits = {};
  // Adds the web console to the port's service. It may be null.
  std::function<void(HttpService&)> mount_console = {};
  bool is_restricted = false;  // The port serves only metrics and probes.
};

// The status port: it serves a node's state over HTTP, for operators and monitoring systems. See
// docs/operate/status.md.
//
//   /console/ the web console, if the extras mount it
//   /status   this node's status as JSON
//   /metrics  metrics in Prometheus' text format
//   /cluster  all nodes and the replica moves in progress, as JSON
//   /pd/...   PD's HTTP API (see NewPdService)
//   /config   the node's settings, in the form of TiKV's configuration
//   /debug/pprof/NAME?seconds=N  a profile
//   /livez    200 while the process responds
//   /readyz   200 while it serves clients and other nodes can rely on its replicas, otherwise 503
//
// Requests run on the threads of its own HttpServer, the same stack that serves HTTP on the client
// port. Thread-safe.
class HttpStatusServer {
 public:
  // Listens on `listen`, which is "host:port"; port 0 picks any free port. `node` must outlive the
  // server. `serving` says whether the node serves clients. `more_metrics`, which may be null,
  // renders further metrics for /metrics. Both run on the server's threads and must not block.
  static Result<std::unique_ptr<HttpStatusServer>> Start(
      const std::string& listen, node::Node& node, std::function<bool()> serving,
      std::function<std::string()> more_metrics = nullptr, const HttpExtras& extras = {});
  // Completes the requests in progress, which may take seconds if the node is stuck.
  ~HttpStatusServer() { server_.Stop(); }
  HttpStatusServer(const HttpStatusServer&) = delete;
  HttpStatusServer& operator=(const HttpStatusServer&) = delete;

  std::uint16_t port() const { return listener_->port(); }

 private:
  HttpStatusServer(HttpService service, const HttpLimits& limits)
      : server_(std::move(service), limits) {}

  HttpServer server_;
  std::unique_ptr<Listener> listener_;  // It may be destroyed only after its loop has stopped.
};

}  // namespace rutile::rpc
