#include "store/disk/disk_monitor.h"

#include <algorithm>
#include <utility>

#include "base/diagnostics/probe.h"

namespace rutile::store {
namespace {

constexpr Duration kMeasureInterval = Seconds(1);
// A flush or the removal of a replica keeps the background executor busy for seconds on a healthy
// disk.
constexpr int kBackgroundStallFactor = 6;

}  // namespace

DiskMonitor::DiskMonitor(const ReplicaOptions& options, const StoreParts& parts,
                         const wal::LogStreams& logs, DiskGuard& guard,
                         std::function<void()> on_change)
    : parts_(parts), logs_(logs), guard_(guard), on_change_(std::move(on_change)) {
  if (options.late_log == Duration::zero()) return;
  const Duration limit = std::max(kStallTime, options.late_log);
  const StoreExecutors& executors = parts.executors;
  detector_.WatchLog([&logs] { return logs.LongestWait(); }, limit);
  for (Executor* apply : executors.apply) {
    detector_.WatchExecutor("applying entries to the engine", *apply, limit);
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
  guard_.Observe(parts_.files.FreeBytes(), logs_.space());
  if (guard_.refuses_growth()) LogSpace();
  condition_ = ComputeCondition();
}

void DiskMonitor::Start() {
  parts_.executors.disk->PostAfter(kMeasureInterval, [this] { MeasureRegularly(); });
  parts_.executors.control->Post([this] { CheckRegularly(); });
}

void DiskMonitor::MeasureSoon() {
  parts_.executors.disk->Post([this] { MeasureSpace(); });
}

DiskMonitor::Stall DiskMonitor::stall() const {
  MutexLock lock(mutex_);
  return stall_;
}

void DiskMonitor::MeasureRegularly() {
  MeasureSpace();
  if (parts_.probe_files != nullptr) WriteProbe();
  parts_.executors.disk->PostAfter(kMeasureInterval, [this] { MeasureRegularly(); });
}

void DiskMonitor::MeasureSpace() {
  if (!guard_.Observe(parts_.files.FreeBytes(), logs_.space())) return;
  LogSpace();
  parts_.executors.control->Post([this] { UpdateCondition(); });
}

void DiskMonitor::LogSpace() const {
  const bool is_full = guard_.level() == DiskGuard::Level::kFull;
  RUTILE_SOMETIMES(guard_.refuses_growth(), "store: a disk is full");
  RUTILE_SOMETIMES(is_full, "store: a disk is so full that no transaction is ended");
  RUTILE_SOMETIMES(!guard_.refuses_growth(), "store: a full disk has room again");
  if (guard_.refuses_growth()) {
    RUTILE_LOG(
        parts_.logger, kWarn,
        is_full ? "writes are refused, but for deletions" : "writes that need space are refused",
        {"reason", guard_.reason()});
  } else {
    RUTILE_LOG(parts_.logger, kInfo, "writes that need space are taken again",
               {"free_bytes", std::to_string(guard_.free_bytes())});
  }
}

// Only the time that this takes matters. A full or failing disk is reported by those that need it.
void DiskMonitor::WriteProbe() {
  if (probe_ == nullptr) {
    Result<std::unique_ptr<File>> created = parts_.probe_files->Create(kProbeFile);
    if (!created.ok()) return;
    probe_ = std::move(created).value();
  }
  if (!probe_->WriteAt(0, "\n").ok() || !probe_->Sync().ok()) probe_.reset();
}

void DiskMonitor::CheckRegularly() {
  parts_.executors.control->PostAfter(StallDetector::kCheckInterval, [this] { CheckRegularly(); });
  const bool was_stalled = detector_.is_stalled();
  detector_.Check();
  {
    MutexLock lock(mutex_);
    stall_ = {.activity = detector_.activity(), .duration = detector_.stalled_for()};
  }
  if (detector_.is_stalled() && !was_stalled) {
    RUTILE_LOG(parts_.logger, kWarn, "disk writes are blocked; leaders move to other nodes",
               {"blocked", detector_.activity()});
  } else if (was_stalled && !detector_.is_stalled()) {
    RUTILE_LOG(parts_.logger, kInfo, "the disk has recovered from a stall",
               {"free_bytes", std::to_string(guard_.free_bytes())});
  }
  UpdateCondition();
}

void DiskMonitor::UpdateCondition() {
  // Whatever has waited for space is about to continue, and is no sign of a stalled device.
  if (condition() == DiskCondition::kExhausted && !guard_.refuses_growth()) detector_.Reset();
  const DiskCondition now = ComputeCondition();
  if (condition_.exchange(now) != now) on_change_();
}

DiskCondition DiskMonitor::ComputeCondition() const {
  const DiskGuard::Level level = guard_.level();
  if (level == DiskGuard::Level::kRoom) {
    return detector_.is_stalled() ? DiskCondition::kStalled : DiskCondition::kHealthy;
  }
  if (detector_.is_stalled()) return DiskCondition::kExhausted;
  return level == DiskGuard::Level::kFull ? DiskCondition::kFull : DiskCondition::kAlmostFull;
}

}  // namespace rutile::store
