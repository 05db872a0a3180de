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

// The connection and request metrics of a server. Thread-safe.
class ServerMetrics {
 public:
  ServerMetrics();
  const MetricRegistry& registry() const { return registry_; }
  // Counts a request from a client. Requests from other nodes are not counted.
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

// Limits the number of connections to a server.
//
// Each connection uses a file descriptor, and a node that cannot open a log file has to stop. The
// last slots are reserved for other nodes, without which no client can be served, and for
// operators' tools. A connection in such a slot is accepted, but it is closed if it makes a client
// call.
//
// Thread-safe.
class ConnectionLimit {
 public:
  // Says which callers a new connection may serve. With kNone it must be closed.
  enum class Admission { kAnyCaller, kNodesOnly, kNone };

  // A `max_connections` of 0 means no limit. `log` receives a rate-limited message when connections
  // are refused. `log` and `metrics` may be null.
  ConnectionLimit(std::size_t max_connections, std::function<void(std::string_view)> log,
                  ServerMetrics* metrics);

  // Takes a slot for a new connection. Unless the result is kNone, call Leave() when the connection
  // closes.
  Admission Enter(const std::string& peer, Instant now);
  void Leave();
  // Records that a client in a reserved slot is refused, and returns the error to send to it.
  Status Refuse(const std::string& peer, Instant now);

 private:
  void RecordRefusal(const std::string& peer, Instant now);

  const std::size_t max_connections_;
  const std::size_t reserved_for_nodes_;  // Included in max_connections_.
  const std::function<void(std::string_view)> log_;
  ServerMetrics* const metrics_;
  std::atomic<std::size_t> count_{0};
  Mutex mutex_;
  std::size_t unlogged_refusals_ GUARDED_BY(mutex_) = 0;  // Since the last log message.
  Instant last_logged_ GUARDED_BY(mutex_) = {};           // Zero if nothing was logged yet.
};

}  // namespace rutile::rpc
