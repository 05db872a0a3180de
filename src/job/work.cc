#include "job/work.h"

#include <algorithm>
#include <vector>

#include "base/exceptions.h"

namespace rutile::job {
namespace {

constexpr Duration kTickInterval = Milliseconds(200);
constexpr Duration kCheckpointInterval = Seconds(1);

}  // namespace

void WorkRunner::Record(Status status) {
  if (!status.ok() && !has_failed_.exchange(true)) error_ = std::move(status);
}

Status WorkRunner::Run(std::size_t count, const std::function<Status(std::size_t)>& task,
                       const std::function<Status()>& checkpoint) {
  RUTILE_RETURN_IF_ERROR(process_.CheckStop());
  const std::shared_ptr<Event> ended = process_.NewEvent();
  std::atomic<std::size_t> next = 0, running = std::min(count, options_.threads);
  std::vector<Process::Thread> threads(running);
  for (Process::Thread& thread : threads) {
    thread = process_.StartThread(/*is_worker=*/true, [&] {
      for (std::size_t i = next++; i < count && !has_failed_; i = next++) {
        Record(CatchExceptions("running a job", [&] { Record(task(i)); }));
      }
      if (--running == 0) ended->Set();
    });
  }
  for (Instant checkpoint_due = {}; count > 0 && !ended->Wait(kTickInterval);) {
    Record(process_.CheckStop());
    Record(options_.check());
    const Instant now = process_.Now();
    if (now >= checkpoint_due) {
      Record(checkpoint());
      checkpoint_due = now + std::max(kCheckpointInterval, 10 * (process_.Now() - now));
    }
    const double fraction =
        static_cast<double>(weight_) / std::max(static_cast<double>(total_), 1.0);
    options_.on_progress({.phase = phase_,
                          .fraction = std::min(fraction, 0.99),
                          .bytes = bytes_,
                          .elapsed = now - began_});
  }
  threads.clear();
  if (has_failed_) Record(checkpoint());
  return error_;
}

Status WorkRunner::ReportProgress(std::uint64_t weight, std::uint64_t bytes) {
  weight_ += weight;
  const std::uint64_t so_far = bytes_ += bytes;
  if (options_.bytes_per_second > 0) {
    const Instant due =
        began_ + Milliseconds(static_cast<std::int64_t>(so_far * 1000 / options_.bytes_per_second));
    while (!has_failed_ && process_.Now() < due) {
      Record(process_.Sleep(std::min(due - process_.Now(), kTickInterval)));
    }
  }
  return has_failed_ ? Status(Code::kUnavailable, "another task has failed") : Status();
}

}  // namespace rutile::job
