#include "store/disk/disk_monitor.h"

#include <algorithm>
#include <utility>

#include "base/diagnostics/event.h"
#include "base/diagnostics/probe.h"
#include "base/entry_limits.h"

namespace rutile::store {
namespace {

constexpr Duration kMeasureInterval = Seconds(1);
// A flush or the removal of a replica keeps the background executor busy for seconds on a healthy
// disk.
constexpr int kBackgroundStallFactor = 6;

}  // namespace

DiskMonitor::DiskMonitor(const ReplicaOptions& options, const StoreDeps& deps,
                         const wal::LogStreams& logs, DiskGuard& guard,
                         std::function<void()> on_change)
    : deps_(deps), logs_(logs), guard_(guard), on_change_(std::move(on_change)) {
  if (options.slow_log_threshold == Duration::zero()) return;
  const Duration limit = std::max(kStallTime, options.slow_log_threshold);
  const StoreExecutors& executors = deps.executors;
  detector_.WatchLog([&logs] { return logs.LongestWait(); }, limit);
  for (Executor* apply : executors.apply) {
    detector_.WatchExecutor("applying entries to the engine", *apply,
                            limit + LargeEntryAllowance(options.max_entry_bytes));
  }
  if (executors.disk != executors.background) {
    detector_.WatchExecutor("writing a probe file", *executors.disk, limit);
  }
  if (executors.control != executors.background) {
    detector_.WatchExecutor("a flush, snapshot or other background job", *executors.background,
                            kBackgroundStallFactor * limit);
  }
}

void DiskMonitor::Open() {
  guard_.Observe(deps_.files.FreeBytes(), logs_.space());
  if (guard_.rejects_growth()) LogSpace();
  condition_ = ComputeCondition();
}

void DiskMonitor::Start() {
  deps_.executors.disk->PostAfter(kMeasureInterval, [this] { MeasurePeriodically(); });
  deps_.executors.control->Post([this] { CheckPeriodically(); });
}

void DiskMonitor::MeasureSoon() {
  deps_.executors.disk->Post([this] { MeasureSpace(); });
}

DiskMonitor::Stall DiskMonitor::stall() const {
  MutexLock lock(mutex_);
  return stall_;
}

void DiskMonitor::OnSlowLog() {
  MutexLock lock(mutex_);
  probation_.OnSlowLog(deps_.clock.Now());
}

bool DiskMonitor::WasLogSlow() const {
  MutexLock lock(mutex_);
  return probation_.IsActive(deps_.clock.Now());
}

void DiskMonitor::MeasurePeriodically() {
  MeasureSpace();
  if (deps_.probe_files != nullptr) WriteProbe();
  deps_.executors.disk->PostAfter(kMeasureInterval, [this] { MeasurePeriodically(); });
}

void DiskMonitor::MeasureSpace() {
  if (!guard_.Observe(deps_.files.FreeBytes(), logs_.space())) return;
  LogSpace();
  deps_.executors.control->Post([this] { UpdateCondition(); });
}

void DiskMonitor::LogSpace() const {
  const bool is_full = guard_.level() == DiskGuard::Level::kFull;
  RUTILE_SOMETIMES(guard_.rejects_growth(), "store: a disk is full");
  RUTILE_SOMETIMES(is_full, "store: a disk is too full to finish transactions");
  RUTILE_SOMETIMES(!guard_.rejects_growth(), "store: a full disk has free space again");
  if (guard_.rejects_growth()) {
    RUTILE_EVENT(deps_.logger, kWarn, kDisk,
                 is_full ? "disk is full; writes other than deletions are refused"
                         : "disk is almost full; writes that add data are refused",
                 "low on space", {"space", guard_.reason()});
  } else {
    RUTILE_EVENT(deps_.logger, kInfo, kDisk, "disk has free space again; all writes are accepted",
                 "space was freed", {"free_bytes", std::to_string(guard_.free_bytes())});
  }
}

// Only the duration of the write matters. Errors are ignored, because the components that need the
// disk report a full or failing one.
void DiskMonitor::WriteProbe() {
  if (probe_ == nullptr) {
    Result<std::unique_ptr<File>> created = deps_.probe_files->Create(kProbeFile);
    if (!created.ok()) return;
    probe_ = std::move(created).value();
  }
  if (!probe_->WriteAt(0, "\n").ok() || !probe_->Sync().ok()) probe_.reset();
}

void DiskMonitor::CheckPeriodically() {
  deps_.executors.control->PostAfter(StallDetector::kCheckInterval,
                                     [this] { CheckPeriodically(); });
  const bool was_stalled = detector_.is_stalled();
  detector_.Check();
  {
    MutexLock lock(mutex_);
    stall_ = {.activity = detector_.activity(), .duration = detector_.stalled_for()};
  }
  if (detector_.is_stalled() && !was_stalled) {
    RUTILE_EVENT(deps_.logger, kWarn, kDisk, "disk writes are blocked; leaders move to other nodes",
                 "stalled disk", {"blocked", detector_.activity()});
  } else if (was_stalled && !detector_.is_stalled()) {
    RUTILE_EVENT(deps_.logger, kInfo, kDisk, "the disk has recovered from a stall",
                 "writes complete again", {"free_bytes", std::to_string(guard_.free_bytes())});
  }
  UpdateCondition();
}

void DiskMonitor::UpdateCondition() {
  // Work that was waiting for free space is about to resume, so its delay does not indicate a
  // stalled device.
  if (condition() == DiskCondition::kExhausted && !guard_.rejects_growth()) detector_.Reset();
  const DiskCondition now = ComputeCondition();
  if (condition_.exchange(now) != now) on_change_();
}

DiskCondition DiskMonitor::ComputeCondition() const {
  const DiskGuard::Level level = guard_.level();
  if (level == DiskGuard::Level::kNormal) {
    return detector_.is_stalled() ? DiskCondition::kStalled : DiskCondition::kHealthy;
  }
  if (detector_.is_stalled()) return DiskCondition::kExhausted;
  return level == DiskGuard::Level::kFull ? DiskCondition::kFull : DiskCondition::kAlmostFull;
}

}  // namespace rutile::store
