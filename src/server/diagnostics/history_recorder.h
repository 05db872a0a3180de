#pragma once

#include <cstddef>
#include <functional>

#include "base/diagnostics/log.h"
#include "base/diagnostics/metrics.h"
#include "base/time.h"
#include "env/env.h"
#include "env/posix/thread_executor.h"
#include "monitoring/history/history.h"
#include "store/load_samples.h"

namespace rutile::server {

// Records the history of a node, from its construction until Stop().
//
// It takes a sample whenever the wall clock reaches a multiple of the history's interval, so the
// samples of all nodes line up. It has a thread of its own, so a slow disk holds up nothing else.
// If the disk fails, it logs that once and keeps the samples in memory. It also reports an event
// when the samples show that the log's syncs have become slow, or fast again.
//
// Thread-safe.
class HistoryRecorder {
 public:
  // The references outlive the recorder.
  struct Deps {
    FileSystem& files;
    std::function<void(MetricSnapshot*)> collect_metrics;
    const store::LoadSamples& keys;
    const Clock& clock;
    Logger& logger;
  };
  explicit HistoryRecorder(Deps deps);

  void Stop() { thread_.Shutdown(); }
  const monitoring::History& history() const { return history_; }

 private:
  void ScheduleSample();
  void TakeSample();
  void ReportSlowSyncs(double median_seconds);

  const Deps deps_;
  const std::size_t cpus_;
  monitoring::History history_;
  // Only the thread uses these four.
  MetricSnapshot metrics_;  // The metrics at the end of the last sample.
  Instant measured_at_ = {};
  bool is_failing_ = false;
  int slow_samples_ = 0;  // The number of consecutive samples whose log syncs were slow.
  // It is the last field, so its tasks end before the others are destroyed.
  posix::ThreadExecutor thread_{"history"};
};

}  // namespace rutile::server
