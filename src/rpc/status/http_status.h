#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "base/status.h"
#include "client/channel.h"
#include "node/node.h"

namespace rutile::rpc {

class UnsupportedCalls;

// What a process adds to the pages of its node.
struct HttpExtras {
  // Takes one over so much time, and blocks meanwhile.
  using Profile = std::function<Result<std::string>(Duration)>;

  std::function<bool()> is_guarded = [] { return false; };  // Access control is on.
  std::map<std::string, Profile> profiles = {};             // By name.
  // PdApiOptions describes these two.
  client::Connect connect = {};
  UnsupportedCalls* unsupported = nullptr;
};

// The state of a node over HTTP, for people and monitors; docs/operations/status.md:
//
//   /         a page that shows the cluster and keeps itself up to date
//   /node     likewise of this node
//   /status   as JSON
//   /metrics  numbers in Prometheus' text format
//   /cluster  all nodes, and what is being moved, as JSON
//   /pd/...   what tools ask of TiKV's placement driver (NewPdService)
//   /config   settings that clients of TiKV look for: storage.api-version, storage.enable-ttl
//   /debug/pprof/NAME?seconds=N  a profile
//   /livez    200: the process answers
//   /readyz   200 while it serves clients and other nodes can rely on its replicas, else 503
//
// It listens for an HttpServer, the same stack that serves HTTP on the clients' port.
class HttpStatusServer {
 public:
  // Listens on `listen`, "host:port"; port 0 takes any that is free. `node` outlives the
  // server; `serving` and `more_metrics`, which renders what /metrics shows besides the node's own
  // (may be null), run on its threads and must not block. `is_encrypted`: the node's other
  // connections are.
  static Result<std::unique_ptr<HttpStatusServer>> Start(
      const std::string& listen, node::Node& node, std::function<bool()> serving,
      std::function<std::string()> more_metrics = nullptr, bool is_encrypted = false,
      HttpExtras extras = {});
  // Answers what is under way, which may take seconds when the node is stuck.
  ~HttpStatusServer();
  HttpStatusServer(const HttpStatusServer&) = delete;
  HttpStatusServer& operator=(const HttpStatusServer&) = delete;

  std::uint16_t port() const;

 private:
  class Impl;
  explicit HttpStatusServer(std::unique_ptr<Impl> impl);
  const std::unique_ptr<Impl> impl_;
};

}  // namespace rutile::rpc
