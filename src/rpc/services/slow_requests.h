#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "base/diagnostics/log_rate_limiter.h"
#include "base/diagnostics/log.h"
#include "base/diagnostics/metrics.h"
#include "base/diagnostics/request_trace.h"
#include "base/live.h"
#include "env/env.h"

namespace rutile::rpc {

// Times requests, and logs the slow ones with their stages. Safe from any thread.
class SlowRequests {
 public:
  // Both outlive it.
  SlowRequests(Logger& logger, const Clock& clock);

  // Zero: nothing is timed.
  void SetThreshold(Duration threshold) { threshold_ = threshold; }
  // Null while nothing is timed.
  std::shared_ptr<RequestTrace> Begin() const;
  // The request is answered.
  void End(RequestTrace& trace, std::string_view call);
  // In Prometheus' text format.
  std::string Render() const { return registry_.Render(); }

 private:
  Logger& logger_;
  const Clock& clock_;
  Live<Duration> threshold_ = Duration();
  LineLimit logged_{10};
  MetricRegistry registry_;
  Counter& slow_;
};

}  // namespace rutile::rpc
