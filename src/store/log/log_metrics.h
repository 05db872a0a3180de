#pragma once

#include <cstddef>
#include <cstdint>
#include <string>

#include "base/diagnostics/metrics.h"

namespace rutile::store {

// The log and apply metrics of all replicas on one store. Thread-safe.
class LogMetrics {
 public:
  LogMetrics();

  const MetricRegistry& registry() const { return registry_; }

 private:
  MetricRegistry registry_;

 public:
  Histogram& commit_time;     // From a proposal until it is durable on a quorum.
  Histogram& apply_wait;      // From the commit until apply begins.
  Histogram& apply_time;      // The duration of one apply task.
  Histogram& read_time;       // Until a read's response is complete. Reads are sampled.
  Counter& messages;          // Messages of any type received from other stores.
  Counter& appends;           // Messages with entries sent to followers.
  Counter& cold_reads;        // Reads of entries from disk for followers.
  Counter& cold_reads_found;  // Cold reads that found entries, which were most likely sent.
};

// Totals over all replicas of one store. The values may be slightly stale.
struct LogTotals {
  std::size_t cached_bytes = 0;  // The payload bytes in their entry caches.
  // The largest number of entries that any one replica has applied but not yet persisted.
  std::uint64_t max_ahead_entries = 0;
  std::size_t poisoned = 0;  // The number of poisoned replicas.
  std::size_t impaired = 0;  // The number of impaired replicas.
};

}  // namespace rutile::store
