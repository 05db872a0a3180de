#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/diagnostics/log_rate_limiter.h"
#include "base/diagnostics/metrics.h"
#include "base/diagnostics/request_trace.h"
#include "base/live.h"
#include "base/mutex.h"
#include "env/env.h"

namespace rutile::rpc {

// A request that took longer than the threshold.
struct SlowRequest {
  struct Stage {
    std::string_view name = {};  // "work", "latch", "lock", "lease", "queue", "replicate", "apply".
    Duration time = {};
  };

  std::uint64_t wall_ms = 0;  // The Unix time at which it was answered.
  std::string call = {};
  RegionId region = {};
  Duration total = {};
  std::vector<Stage> stages = {};  // Only the stages that took time are listed.
};

// Times requests. It counts those that exceed a threshold, keeps the most recent ones, and logs
// them at a limited rate, with the time spent in each stage. Thread-safe.
class SlowRequests {
 public:
  static constexpr std::size_t kMaxRecent = 256;

  // `logger` and `clock` outlive this object.
  SlowRequests(Logger& logger, const Clock& clock);

  // A threshold of zero disables the log and the count.
  void SetThreshold(Duration threshold) { threshold_ = threshold; }
  // Starts the trace of a request, which also provides the execution details of its response.
  std::shared_ptr<RequestTrace> Begin() const;
  // Records that the request has been answered. `call` is its name in the log. Returns how long
  // the request took.
  Duration End(RequestTrace& trace, std::string_view call);
  // Returns the last kMaxRecent slow requests, oldest first.
  std::vector<SlowRequest> Recent() const;
  const MetricRegistry& registry() const { return registry_; }

 private:
  void Record(RequestTrace& trace, std::string_view call, Instant now);

  Logger& logger_;
  const Clock& clock_;
  Live<Duration> threshold_ = Duration();
  LogRateLimiter log_limit_{10};
  MetricRegistry registry_;
  Counter& slow_count_;
  mutable Mutex mutex_;
  std::deque<SlowRequest> recent_ GUARDED_BY(mutex_);
};

}  // namespace rutile::rpc
