#include <algorithm>
#include <deque>
#include <iterator>
#include <optional>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "base/entry_limits.h"
#include "base/mutex.h"
#include "env/handoff_batch.h"
#include "wal/wal.h"

// Implements LogWriter, the group commit queue that is declared in wal.h.
namespace rutile::wal {
namespace {

// The delay before retrying after a resource shortage. Writes that have space never wait for it.
constexpr Duration kSpaceRetryInterval = Milliseconds(100);
// A batch reserves memory for at most this many writes, because it may take only part of a backlog.
constexpr std::size_t kMaxReservedWrites = 256;

std::size_t EstimateSize(const RegionWrite& write) {
  std::size_t bytes = 64;  // The approximate overhead of its item and batch header.
  if (write.state) bytes += write.state->size();
  return bytes + write.slice.size_bytes();
}

// A write that only compacts durable entries may overtake earlier writes of its region.
bool IsCompactionOnly(const RegionWrite& write) {
  return write.compact && write.slice.empty() && !write.state && !write.reset && !write.truncate &&
         !write.clean;
}

}  // namespace

// The state and logic of a LogWriter. Submit() appends to `pending_` from any thread and posts
// Run() to the log executor, which writes and syncs one batch at a time. Posted tasks hold a
// shared_ptr to the queue and stop using the Wal after Close().
class LogWriter::Queue : public std::enable_shared_from_this<LogWriter::Queue> {
 public:
  Queue(Wal& wal, Executor& executor, const Clock& clock, const Options& options,
        OnFailure on_failure, OnBatch on_batch)
      : wal_(wal),
        executor_(executor),
        clock_(clock),
        options_(options),
        on_failure_(std::move(on_failure)),
        on_batch_(std::move(on_batch)) {}

  void Submit(RegionWrite&& write, Task done) {
    Pending pending{.write = std::move(write), .done = std::move(done), .since = clock_.Now()};
    pending.bytes = EstimateSize(pending.write);
    bool post = false;
    {
      MutexLock lock(mutex_);
      if (closed_) return;
      pending_bytes_ += pending.bytes;
      pending_.push_back(std::move(pending));
      post = !std::exchange(scheduled_, true);
    }
    if (post) Schedule();
  }

  std::size_t pending_bytes() const {
    MutexLock lock(mutex_);
    return pending_bytes_;
  }

  Duration LongestWait() const {
    MutexLock lock(mutex_);
    if (!writing_since_ && pending_.empty()) return {};
    const Instant since = writing_since_ ? *writing_since_ : pending_.front().since;
    // Submit() reads the clock before it takes the lock, so clamp the result at zero.
    return std::max(clock_.Now() - std::max(since, large_write_end_), Duration(0));
  }

  Status space() const {
    MutexLock lock(mutex_);
    return space_;
  }

  // Drops all pending writes without completing them, and ignores later ones.
  void Close() {
    std::deque<Pending> dropped;
    MutexLock lock(mutex_);
    closed_ = true;
    writing_since_.reset();
    dropped.swap(pending_);
    pending_bytes_ = 0;
  }

  void AwaitRunningTask() { MutexLock lock(task_mutex_); }

 private:
  struct Pending {
    RegionWrite write = {};
    Task done = {};
    Instant since = {};
    std::size_t bytes = 0;
  };

  template <void (Queue::*Step)()>
  Task AsTask() {
    return [self = shared_from_this()] {
      MutexLock running(self->task_mutex_);
      (*self.*Step)();
    };
  }

  void Schedule() { executor_.Post(AsTask<&Queue::Run>()); }

  // Writes and syncs one batch of the pending writes, up to max_batch_bytes.
  void Run() {
    std::vector<Pending> batch = TakeBatch();
    if (batch.empty()) return;
    const Instant start = clock_.Now();
    BatchReport report{.writes = batch.size(), .oldest_wait = start - batch.front().since};
    for (const Pending& pending : batch) report.bytes += pending.bytes;
    if (on_batch_) report.regions = CountRegions(batch);
    if (Status status = WriteAll(batch); !status.ok()) {
      if (!IsRetryableError(status)) return Fail(status);
      return WaitForSpace(std::move(batch), status);
    }
    // The measured time includes the write, which only reaches the page cache.
    if (Status status = wal_.Sync(); !status.ok()) return Fail(status);
    report.sync_time = clock_.Now() - start;
    Finish(batch, report.bytes);
    if (on_batch_) on_batch_(report);
    PrefillAndSchedulePurge();
    bool more = false;
    {
      MutexLock lock(mutex_);
      more = !pending_.empty() && !closed_;
      scheduled_ = more;
    }
    if (more) Schedule();
  }

