#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "admission/background_pacer.h"
#include "admission/fair_queue.h"
#include "admission/requester.h"
#include "base/idle_memory.h"
#include "base/mutex.h"
#include "base/quota.h"
#include "base/time.h"
#include "engine/kv_engine.h"
#include "env/env.h"
#include "store/read/read_view.h"
#include "store/read/time_slice.h"
#include "store/region/region.h"
#include "store/region/region_error.h"

namespace rutile::store {

// Continues the reads that did not finish in their first time slice. They run one slice at a time
// on a separate executor, so that a long read delays neither short reads nor other long ones until
// it ends. A FairQueue divides the slices among the requesters.
//
// While unfinished responses use more than half of their memory, a read keeps running until its
// response is complete. Otherwise all would grow side by side, and fail together.
//
// A read fails, and its reader gets the error, if there are too many reads, if its deadline passes,
// or if its response or all unfinished responses together grow too large.
//
// Thread-safe. Shut the executor down before destroying this object; that destroys the pending
// reads.
class LongReads {
 public:
  struct Options {
    TimeSlice::Limits time_slice = {};
    std::size_t max_reads = 2000;
    // The limit for one response. A larger result must be read in several requests.
    std::size_t max_response_bytes = std::size_t{256} << 20;
    // The limit for all unfinished responses together.
    std::size_t max_bytes = std::size_t{512} << 20;
    // If it is set, responses borrow from it beyond `max_bytes`. It outlives the reads.
    IdleMemory* idle_memory = nullptr;
  };
  // Several queues can share their limits.
  struct Quotas {
    explicit Quotas(const Options& options)
        : reads(options.max_reads), responses(options.max_bytes) {}
    MemoryQuota reads;  // Counts reads, not bytes.
    MemoryQuota responses;
  };
  struct Read {
    std::unique_ptr<const engine::Snapshot> snapshot = {};
    std::shared_ptr<const Region> region = {};
    std::string admission_response = {};  // See ReadView.
    std::optional<Instant> deadline = {};
    admission::Requester requester = {};
    Duration busy_threshold = {};  // See RequestHeader.
    // This is declared last so that it is destroyed first, because it may refer to the other
    // fields.
    Reader reader = {};
  };

  // With a `pacer`, the slices are background work.
  LongReads(const Clock& clock, Executor& executor, const Options& options,
            std::shared_ptr<Quotas> quotas, admission::BackgroundPacer* pacer)
      : clock_(clock),
        executor_(executor),
        options_(options),
        quotas_(std::move(quotas)),
        pacer_(pacer) {}
  LongReads(const LongReads&) = delete;
  LongReads& operator=(const LongReads&) = delete;

  // Takes over a read that has yielded in its `first` time slice.
  void Add(Read read, const TimeSlice& first);

  // These return the number of reads in progress and the size of their responses, in all queues
  // that share the quotas.
  std::size_t reads() const { return quotas_->reads.used_bytes(); }
  std::size_t response_bytes() const { return quotas_->responses.used_bytes(); }

 private:
  struct Waiting {
    QuotaCharge slot = {};        // One unit of Quotas::reads.
    ElasticCharge response = {};  // The response's share of Quotas::responses.
    Read read = {};
  };
  // The task that runs the next time slice. If it is destroyed without having run, the executor has
  // shut down, and it drops all reads.
  class SliceTask;

  // Returns an error if the read would wait longer than its client allows.
  std::optional<RegionError> CheckWait(const Read& read) const;
  // Gives the read a slot, if necessary that of a requester that has many.
  std::optional<RegionError> TakeSlot(Waiting& waiting);
  void Enqueue(Waiting waiting);
  void RunNextSlice();
  void RunSlice(Waiting next);
  // Charges the bytes that a slice has added to the response. Returns an error if that exceeds a
  // limit.
  std::optional<RegionError> Charge(Waiting& waiting, const TimeSlice& time_slice);
  void DropAll();

  const Clock& clock_;
  Executor& executor_;
  const Options options_;
  const std::shared_ptr<Quotas> quotas_;
  admission::BackgroundPacer* const pacer_;

  mutable Mutex mutex_;
  admission::FairQueue<Waiting> waiting_ GUARDED_BY(mutex_);
  std::optional<Waiting> finishing_ GUARDED_BY(mutex_);  // It runs next, because memory is short.
  Duration slice_time_ GUARDED_BY(mutex_) = {};          // A moving average.
  bool is_scheduled_ GUARDED_BY(mutex_) = false;         // A SliceTask is posted or running.
};

}  // namespace rutile::store
