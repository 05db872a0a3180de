#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <string_view>
#include <utility>

#include "base/mutex.h"
#include "base/status.h"
#include "base/token_bucket.h"
#include "job/process.h"
#include "job/progress.h"

namespace rutile::job {

struct WorkOptions {
  Process* process = &ThisProcess();
  std::size_t threads = 4;
  std::uint64_t bytes_per_second = 0;  // The rate limit. Zero means unlimited.
  // These two are called several times a second, on the thread that runs the work. An error from
  // `check`, such as a lost GC barrier, ends the work.
  std::function<Status()> check = [] { return Status(); };
  std::function<void(const Progress&)> on_progress = [](const Progress&) {};
  OnNote on_note = IgnoreNote;
};

// Runs one phase of a job as tasks on worker threads. It limits their combined rate, reports their
// progress, decides when to save the checkpoint, and stops them when the job is interrupted.
//
// One thread calls Run(); the tasks call ReportProgress() concurrently.
class WorkRunner {
 public:
  // `total` is the expected sum of all weights passed to ReportProgress().
  WorkRunner(WorkOptions options, std::uint64_t total, std::string_view phase = {});

  // Runs `task` for each index below `count`, starting them in order. After an error it starts no
  // more, and returns that error once all running tasks have ended.
  //
  // `checkpoint` saves what the tasks have completed. It runs on this thread: each second unless
  // that would take a tenth of the time, and after an error.
  Status Run(
      std::size_t count, const std::function<Status(std::size_t)>& task,
      const std::function<Status()>& checkpoint = [] { return Status(); });

  // Records that a task has completed `weight` and transferred `bytes`, and sleeps as the rate
  // limit requires. Returns an error if the work has failed; the task must then return it.
  Status ReportProgress(std::uint64_t weight, std::uint64_t bytes);

 private:
  void Record(Status status);
  // Takes `bytes` from the rate limit, and returns when the caller may continue.
  Instant Charge(std::uint64_t bytes);

  const WorkOptions options_;
  Process& process_ = *options_.process;
  const std::uint64_t total_;
  const std::string_view phase_;
  const Instant began_ = process_.Now();
  std::atomic<std::uint64_t> weight_ = 0;  // The sum of the weights reported so far.
  std::atomic<std::uint64_t> bytes_ = 0;
  std::atomic<bool> has_failed_ = false;
  Status error_;  // Only the thread that sets `has_failed_` writes it.
  Mutex mutex_;
  TokenBucket bucket_ GUARDED_BY(mutex_);
};

}  // namespace rutile::job
