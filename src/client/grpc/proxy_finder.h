#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "base/mutex.h"
#include "client/channel.h"
#include "client/routing/known_cluster.h"
#include "env/env.h"

namespace rutile::client {

// Finds a node that forwards a client's calls to a node that the client cannot reach itself.
//
// It probes the direct path and then one proxy, in the background. A proxy is used only after the
// target has responded through it, so calls to a node that is down keep failing immediately.
//
// Thread-safe. It must outlive the callbacks of its channels.
class ProxyFinder {
 public:
  using Proxy = std::optional<std::string>;
  using ConnectVia =
      std::function<std::unique_ptr<Channel>(const Proxy&, const std::string& address)>;

  ProxyFinder(const KnownCluster& cluster, const Clock& clock, ConnectVia connect)
      : cluster_(cluster), clock_(clock), connect_(std::move(connect)) {}

  // Returns the proxy for a call to `address`, if it needs one.
  Proxy Find(const std::string& address);
  // Probes the paths to `address`, unless that has just been done.
  void Check(const std::string& address);
  // Returns whether `address` has no proxy, and a check is running.
  bool IsSearching(const std::string& address);

 private:
  struct Path {
    Proxy proxy = {};
    Instant next_check = {};   // It is the maximum while a check runs.
    std::size_t failures = 0;  // It selects the member to try as the proxy.
  };

  void ProbeProxy(const std::string& address);
  void FinishCheck(const std::string& address, Proxy proxy);

  const KnownCluster& cluster_;
  const Clock& clock_;
  const ConnectVia connect_;
  Mutex mutex_;
  std::map<std::string, Path> paths_ GUARDED_BY(mutex_);
};

}  // namespace rutile::client
