#pragma once

#include <vector>

#include "base/diagnostics/metrics.h"
#include "rpc/dispatch/response_errors.h"

namespace rutile::rpc {

// Counts the region errors and key errors in responses, by kind. All series exist from the start,
// so that Prometheus sees the first error of a kind as an increase.
//
// Thread-safe.
class ErrorMetrics {
 public:
  ErrorMetrics();

  void RecordRegionError(const errorpb::Error& error);
  // Returns false and counts nothing if the error has only a message.
  bool RecordKeyError(const kvrpcpb::KeyError& error);
  // Counts a lock that is reported outside of a key error.
  void RecordLock();

  const MetricRegistry& registry() const { return registry_; }

 private:
  MetricRegistry registry_;
  // Each of these has one counter for each row of its table in the source file.
  std::vector<Counter*> region_errors_;
  std::vector<Counter*> key_errors_;
  std::vector<Counter*> conflicts_;
  Counter& deadlocks_;
};

}  // namespace rutile::rpc
