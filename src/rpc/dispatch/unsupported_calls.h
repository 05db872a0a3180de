#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/diagnostics/metrics.h"
#include "base/mutex.h"

namespace rutile::rpc {

// Counts the gRPC methods and HTTP routes that clients asked for and that this node does not
// support, and logs each of them once.
//
// Names come from clients, so they are escaped and truncated. Each protocol keeps its first
// kMaxNames names and counts all later ones together under kOtherName.
//
// Thread-safe.
class UnsupportedCalls {
 public:
  enum class Protocol : std::uint8_t { kGrpc, kHttp };

  static constexpr std::size_t kMaxNames = 64;
  static constexpr std::size_t kMaxNameBytes = 128;
  static constexpr std::string_view kOtherName = "(other)";

  struct Entry {
    std::string protocol = {};  // "grpc" or "http".
    std::string name = {};
    std::uint64_t count = 0;
  };

  // `logger` outlives this object.
  explicit UnsupportedCalls(Logger& logger) : logger_(logger) {}

  // Counts one call. `name` is a method such as "/backup.Backup/backup", or a route without its
  // query such as "POST /pd/api/v1/config".
  void Record(Protocol protocol, std::string_view name);

  // Returns the entries, ordered by protocol and name.
  std::vector<Entry> List() const;
  const MetricRegistry& registry() const { return registry_; }

 private:
  Logger& logger_;
  MetricRegistry registry_;
  mutable Mutex mutex_;
  // The counters belong to `registry_`.
  std::map<Protocol, std::map<std::string, Counter*>> counters_ GUARDED_BY(mutex_);
};

}  // namespace rutile::rpc
