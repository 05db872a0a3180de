#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>

#include "base/status.h"
#include "base/time.h"
#include "bench/load/h2_client.h"
#include "bench/load/histogram.h"
#include "bench/load/target.h"
#include "bench/load/workload.h"

namespace rutile::bench {

// A progress report, delivered about once per second.
struct LoadProgress {
  const char* phase = "";  // "loading", "warming up" or "measuring".
  Duration elapsed = {};   // Since the phase began.
  double share = 0;        // The completed fraction of the phase, 0 to 1.
  // The number, rate and latency of the successful operations since the previous report.
  std::uint64_t operations = 0;
  double per_second = 0;
  Duration p50 = {};
  Duration p99 = {};
  std::uint64_t errors = 0;  // Since the phase began.
};

struct LoadOptions {
  TargetOptions target = {};
  H2ClientOptions client = {};
  WorkloadOptions workload = {};
  // The maximum number of operations in flight. Without a rate, this many are always in flight.
  std::size_t concurrency = 64;
  // Operations to start per second, whether or not earlier ones have completed (open loop). Latency
  // then counts from the scheduled start time. With 0, an operation starts when another one ends
  // (closed loop).
  double rate = 0;
  Duration warmup = Seconds(1);
  Duration duration = Seconds(10);
  // Whether to write every key once before the warm-up.
  bool preload = false;
  std::function<void(const LoadProgress&)> progress = {};
  // When this returns true, the run ends early and reports what it has measured so far.
  std::function<bool()> is_interrupted = [] { return false; };
};

// The results of the measurement phase. The run waits for operations that are in flight at the end;
// both they and the extra time are included.
struct LoadReport {
  Histogram latency = {};        // Covers successful operations only.
  std::uint64_t errors = 0;      // Operations that failed permanently.
  std::string first_error = {};  // The error of the first such operation.
  std::uint64_t not_found = 0;   // Successful reads that found nothing.
  std::uint64_t retries = 0;     // Requests that were retried.
  Duration elapsed = {};
  Duration max_gap = {};     // The longest time without a success.
  Duration client_cpu = {};  // CPU time of the load generator's thread.

  double PerSecond() const;
  // Returns the client's CPU time per successful operation in microseconds, or 0 if there was none.
  double ClientCpuMicros() const;
};

// Generates load on the caller's thread. Returns an error if the run could not take place, because
// the options are invalid or the server is unreachable. Errors of individual operations are counted
// in the report.
Result<LoadReport> RunLoad(const LoadOptions& options);

}  // namespace rutile::bench
