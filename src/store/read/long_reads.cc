#include "store/read/long_reads.h"

#include <fmt/core.h>

#include <string>
#include <utility>

#include "base/exceptions.h"
#include "store/busy_backoff.h"

namespace rutile::store {

class LongReads::Duty {
 public:
  explicit Duty(LongReads& reads) : reads_(&reads) {}
  Duty(Duty&& other) noexcept : reads_(std::exchange(other.reads_, nullptr)) {}
  Duty& operator=(Duty&&) = delete;
  ~Duty() {
    if (reads_ != nullptr) reads_->DropAll();
  }

  void operator()() { std::exchange(reads_, nullptr)->TakeTurn(); }

 private:
  LongReads* reads_;
};

void LongReads::Add(Read read, const ReadTurn& first) {
  Waiting waiting{.read = std::move(read)};
  std::optional<QuotaCharge> place = QuotaCharge::Try(reads_, 1);
  std::optional<RegionError> refusal;
  if (!place) {
    refusal =
        ServerIsBusy{.reason = fmt::format("there are {} long reads under way", options_.max_reads),
                     .backoff = kBusyBackoff};
  } else {
    waiting.place = *std::move(place);
    refusal = Charge(waiting, first);
  }
  if (refusal) return waiting.read.reader(nullptr, &*refusal);
  Enqueue(std::move(waiting));
}

void LongReads::Enqueue(Waiting waiting) {
  const AbortOnException guard("queueing a long read");
  {
    MutexLock lock(mutex_);
    waiting_.push_back(std::move(waiting));
    if (std::exchange(has_duty_, true)) return;
  }
  executor_.Post(Duty(*this));
}

void LongReads::TakeTurn() {
  // An exception destroys the reader, which fails its call. The other reads continue.
  static_cast<void>(CatchExceptions("serving a long read", [this] {
    Waiting next;
    {
      MutexLock lock(mutex_);
      next = std::move(waiting_.front());
      waiting_.pop_front();
    }
    Read& read = next.read;
    ReadTurn turn(options_.turn, ReadTurn::Kind::kFurther);
    std::optional<RegionError> refusal;
    if (read.deadline && clock_.Now() >= *read.deadline) {
      refusal = TimeIsUp();
    } else {
      const ReadView view{
          .snapshot = *read.snapshot, .region = *read.region, .turn = &turn, .answer = read.answer};
      read.reader(&view, nullptr);
      if (turn.goes_on()) refusal = Charge(next, turn);
    }
    if (refusal) {
      read.reader(nullptr, &*refusal);
    } else if (turn.goes_on()) {
      MutexLock lock(mutex_);
      waiting_.push_back(std::move(next));
    }
  }));
  {
    MutexLock lock(mutex_);
    has_duty_ = !waiting_.empty();
    if (!has_duty_) return;
  }
  // What else the executor has to do comes in between.
  executor_.Post(Duty(*this));
}

std::optional<RegionError> LongReads::Charge(Waiting& waiting, const ReadTurn& turn) {
  const std::size_t bytes = waiting.answer.bytes() + turn.kept_bytes();
  if (bytes > options_.max_answer_bytes) {
    return AnswerTooLarge{.region = waiting.read.region->id,
                          .limit_bytes = options_.max_answer_bytes};
  }
  if (!waiting.answer.TryGrow(answers_, turn.kept_bytes())) {
    return ServerIsBusy{.reason = fmt::format("the answers of long reads take {} of {} bytes",
                                              answers_.used_bytes(), options_.max_bytes),
                        .backoff = kBusyBackoff};
  }
  return std::nullopt;
}

void LongReads::DropAll() {
  std::deque<Waiting> dropped;  // Goes after the lock: whoever is told may want it.
  MutexLock lock(mutex_);
  dropped.swap(waiting_);
  has_duty_ = false;
}

}  // namespace rutile::store