  static std::size_t CountRegions(const std::vector<Pending>& batch) {
    std::vector<RegionId> regions;
    regions.reserve(batch.size());
    for (const Pending& pending : batch) regions.push_back(pending.write.region);
    std::sort(regions.begin(), regions.end());
    return static_cast<std::size_t>(
        std::distance(regions.begin(), std::unique(regions.begin(), regions.end())));
  }

  std::vector<Pending> TakeBatch() {
    std::vector<Pending> batch;
    MutexLock lock(mutex_);
    batch.reserve(std::min(pending_.size(), kMaxReservedWrites));
    std::size_t bytes = 0;
    while (!pending_.empty() && !closed_) {
      bytes += pending_.front().bytes;
      if (bytes > options_.max_batch_bytes && !batch.empty()) break;
      if (!batch.empty() && RUTILE_BUGGIFY("buggify wal: a batch of one write")) break;
      batch.push_back(std::move(pending_.front()));
      pending_.pop_front();
    }
    if (batch.empty()) {
      scheduled_ = false;
    } else {
      writing_since_ = batch.front().since;
      const Duration allowance = LargeEntryAllowance(batch.front().bytes);
      if (allowance > Duration::zero() && space_.ok()) large_write_end_ = clock_.Now() + allowance;
    }
    return batch;
  }

  // Moves the writes out of `batch`, unless it fails.
  Status WriteAll(std::vector<Pending>& batch) {
    std::vector<RegionWrite> writes;
    writes.reserve(batch.size());
    for (Pending& pending : batch) writes.push_back(std::move(pending.write));
    Status status = wal_.Write(writes);
    if (status.ok()) return status;
    for (std::size_t i = 0; i < batch.size(); ++i) batch[i].write = std::move(writes[i]);
    return status;
  }

  // Completes the writes of a batch that has become durable.
  void Finish(std::vector<Pending>& batch, std::size_t bytes) {
    {
      MutexLock lock(mutex_);
      pending_bytes_ -= std::min(bytes, pending_bytes_);
      if (LargeEntryAllowance(bytes) > Duration::zero()) {
        large_write_end_ = std::min(large_write_end_, clock_.Now());
      }
      writing_since_.reset();
    }
    const HandoffBatch handoffs;
    for (Pending& pending : batch) {
      if (pending.done) pending.done();
    }
  }

  // Requeues a batch after a retryable error, tries to free space, and schedules a retry.
  void WaitForSpace(std::vector<Pending> batch, const Status& status) {
    std::vector<Pending> compactions;
    {
      MutexLock lock(mutex_);
      if (closed_) return;
      space_ = status;
      writing_since_.reset();
      pending_.insert(pending_.begin(), std::make_move_iterator(batch.begin()),
                      std::make_move_iterator(batch.end()));
      std::deque<Pending> rest;
      for (Pending& pending : pending_) {
        if (IsCompactionOnly(pending.write)) {
          compactions.push_back(std::move(pending));
        } else {
          rest.push_back(std::move(pending));
        }
      }
      pending_ = std::move(rest);
    }
    RUTILE_SOMETIMES(!compactions.empty(), "wal: compactions overtake writes that wait for space");
    if (Status reclaimed = ReclaimSpace(compactions); !reclaimed.ok()) return Fail(reclaimed);
    executor_.PostAfter(kSpaceRetryInterval, AsTask<&Queue::Run>());
  }

  // Writes the waiting compactions, and then purges the segments that they release.
  Status ReclaimSpace(std::vector<Pending>& compactions) {
    if (!compactions.empty()) {
      std::size_t bytes = 0;
      for (const Pending& pending : compactions) bytes += pending.bytes;
      Status status = WriteAll(compactions);
      if (status.ok()) {
        RUTILE_RETURN_IF_ERROR(wal_.Sync());
        Finish(compactions, bytes);
      } else if (IsRetryableError(status)) {
        MutexLock lock(mutex_);
        pending_.insert(pending_.end(), std::make_move_iterator(compactions.begin()),
                        std::make_move_iterator(compactions.end()));
      } else {
        return status;
      }
    }
    const Status status = wal_.Purge();
    return IsRetryableError(status) ? Status() : status;
  }

