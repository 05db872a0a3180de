#pragma once

#include <atomic>
#include <functional>
#include <memory>
#include <string>

#include "base/diagnostics/log.h"
#include "base/mutex.h"
#include "base/time.h"
#include "env/env.h"
#include "store/disk/disk_condition.h"
#include "store/disk/disk_guard.h"
#include "store/disk/slow_log_probation.h"
#include "store/disk/stall_detector.h"
#include "store/store_deps.h"
#include "wal/log_streams.h"

namespace rutile::store {

// Determines the condition of a store's disk.
//
// The disk executor reads the free space and writes a small probe file, so that a stall shows on an
// idle store too. Both can block. The condition is computed on the control executor, which only
// watches the others, so it is updated however long the disk hangs.
//
// Thread-safe, except where a method says otherwise.
class DiskMonitor {
 public:
  static constexpr char kProbeFile[] = "PROBE";
  // How long the log, apply or the probe may be blocked before the disk counts as stalled.
  static constexpr Duration kStallTime = Seconds(5);

  struct Stall {
    std::string activity = {};  // The activity that blocked first, or empty if there is no stall.
    Duration duration = {};
  };

  // The references outlive the monitor. `on_change` runs on the control executor after condition()
  // has changed.
  DiskMonitor(const ReplicaOptions& options, const StoreDeps& deps, const wal::LogStreams& logs,
              DiskGuard& guard, std::function<void()> on_change);

  // Takes the first measurement. Blocking; call it once, before Start().
  void Open();
  void Start();
  // Reads the free space again without waiting for the next regular measurement.
  void MeasureSoon();

  DiskCondition condition() const { return condition_.load(std::memory_order_relaxed); }
  Stall stall() const;

  // Records that a replica has found its log slow.
  void OnSlowLog();
  // Returns whether the store is on SlowLogProbation.
  bool WasLogSlow() const;

 private:
  // These run on the disk executor.
  void MeasurePeriodically();
  void MeasureSpace();
  void LogSpace() const;
  void WriteProbe();
  // These run on the control executor.
  void CheckPeriodically();
  void UpdateCondition();
  DiskCondition ComputeCondition() const;

  const StoreDeps& deps_;
  const wal::LogStreams& logs_;
  DiskGuard& guard_;
  const std::function<void()> on_change_;
  std::unique_ptr<File> probe_;  // Used on the disk executor.
  StallDetector detector_;       // Used on the control executor.
  std::atomic<DiskCondition> condition_ = DiskCondition::kHealthy;
  mutable Mutex mutex_;
  Stall stall_ GUARDED_BY(mutex_);
  SlowLogProbation probation_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
