#include "job/work.h"

#include <algorithm>
#include <vector>

#include "base/exceptions.h"

namespace rutile::job {
namespace {

constexpr Duration kTickInterval = Milliseconds(200);
constexpr Duration kCheckpointInterval = Seconds(1);
// A job that has been held up may catch up by this much, however long the outage was.
constexpr Duration kRateBurst = Seconds(1);

}  // namespace

WorkRunner::WorkRunner(WorkOptions options, std::uint64_t total, std::string_view phase)
    : options_(std::move(options)),
      total_(total),
      phase_(phase),
      bucket_(kRateBurst, /*initial=*/0) {
  bucket_.Refill(began_, static_cast<double>(options_.bytes_per_second));
}

Instant WorkRunner::Charge(std::uint64_t bytes) {
  MutexLock lock(mutex_);
  const Instant now = process_.Now();
  bucket_.Refill(now, bucket_.rate());
  bucket_.Take(static_cast<double>(bytes));
  return now + bucket_.TimeFor(0);
}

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
  bytes_ += bytes;
  if (options_.bytes_per_second > 0) {
    const Instant due = Charge(bytes);
    while (!has_failed_ && process_.Now() < due) {
      Record(process_.Sleep(std::min(due - process_.Now(), kTickInterval)));
    }
  }
  return has_failed_ ? Status(Code::kUnavailable, "another task has failed") : Status();
}

}  // namespace rutile::job