  // Continues preparing the next segment and updates `space_`. Returns false if the log has failed
  // permanently.
  bool Prefill() {
    const Status status = wal_.Prefill();
    const bool lacks_space = IsRetryableError(status);
    if (!status.ok() && !lacks_space) {
      Fail(status);
      return false;
    }
    {
      MutexLock lock(mutex_);
      space_ = status;
    }
    // While the node rejects writes, there may be no further batch to notice that space is
    // available again, so poll for it.
    if (lacks_space && !std::exchange(prefill_armed_, true)) {
      executor_.PostAfter(kSpaceRetryInterval, AsTask<&Queue::RetryPrefill>());
    }
    return true;
  }

  void RetryPrefill() {
    prefill_armed_ = false;
    {
      MutexLock lock(mutex_);
      if (closed_) return;
    }
    Prefill();
  }

  void PrefillAndSchedulePurge() {
    if (!Prefill()) return;
    if (wal_.NeedsPurge()) return ContinuePurgeAfter(Duration::zero());
    if (std::exchange(purge_armed_, true)) return;
    executor_.PostAfter(options_.purge_interval, AsTask<&Queue::PurgePeriodically>());
  }

  // The next batch schedules the next purge. An idle log has nothing new to purge.
  void PurgePeriodically() {
    purge_armed_ = false;
    Purge();
  }

  // Writes that have arrived run first.
  void ContinuePurgeAfter(Duration delay) {
    if (std::exchange(is_purge_continuing_, true)) return;
    if (delay == Duration::zero()) return executor_.Post(AsTask<&Queue::ContinuePurge>());
    executor_.PostAfter(delay, AsTask<&Queue::ContinuePurge>());
  }

  void ContinuePurge() {
    is_purge_continuing_ = false;
    Purge();
  }

  void Purge() {
    {
      MutexLock lock(mutex_);
      if (closed_) return;
    }
    const Status status = wal_.Purge();
    const bool lacks_space = IsRetryableError(status);
    if (!status.ok() && !lacks_space) return Fail(status);
    if (!wal_.NeedsPurge()) return;
    // Rewritten data fills segments too. Keep preparing the next one so that no write waits for it.
    if (Prefill()) ContinuePurgeAfter(lacks_space ? kSpaceRetryInterval : Duration::zero());
  }

  // Stops the writer permanently. Pending writes are dropped without calling their callbacks,
  // because the node is about to stop their replicas.
  void Fail(const Status& status) {
    Close();
    if (on_failure_) std::exchange(on_failure_, nullptr)(status);
  }

  Wal& wal_;
  Executor& executor_;
  const Clock& clock_;
  const Options options_;

  // These fields are used only on the log executor.
  OnFailure on_failure_;
  OnBatch on_batch_;
  bool purge_armed_ = false;          // A PurgePeriodically() is scheduled.
  bool is_purge_continuing_ = false;  // A ContinuePurge() is scheduled.
  bool prefill_armed_ = false;        // A RetryPrefill() is scheduled.

  Mutex task_mutex_;  // Each task holds it. It is acquired before `mutex_`.
  mutable Mutex mutex_;
  std::deque<Pending> pending_ GUARDED_BY(mutex_);
  std::size_t pending_bytes_ GUARDED_BY(mutex_) = 0;
  // The submission time of the oldest write in the batch that is being written.
  std::optional<Instant> writing_since_ GUARDED_BY(mutex_);
  // When the last large write ended, or should end. Waiting until then is no sign of a slow disk.
  Instant large_write_end_ GUARDED_BY(mutex_) = {};
  bool scheduled_ GUARDED_BY(mutex_) = false;  // A Run() is posted or running.
  bool closed_ GUARDED_BY(mutex_) = false;
  Status space_ GUARDED_BY(mutex_);
};

LogWriter::LogWriter(Wal& wal, Executor& log_executor, const Clock& clock, const Options& options,
                     OnFailure on_failure, OnBatch on_batch)
    : queue_(std::make_shared<Queue>(wal, log_executor, clock, options, std::move(on_failure),
                                     std::move(on_batch))) {}

LogWriter::~LogWriter() {
  queue_->Close();
  queue_->AwaitRunningTask();
}

void LogWriter::Submit(RegionWrite write, Task done) {
  queue_->Submit(std::move(write), std::move(done));
}

std::size_t LogWriter::pending_bytes() const { return queue_->pending_bytes(); }

Duration LogWriter::LongestWait() const { return queue_->LongestWait(); }

Status LogWriter::space() const { return queue_->space(); }

}  // namespace rutile::wal
