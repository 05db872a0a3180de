#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "base/diagnostics/log.h"
#include "base/diagnostics/log_rate_limiter.h"
#include "base/diagnostics/metrics.h"
#include "base/diagnostics/request_trace.h"
#include "base/live.h"
#include "env/env.h"

namespace rutile::rpc {

// Times requests. It counts those that exceed a threshold and logs them, at a limited rate, with
// the time spent in each stage. Thread-safe.
class SlowRequests {
 public:
  // `logger` and `clock` outlive this object.
  SlowRequests(Logger& logger, const Clock& clock);

  // A threshold of zero disables the log and the count.
  void SetThreshold(Duration threshold) { threshold_ = threshold; }
  // Starts the trace of a request, which also provides the execution details of its response.
  std::shared_ptr<RequestTrace> Begin() const;
  // Records that the request has been answered. `call` is its name in the log.
  void End(RequestTrace& trace, std::string_view call);
  // Returns the metrics in Prometheus' text format.
  std::string Render() const { return registry_.Render(); }

 private:
  Logger& logger_;
  const Clock& clock_;
  Live<Duration> threshold_ = Duration();
  LogRateLimiter log_limit_{10};
  MetricRegistry registry_;
  Counter& slow_count_;
};

}  // namespace rutile::rpc
