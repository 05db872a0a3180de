#pragma once

#include <cstddef>
#include <deque>
#include <memory>
#include <optional>
#include <string>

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

// Continues the reads that did not finish in their first time slice. They run round-robin, one
// slice at a time, on a separate executor, so that a long read delays neither short reads nor other
// long ones until it ends.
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
  };
  struct Read {
    std::unique_ptr<const engine::Snapshot> snapshot = {};
    std::shared_ptr<const Region> region = {};
    std::string admission_response = {};  // See ReadView.
    std::optional<Instant> deadline = {};
    // This is declared last so that it is destroyed first, because it may refer to the other
    // fields.
    Reader reader = {};
  };

  LongReads(const Clock& clock, Executor& executor, const Options& options)
      : clock_(clock),
        executor_(executor),
        options_(options),
        reads_(options.max_reads),
        responses_(options.max_bytes) {}
  LongReads(const LongReads&) = delete;
  LongReads& operator=(const LongReads&) = delete;

  const TimeSlice::Limits& time_slice() const { return options_.time_slice; }
  // Takes over a read that has yielded in its `first` time slice.
  void Add(Read read, const TimeSlice& first);

  // These return the number of reads in progress and the size of their responses.
  std::size_t reads() const { return reads_.used_bytes(); }
  std::size_t response_bytes() const { return responses_.used_bytes(); }

 private:
  struct Waiting {
    QuotaCharge slot = {};      // One unit of `reads_`.
    QuotaCharge response = {};  // The response's share of `responses_`.
    Read read = {};
  };
  // The task that runs the next time slice. If it is destroyed without having run, the executor has
  // shut down, and it drops all reads.
  class SliceTask;

  void Enqueue(Waiting waiting);
  void RunNextSlice();
  // Charges the bytes that a slice has added to the response. Returns an error if that exceeds a
  // limit.
  std::optional<RegionError> Charge(Waiting& waiting, const TimeSlice& time_slice);
  void DropAll();

  const Clock& clock_;
  Executor& executor_;
  const Options options_;
  MemoryQuota reads_;  // Counts reads, not bytes.
  MemoryQuota responses_;

  Mutex mutex_;
  std::deque<Waiting> waiting_ GUARDED_BY(mutex_);
  bool is_scheduled_ GUARDED_BY(mutex_) = false;  // A SliceTask is posted or running.
};

}  // namespace rutile::store
