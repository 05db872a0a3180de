#include "backup/work.h"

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

constexpr Duration kTendEvery = Milliseconds(200);
constexpr int kNice = 10;

}  // namespace

Status Work::Run(std::size_t count, const std::function<Status(std::size_t)>& job,
                 const std::function<Status()>& tend) {
  std::mutex mutex;
  std::condition_variable ended;
  Status first_error;                                       // Guarded by the mutex,
  std::size_t running = std::min(count, options_.threads);  // as is this.
  const auto take = [&](Status status) {
    const std::lock_guard lock(mutex);
    if (!status.ok() && !has_failed_.exchange(true)) first_error = std::move(status);
  };
  std::atomic<std::size_t> next = 0;
  std::vector<std::jthread> threads(running);
  for (std::jthread& thread : threads) {
    thread = std::jthread([&] {
      posix::RunInBackground(kNice);  // The command often runs beside a node.
      for (std::size_t i = next++; i < count && !has_failed_; i = next++) {
        take(CatchExceptions("working on a part of a backup", [&] { take(job(i)); }));
      }
      const std::lock_guard lock(mutex);
      if (--running == 0) ended.notify_one();
    });
  }
  std::unique_lock lock(mutex);
  while (!ended.wait_for(lock, kTendEvery, [&] { return running == 0; })) {
    lock.unlock();
    take(tend());
    const double fraction =
        static_cast<double>(weight_) / static_cast<double>(std::max<std::uint64_t>(total_, 1));
    options_.on_progress(
        {.fraction = std::min(fraction, 0.99), .bytes = bytes_, .elapsed = clock_.Now() - began_});
    lock.lock();
  }
  return first_error;
}

Status Work::Step(std::uint64_t weight, std::uint64_t bytes) {
  weight_ += weight;
  const std::uint64_t so_far = bytes_ += bytes;
  if (options_.bytes_a_second > 0) {
    const Instant due =
        began_ + Milliseconds(static_cast<std::int64_t>(so_far * 1000 / options_.bytes_a_second));
    while (!has_failed_ && clock_.Now() < due) {
      std::this_thread::sleep_for(std::min(due - clock_.Now(), kTendEvery));
    }
  }
  return has_failed_ ? Status(Code::kUnavailable, "another job has failed") : Status();
}

}  // namespace rutile::backup
