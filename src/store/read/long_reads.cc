#include "store/read/long_reads.h"

#include <fmt/core.h>

#include <algorithm>
#include <string>
#include <utility>

#include "base/exceptions.h"
#include "store/busy_backoff.h"

namespace rutile::store {
namespace {

constexpr Duration kMinPause = Microseconds(100);
// A finished response is copied once more, into its message.
constexpr std::size_t kResponseCopies = 2;

// Returns the error for a read that the queue has no room for.
RegionError RejectLongRead(const LongReads::Read& read, std::string reason, Duration wait = {}) {
  if (admission::Tenant* tenant = read.requester.tenant) {
    tenant->CountRejected(admission::Throttle::kLongReads);
  }
  return ServerIsBusy{.reason = std::move(reason), .backoff = kBusyBackoff, .estimated_wait = wait};
}

}  // namespace

class LongReads::SliceTask {
 public:
  explicit SliceTask(LongReads& reads) : reads_(&reads) {}
  SliceTask(SliceTask&& other) noexcept : reads_(std::exchange(other.reads_, nullptr)) {}
  SliceTask& operator=(SliceTask&&) = delete;
  ~SliceTask() {
    if (reads_ != nullptr) reads_->DropAll();
  }

  void operator()() { std::exchange(reads_, nullptr)->RunNextSlice(); }

 private:
  LongReads* reads_;
};

void LongReads::Add(Read read, const TimeSlice& first) {
  Waiting waiting{.response = {quotas_->responses, options_.idle_memory, kResponseCopies},
                  .read = std::move(read)};
  std::optional<RegionError> error = CheckWait(waiting.read);
  if (!error) error = TakeSlot(waiting);
  if (!error) error = Charge(waiting, first);
  if (error) return waiting.read.reader(nullptr, &*error);
  Enqueue(std::move(waiting));
}

std::optional<RegionError> LongReads::CheckWait(const Read& read) const {
  if (read.busy_threshold == Duration::zero()) return std::nullopt;
  const MutexLock lock(mutex_);
  const auto time_of = [each = slice_time_](std::size_t slices) {
    return each * static_cast<Duration::rep>(slices);
  };
  if (time_of(waiting_.size()) <= read.busy_threshold) return std::nullopt;
  const Duration wait = time_of(waiting_.CountAhead(read.requester, 1));
  if (wait <= read.busy_threshold) return std::nullopt;
  return RejectLongRead(read, "the estimated wait exceeds the request's busy threshold", wait);
}

std::optional<RegionError> LongReads::TakeSlot(Waiting& waiting) {
  const std::size_t limit = LimitFor(waiting.read.requester.level, options_.max_reads);
  if (std::optional<QuotaCharge> slot = QuotaCharge::Try(quotas_->reads, 1, limit)) {
    waiting.slot = *std::move(slot);
    return std::nullopt;
  }
  std::optional<Waiting> evicted;
  {
    const MutexLock lock(mutex_);
    evicted = waiting_.EvictFor(waiting.read.requester);
  }
  const RegionError error = RejectLongRead(evicted ? evicted->read : waiting.read,
                                           fmt::format("{} long reads are in progress", limit));
  if (!evicted) return error;
  waiting.slot = std::move(evicted->slot);
  evicted->read.reader(nullptr, &error);
  return std::nullopt;
}

void LongReads::Enqueue(Waiting waiting) {
  const AbortOnException guard("queueing a long read");
  const admission::Requester who = waiting.read.requester;
  {
    const MutexLock lock(mutex_);
    if (!waiting_.empty() && who.tenant != nullptr) {
      who.tenant->CountDelayed(admission::Throttle::kLongReads);
    }
    waiting_.Push(who, 1, std::move(waiting));
    if (std::exchange(is_scheduled_, true)) return;
  }
  executor_.Post(SliceTask(*this));
}

void LongReads::RunNextSlice() {
  const Instant began = clock_.Now();
  bool has_run = false;
  // An exception destroys the reader, which fails its call. The other reads continue.
  static_cast<void>(CatchExceptions("serving a long read", [this, &has_run] {
    Waiting next;
    {
      const MutexLock lock(mutex_);
      if (!finishing_ && waiting_.empty()) return;
      next = finishing_ ? *std::exchange(finishing_, std::nullopt) : waiting_.Pop();
    }
    has_run = true;
    RunSlice(std::move(next));
  }));
  const Duration spent = clock_.Now() - began;
  const Duration pause =
      pacer_ != nullptr && has_run ? pacer_->Charge(admission::Work::kLongRead, began) : Duration();
  {
    const MutexLock lock(mutex_);
    slice_time_ += (spent + pause - slice_time_) / 8;
    // The pause also follows the last slice, or reads that come one by one would have no limit.
    is_scheduled_ = finishing_ || !waiting_.empty() || pause >= kMinPause;
    if (!is_scheduled_) return;
  }
  // Posting each slice separately lets the executor's other tasks run in between.
  if (pause < kMinPause) return executor_.Post(SliceTask(*this));
  executor_.PostAfter(pause, SliceTask(*this));
}

void LongReads::RunSlice(Waiting next) {
  Read& read = next.read;
  TimeSlice time_slice(options_.time_slice, TimeSlice::Kind::kSubsequent);
  std::optional<RegionError> error;
  if (read.deadline && clock_.Now() >= *read.deadline) {
    error = DeadlineExceededError();
  } else {
    const ReadView view{.snapshot = *read.snapshot,
                        .region = *read.region,
                        .time_slice = &time_slice,
                        .admission_response = read.admission_response};
    read.reader(&view, nullptr);
    if (time_slice.has_yielded()) error = Charge(next, time_slice);
  }
  if (error) {
    next.response.Reset();  // The client's next read must not find the memory still taken.
    return read.reader(nullptr, &*error);
  }
  if (!time_slice.has_yielded()) return;
  const admission::Requester who = read.requester;
  const MutexLock lock(mutex_);
  if (time_slice.response_bytes() > 0 && response_bytes() > options_.max_bytes / 2) {
    finishing_ = std::move(next);
  } else {
    waiting_.Push(who, 1, std::move(next));
  }
}

std::optional<RegionError> LongReads::Charge(Waiting& waiting, const TimeSlice& time_slice) {
  const std::size_t bytes = waiting.response.bytes() + time_slice.response_bytes();
  std::size_t limit = options_.max_response_bytes;
  if (options_.idle_memory != nullptr && bytes > options_.max_bytes) {
    limit = std::min(limit, options_.max_bytes + waiting.response.MaxBorrowedBytes());
  }
  if (bytes > limit)
    return ResponseTooLarge{.region = waiting.read.region->id, .limit_bytes = limit};
  if (!waiting.response.TryGrow(time_slice.response_bytes())) {
    return RejectLongRead(waiting.read,
                          fmt::format("the responses of long reads use {} of {} bytes",
                                      response_bytes(), options_.max_bytes));
  }
  return std::nullopt;
}

void LongReads::DropAll() {
  // These are destroyed after the lock is released, because a reader's destructor may need it.
  admission::FairQueue<Waiting> dropped;
  std::optional<Waiting> finishing;
  const MutexLock lock(mutex_);
  std::swap(dropped, waiting_);
  finishing.swap(finishing_);
  is_scheduled_ = false;
}

}  // namespace rutile::store
