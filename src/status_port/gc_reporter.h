#pragma once

#include <optional>
#include <string>

#include "base/diagnostics/log.h"
#include "base/diagnostics/metrics.h"
#include "base/mutex.h"
#include "base/status.h"
#include "base/time.h"
#include "client/gc/gc_rounds.h"
#include "env/env.h"

namespace rutile::rpc {

// Reports the GC rounds that this node coordinates. It counts all of them in metrics, logs each
// round that raises the safe point, and logs failures at a limited rate. Thread-safe.
class GcReporter {
 public:
  // `logger` and `clock` must outlive the reporter.
  GcReporter(Logger& logger, const Clock& clock);

  void OnRound(const Result<client::GcRoundResult>& round);
  const MetricRegistry& registry() const { return registry_; }

 private:
  // Records a failed round. Returns false if it repeats a failure that was logged recently.
  bool ShouldLogFailure(Code code);

  Logger& logger_;
  const Clock& clock_;
  MetricRegistry registry_;
  Counter& raised_;
  Counter& idle_;  // Rounds that succeeded without raising the safe point.
  Counter& failed_;
  Counter& locks_;  // Locks that the rounds resolved.
  Mutex mutex_;
  // The error code of the last round if it failed, and when a failure with that code was last
  // logged.
  std::optional<Code> last_failure_ GUARDED_BY(mutex_);
  Instant last_logged_ GUARDED_BY(mutex_) = {};
};

}  // namespace rutile::rpc
