#include "server/diagnostics/history_recorder.h"

#include <cmath>
#include <string>
#include <utility>

#include "base/diagnostics/event.h"
#include "base/exceptions.h"
#include "env/posix/cpu_limit.h"
#include "monitoring/history/measure.h"
#include "schedule/load/load_monitor.h"

namespace rutile::server {
namespace {

constexpr std::uint64_t kSampleMs = monitoring::History::kFineMs;

monitoring::KeyLoad SummarizeKeys(const store::LoadSamples::Batch& batch, bool is_write) {
  // A key that was sampled less often may have come up by chance.
  constexpr double kMinHotSamples = 4.5;
  const double rate = batch.weight / ToSeconds(schedule::LoadMonitor::kInterval);
  monitoring::KeyRates rates;
  for (const store::LoadSamples::Sample& sample : batch.samples) {
    if (sample.is_write == is_write) rates[sample.key] += rate;
  }
  return monitoring::KeyLoad::Summarize(rates, kMinHotSamples * rate);
}

}  // namespace

HistoryRecorder::HistoryRecorder(Deps deps)
    : deps_(std::move(deps)), cpus_(posix::CpuLimit()), history_(deps_.files) {
  thread_.Post([this] {
    history_.Load();
    deps_.collect_metrics(&metrics_);
    measured_at_ = deps_.clock.Now();
    ScheduleSample();
  });
}

void HistoryRecorder::ScheduleSample() {
  // Rates over less than a second would be noise. This also covers a timer that fires early.
  constexpr std::uint64_t kMinDelayMs = 1000;
  std::uint64_t delay_ms = kSampleMs - deps_.clock.WallMillis() % kSampleMs;
  if (delay_ms < kMinDelayMs) delay_ms += kSampleMs;
  thread_.PostAfter(Milliseconds(static_cast<std::int64_t>(delay_ms)), [this] {
    // An exception costs one sample, and the server logs it.
    static_cast<void>(CatchExceptions("recording the history", [this] { TakeSample(); }));
    ScheduleSample();
  });
}

void HistoryRecorder::TakeSample() {
  MetricSnapshot metrics;
  deps_.collect_metrics(&metrics);
  const Instant now = deps_.clock.Now();
  monitoring::Sample sample =
      monitoring::MeasureSeries(metrics_, metrics, now - measured_at_, cpus_);
  metrics_ = std::move(metrics);
  measured_at_ = now;
  sample.time_ms = (deps_.clock.WallMillis() - kSampleMs / 2) / kSampleMs * kSampleMs;
  if (const auto keys = deps_.keys.LastDrained()) {
    sample.reads = SummarizeKeys(*keys, /*is_write=*/false);
    sample.writes = SummarizeKeys(*keys, /*is_write=*/true);
  }
  if (const auto& median = sample[monitoring::Series::kLogSyncP50]) {
    ReportSlowSyncs(static_cast<double>(*median));
  }

  const Status status = history_.Add(sample);
  if (!status.ok() && !is_failing_) {
    RUTILE_LOG(deps_.logger, kWarn,
               "cannot save the console's history; its new samples will not survive a restart",
               {"error", status.ToString()});
  }
  is_failing_ = !status.ok();
}

// Leaders report only single writes that take very long. They miss a disk that is steadily slow,
// and any slow disk on a node that leads nothing.
void HistoryRecorder::ReportSlowSyncs(double median_seconds) {
  constexpr int kMinSlowSamples = 2;
  const LogField median{"median_ms", std::to_string(std::lround(1000 * median_seconds))};
  if (median_seconds >= monitoring::kSlowLogSyncSeconds) {
    if (++slow_samples_ != kMinSlowSamples) return;
    RUTILE_EVENT(deps_.logger, kWarn, kDisk, "log syncs are persistently slow", "slow disk",
                 median);
  } else if (std::exchange(slow_samples_, 0) >= kMinSlowSamples) {
    RUTILE_EVENT(deps_.logger, kInfo, kDisk, "log syncs are fast again", "disk has recovered",
                 median);
  }
}

}  // namespace rutile::server
