#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <string>
#include <vector>

#include "admission/background_pacer.h"
#include "api/br/restore/download_limiter.h"
#include "base/mutex.h"
#include "base/quota.h"
#include "base/status.h"
#include "base/task.h"
#include "env/env.h"

namespace rutile::br {

// Starts downloads in the order of their arrival, each when a worker is idle, its file fits into
// memory, and the speed limit and the pacer allow it. A worker never waits for any of these.
//
// Thread-safe. Create it with std::make_shared.
class DownloadQueue : public std::enable_shared_from_this<DownloadQueue> {
 public:
  static constexpr std::size_t kMaxWaiting = 1024;

  struct Job {
    std::uint64_t expected_bytes = 0;
    // Runs on a worker, and returns the number of bytes that it has downloaded. It is destroyed
    // without being run if the queue is full or the node stops.
    UniqueFunction<std::uint64_t()> run = {};
  };

  // The arguments outlive the object's tasks. `is_serving` must be false before the workers stop.
  DownloadQueue(std::vector<Executor*> workers, const admission::BackgroundPacer& pacer,
                std::size_t memory_bytes, const std::atomic<bool>& is_serving);

  // Takes the job, or leaves it alone and returns false if the queue is full.
  bool TryAdd(Job& job);
  // See DownloadLimiter::SetLimit().
  Status SetLimit(const std::string& task, std::uint64_t bytes_per_second,
                  std::uint64_t ttl_seconds);

 private:
  class Turn;

  // Starts the jobs that may start, or drops all of them if the node is stopping.
  void StartJobs();
  // Posts one job or timer. Returns whether it was a job.
  bool StartNext();
  void EndTurn(Executor* worker, std::uint64_t unexpected_bytes);

  const admission::BackgroundPacer& pacer_;
  MemoryQuota files_;  // A file that exceeds it is downloaded alone.
  const std::atomic<bool>& is_serving_;
  Mutex mutex_;
  std::vector<Executor*> idle_ GUARDED_BY(mutex_);
  // Invariant: while jobs wait, a Turn exists, or a call of StartJobs() is under way.
  std::deque<Job> waiting_ GUARDED_BY(mutex_);
  DownloadLimiter limiter_ GUARDED_BY(mutex_);
  bool is_first_charged_ GUARDED_BY(mutex_) = false;
  bool has_timer_ GUARDED_BY(mutex_) = false;
};

}  // namespace rutile::br
