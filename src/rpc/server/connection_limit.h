#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "base/diagnostics/metrics.h"
#include "base/mutex.h"
#include "base/status.h"
#include "base/time.h"

namespace rutile::rpc {

// What a server counts, in Prometheus' text format. Safe from any thread.
class ServerMetrics {
 public:
  ServerMetrics();
  std::string Render() const { return registry_.Render(); }
  // A client, and not another node, has asked for something.
  void OnRequest() { requests_.Add(); }
  std::uint64_t requests() const { return requests_.value(); }

 private:
  friend class ConnectionLimit;

  MetricRegistry registry_;
  Gauge& connections_;
  Gauge& limit_;
  Counter& refused_;
  Counter& requests_;
};

// Says who finds room on a server. Connections cost files, and a node that cannot open a file of
// its log has to stop. The last of them are for other nodes, without whom nobody is served, and for
// who looks after the cluster: whoever comes then is asked what he wants, and clients are sent
// away.
//
// Safe from any thread.
class ConnectionLimit {
 public:
  enum class Room { kForAll, kForNodes, kNone };

  // 0: there is no limit. `log` gets a line for people when somebody is refused, seldom; it and
  // `metrics` may be null.
  ConnectionLimit(std::size_t most, std::function<void(std::string_view)> log,
                  ServerMetrics* metrics);

  // Somebody has connected. Unless there is no room, Leave follows when he goes.
  Room Enter(const std::string& peer, Instant now);
  void Leave();
  // What a client is told who found room for nodes only.
  Status Refuse(const std::string& peer, Instant now);

 private:
  void Note(const std::string& peer, Instant now);

  const std::size_t most_;
  const std::size_t for_nodes_;  // Of these.
  const std::function<void(std::string_view)> log_;
  ServerMetrics* const metrics_;
  std::atomic<std::size_t> count_{0};
  Mutex mutex_;
  std::size_t untold_ GUARDED_BY(mutex_) = 0;  // Refused since the last line.
  Instant told_ GUARDED_BY(mutex_) = {};       // Zero: never.
};

}  // namespace rutile::rpc
