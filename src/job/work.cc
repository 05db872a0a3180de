#include "job/work.h"

#include <algorithm>
#include <condition_variable>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

#include "base/exceptions.h"
#include "env/posix/thread_priority.h"

namespace rutile::backup {
namespace {

constexpr Duration kTickInterval = Milliseconds(200);
constexpr int kNice = 10;

}  // namespace

Status WorkRunner::Run(std::size_t count, const std::function<Status(std::size_t)>& job,
                       const std::function<Status()>& on_tick) {
  std::mutex mutex;
  std::condition_variable ended;
  // `mutex` guards `first_error` and `running`.
  Status first_error;
  std::size_t running = std::min(count, options_.threads);
  const auto record_status = [&](Status status) {
    const std::lock_guard lock(mutex);
    if (!status.ok() && !has_failed_.exchange(true)) first_error = std::move(status);
  };
  std::atomic<std::size_t> next = 0;
  std::vector<std::jthread> threads(running);
  for (std::jthread& thread : threads) {
    thread = std::jthread([&] {
      posix::RunInBackground(kNice);  // The command often runs beside a node.
      for (std::size_t i = next++; i < count && !has_failed_; i = next++) {
        record_status(CatchExceptions("running a backup job", [&] { record_status(job(i)); }));
      }
      const std::lock_guard lock(mutex);
      if (--running == 0) ended.notify_one();
    });
  }
  std::unique_lock lock(mutex);
  while (!ended.wait_for(lock, kTickInterval, [&] { return running == 0; })) {
    lock.unlock();
    record_status(on_tick());
    const double fraction =
        static_cast<double>(weight_) / static_cast<double>(std::max<std::uint64_t>(total_, 1));
    options_.on_progress(
        {.fraction = std::min(fraction, 0.99), .bytes = bytes_, .elapsed = clock_.Now() - began_});
    lock.lock();
  }
  return first_error;
}

Status WorkRunner::ReportProgress(std::uint64_t weight, std::uint64_t bytes) {
  weight_ += weight;
  const std::uint64_t so_far = bytes_ += bytes;
  if (options_.bytes_per_second > 0) {
    const Instant due =
        began_ + Milliseconds(static_cast<std::int64_t>(so_far * 1000 / options_.bytes_per_second));
    while (!has_failed_ && clock_.Now() < due) {
      std::this_thread::sleep_for(std::min(due - clock_.Now(), kTickInterval));
    }
  }
  return has_failed_ ? Status(Code::kUnavailable, "another job has failed") : Status();
}

}  // namespace rutile::backup
