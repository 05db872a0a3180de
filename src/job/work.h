#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>

#include "base/status.h"
#include "base/time.h"
#include "env/posix/posix_clock.h"

namespace rutile::backup {

struct Progress {
  double fraction = 0;  // An estimate, from 0 to 1.
  std::uint64_t bytes = 0;
  Duration elapsed = {};
};

struct WorkOptions {
  std::size_t threads = 4;
  std::uint64_t bytes_per_second = 0;  // The rate limit. Zero means unlimited.
  // Both callbacks run on the caller's thread. `on_progress` is called several times a second, and
  // `on_note` with each message for the operator.
  std::function<void(const Progress&)> on_progress = [](const Progress&) {};
  std::function<void(const std::string&)> on_note = [](const std::string&) {};
};

// Runs jobs on a set of low-priority threads, limits their combined rate, and reports their
// progress. One thread calls Run(); the jobs call ReportProgress() concurrently.
class WorkRunner {
 public:
  // `total` is the expected sum of all weights passed to ReportProgress(). `options` is copied.
  WorkRunner(const WorkOptions& options, std::uint64_t total)
      : options_(options), total_(total), began_(clock_.Now()) {}

  // Runs `job` for each index below `count`, starting them in order. Meanwhile calls `on_tick` on
  // this thread several times a second. After an error from either, starts no more jobs. Returns
  // the first error once all running jobs have ended.
  Status Run(
      std::size_t count, const std::function<Status(std::size_t)>& job,
      const std::function<Status()>& on_tick = [] { return Status(); });
  // Records that a job has completed `weight` and transferred `bytes`, and sleeps as the rate limit
  // requires. Returns an error if another job has failed; the caller must then return it.
  Status ReportProgress(std::uint64_t weight, std::uint64_t bytes);

 private:
  const WorkOptions options_;
  const posix::PosixClock clock_;
  const std::uint64_t total_;  // The sum of weights at which the work is complete.
  const Instant began_;
  std::atomic<std::uint64_t> weight_ = 0;  // The sum of the weights reported so far.
  std::atomic<std::uint64_t> bytes_ = 0;
  std::atomic<bool> has_failed_ = false;
};

}  // namespace rutile::backup
