#include "api/br/restore/download_queue.h"

#include <algorithm>
#include <utility>

#include "base/exceptions.h"

namespace rutile::br {
namespace {

// A waiting download notices within this time that the limit has changed or expired.
constexpr Duration kLimitPollInterval = Milliseconds(100);
// A file of unknown length is charged as one of TiKV's regions, compressed.
constexpr std::uint64_t kUsualFileBytes = std::uint64_t{64} << 20;

}  // namespace

// Belongs to a posted job or timer. It advances the queue when that task is destroyed, so waiting
// jobs are also released if a stopping executor drops the task.
class DownloadQueue::Turn {
 public:
  // `worker` is null for a timer.
  Turn(std::shared_ptr<DownloadQueue> queue, Executor* worker, QuotaCharge file = {})
      : queue_(std::move(queue)), worker_(worker), file_(std::move(file)) {}
  ~Turn() {
    file_.Reset();
    queue_->EndTurn(worker_, unexpected_bytes_);
  }
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;

  void Run(Job job) {
    // The exception is logged, and destroying the job fails its call.
    static_cast<void>(CatchExceptions("downloading a backup file", [&] {
      unexpected_bytes_ = std::max(job.run(), job.expected_bytes) - job.expected_bytes;
    }));
  }

 private:
  const std::shared_ptr<DownloadQueue> queue_;
  Executor* const worker_;
  QuotaCharge file_;
  std::uint64_t unexpected_bytes_ = 0;
};

DownloadQueue::DownloadQueue(std::vector<Executor*> workers,
                             const admission::BackgroundPacer& pacer, std::size_t memory_bytes,
                             const std::atomic<bool>& is_serving)
    : pacer_(pacer), files_(memory_bytes), is_serving_(is_serving), idle_(std::move(workers)) {}

bool DownloadQueue::TryAdd(Job& job) {
  {
    MutexLock lock(mutex_);
    if (waiting_.size() >= kMaxWaiting) return false;
    waiting_.push_back(std::move(job));
  }
  StartJobs();
  return true;
}

Status DownloadQueue::SetLimit(const std::string& task, std::uint64_t bytes_per_second,
                               std::uint64_t ttl_seconds) {
  MutexLock lock(mutex_);
  return limiter_.SetLimit(task, bytes_per_second, ttl_seconds, pacer_.Now());
}

void DownloadQueue::StartJobs() {
  while (is_serving_) {
    if (!StartNext()) return;
  }
  std::deque<Job> dropped;  // They are destroyed after the lock is released.
  MutexLock lock(mutex_);
  dropped.swap(waiting_);
  is_first_charged_ = false;
}

bool DownloadQueue::StartNext() {
  Executor* worker = nullptr;
  Duration delay = {};
  Job job;
  QuotaCharge file;
  {
    MutexLock lock(mutex_);
    if (waiting_.empty() || idle_.empty() || has_timer_) return false;
    const Instant now = pacer_.Now();
    if (!std::exchange(is_first_charged_, true)) {
      limiter_.Charge(waiting_.front().expected_bytes, now);
    }
    delay = std::max(limiter_.Delay(now), pacer_.RemainingPause(admission::Work::kDownload));
    worker = idle_.back();
    has_timer_ = delay > Duration();
    if (!has_timer_) {
      const std::uint64_t bytes = waiting_.front().expected_bytes;
      if (!file.TryGrow(files_, bytes != 0 ? bytes : kUsualFileBytes)) return false;
      idle_.pop_back();
      job = std::move(waiting_.front());
      waiting_.pop_front();
      is_first_charged_ = false;
    }
  }
  if (delay > Duration()) {
    worker->PostAfter(
        std::min(delay, kLimitPollInterval),
        [turn = std::make_unique<Turn>(shared_from_this(), nullptr)]() mutable { turn = nullptr; });
    return false;
  }
  worker->Post([turn = std::make_unique<Turn>(shared_from_this(), worker, std::move(file)),
                job = std::move(job)]() mutable {
    turn->Run(std::move(job));
    turn = nullptr;
  });
  return true;
}

void DownloadQueue::EndTurn(Executor* worker, std::uint64_t unexpected_bytes) {
  {
    MutexLock lock(mutex_);
    if (worker == nullptr) {
      has_timer_ = false;
    } else {
      idle_.push_back(worker);
      limiter_.Charge(unexpected_bytes, pacer_.Now());
    }
  }
  StartJobs();
}

}  // namespace rutile::br
