#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "base/mutex.h"
#include "base/task.h"
#include "base/time.h"
#include "env/env.h"

namespace rutile::admission {

// The kinds of background work.
enum class Work : std::uint8_t {
  kLongRead,  // A long read of Level::kBackground.
  kBackup,
  kImport,
  kDownload,  // The conversion of a file that BR restores.
  kGc,
  kSnapshot,
  kFeedScan,
  kScrub,
};
inline constexpr std::array kAllWork = {Work::kLongRead, Work::kBackup, Work::kImport,
                                        Work::kDownload, Work::kGc,     Work::kSnapshot,
                                        Work::kFeedScan, Work::kScrub};
std::string_view ToString(Work work);

// Makes a node's background work give way to its clients.
//
// The work runs in steps. While the cluster has clients, each step is followed by a pause, so that
// all steps together take a fixed share of the CPUs' time. A step is charged its elapsed time,
// including waits for the disk or for a CPU, so less work gets done when those are busy.
//
// The kinds of work that are running get equal parts of the share. A restore with many streams
// therefore cannot starve the snapshot that repairs a replica.
//
// Thread-safe.
class BackgroundPacer {
 public:
  static constexpr double kShareOfCpus = 0.125;
  // It is far below the timeouts of the calls and transfers that wait meanwhile.
  static constexpr Duration kMaxPause = Seconds(2);

  struct Conditions {
    bool has_clients = false;
    // TiDB's limit for Work::kLongRead, from 1 to 100. It also applies without clients.
    unsigned read_percent = 100;
  };

  // `clock` outlives the object.
  BackgroundPacer(const Clock& clock, std::size_t cpus);

  void Update(const Conditions& conditions);

  // Charges a step that has run from `began` until now. Returns the pause that must follow it.
  Duration Charge(Work work, Instant began);
  // Charges such a step, and runs `next` on `executor` after the pause.
  void Continue(Work work, Instant began, TaskPool& executor, Task next);
  // Returns what is left of the latest pause.
  Duration RemainingPause(Work work) const;

  Instant Now() const { return clock_.Now(); }
  // Returns for how long the work has been paused since the node started.
  Duration TotalPause(Work work) const;

 private:
  struct Account {
    std::optional<Instant> paid_at = {};  // When the steps so far will have been paid for.
    Duration total_pause = {};
  };

  // Returns how many threads the work may keep busy, or nullopt if there is no limit.
  std::optional<double> ShareOf(Work work, Instant now) const REQUIRES(mutex_);

  const Clock& clock_;
  const double cpus_;
  mutable Mutex mutex_;
  Conditions conditions_ GUARDED_BY(mutex_);
  std::array<Account, kAllWork.size()> accounts_ GUARDED_BY(mutex_);  // The index is a Work.
};

}  // namespace rutile::admission
