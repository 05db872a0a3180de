#include "store/read/long_reads.h"

#include <fmt/core.h>

#include <string>
#include <utility>

#include "base/exceptions.h"
#include "store/busy_backoff.h"

namespace rutile::store {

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
  Waiting waiting{.read = std::move(read)};
  std::optional<QuotaCharge> slot = QuotaCharge::Try(reads_, 1);
  std::optional<RegionError> error;
  if (!slot) {
    error = ServerIsBusy{.reason = fmt::format("{} long reads are in progress", options_.max_reads),
                         .backoff = kBusyBackoff};
  } else {
    waiting.slot = *std::move(slot);
    error = Charge(waiting, first);
  }
  if (error) return waiting.read.reader(nullptr, &*error);
  Enqueue(std::move(waiting));
}

void LongReads::Enqueue(Waiting waiting) {
  const AbortOnException guard("queueing a long read");
  {
    MutexLock lock(mutex_);
    waiting_.push_back(std::move(waiting));
    if (std::exchange(is_scheduled_, true)) return;
  }
  executor_.Post(SliceTask(*this));
}

void LongReads::RunNextSlice() {
  // An exception destroys the reader, which fails its call. The other reads continue.
  static_cast<void>(CatchExceptions("serving a long read", [this] {
    Waiting next;
    {
      MutexLock lock(mutex_);
      next = std::move(waiting_.front());
      waiting_.pop_front();
    }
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
      read.reader(nullptr, &*error);
    } else if (time_slice.has_yielded()) {
      MutexLock lock(mutex_);
      waiting_.push_back(std::move(next));
    }
  }));
  {
    MutexLock lock(mutex_);
    is_scheduled_ = !waiting_.empty();
    if (!is_scheduled_) return;
  }
  // Posting each slice separately lets the executor's other tasks run in between.
  executor_.Post(SliceTask(*this));
}

std::optional<RegionError> LongReads::Charge(Waiting& waiting, const TimeSlice& time_slice) {
  const std::size_t bytes = waiting.response.bytes() + time_slice.response_bytes();
  if (bytes > options_.max_response_bytes) {
    return ResponseTooLarge{.region = waiting.read.region->id,
                            .limit_bytes = options_.max_response_bytes};
  }
  if (!waiting.response.TryGrow(responses_, time_slice.response_bytes())) {
    return ServerIsBusy{.reason = fmt::format("the responses of long reads use {} of {} bytes",
                                              responses_.used_bytes(), options_.max_bytes),
                        .backoff = kBusyBackoff};
  }
  return std::nullopt;
}

void LongReads::DropAll() {
  // This is destroyed after the lock is released, because a reader's destructor may need the lock.
  std::deque<Waiting> dropped;
  MutexLock lock(mutex_);
  dropped.swap(waiting_);
  is_scheduled_ = false;
}

}  // namespace rutile::store
