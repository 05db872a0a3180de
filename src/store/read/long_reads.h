#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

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

// Continues the reads that did not finish in their first time slice, because they are long or have
// missed the caches. They run in turns in a pool, so that none delays others until it ends. A
// FairQueue divides the turns among the requesters.
//
// A turn is one time slice, or a part of a TimeSlice::Preload that ends after its first wait for
// the disk. Only one turn at a time is posted to the pool, and it posts the next when it starts. So
// queues that share a pool alternate, and each can use all of its threads.
//
// While unfinished responses use more than half of their memory, only one of them grows until it is
// complete. Otherwise all would grow side by side, and fail together.
//
// A read fails, and its reader gets the error, if there are too many reads, if its deadline passes,
// or if its response or all unfinished responses together grow too large.
//
// Thread-safe. Shut the pool down before destroying this object; that destroys the pending reads.
class LongReads {
 public:
  struct Options {
    TimeSlice::Limits time_slice = {};
    // A read that has only missed the caches is short, so it is admitted up to eight times this.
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
  // The references outlive the object.
  struct Deps {
    const Clock& clock;
    TaskPool& pool;
    std::shared_ptr<Quotas> quotas = {};
    admission::BackgroundPacer* pacer = nullptr;  // If it is set, the turns are background work.
    std::size_t max_turns = SIZE_MAX;  // The limit for turns that run or pause at the same time.
  };
  struct Read {
    std::unique_ptr<const engine::Snapshot> snapshot = {};
    std::shared_ptr<const Region> region = {};
    std::string admission_response = {};  // See ReadView.
    Instant deadline = Instant::max();
    admission::Requester requester = {};
    Duration busy_threshold = {};  // See RequestHeader.
    bool has_missed = false;       // The first time slice has missed the caches.
    // This is declared last so that it is destroyed first, because it may refer to the other
    // fields.
    Reader reader = {};
  };

  LongReads(const Options& options, Deps deps) : options_(options), deps_(std::move(deps)) {}
  LongReads(const LongReads&) = delete;
  LongReads& operator=(const LongReads&) = delete;

  // Takes over a read that has yielded in its `first` time slice.
  void Add(Read read, TimeSlice& first);

  // These return the number of reads in progress and the size of their responses, in all queues
  // that share the quotas.
  std::size_t reads() const { return deps_.quotas->reads.used_bytes(); }
  std::size_t response_bytes() const { return deps_.quotas->responses.used_bytes(); }

 private:
  struct Job;
  using JobPtr = std::shared_ptr<Job>;
  // The task that runs a turn, or ends one after its pause. If it is destroyed without having run,
  // the pool has shut down, and it drops all reads.
  class TurnTask;

  // Returns an error if the read would wait longer than its client allows.
  std::optional<RegionError> CheckWait(const Read& read) const;
  // Gives the read a slot, if necessary that of a requester that has many.
  std::optional<RegionError> TakeSlot(Job& job);
  // Charges the bytes that a slice has added to the response, and takes its preload. Returns an
  // error if that exceeds a limit.
  std::optional<RegionError> OnYielded(Job& job, TimeSlice& time_slice);
  void Enqueue(JobPtr job);

  // Returns true if the caller must post a TurnTask.
  bool TryScheduleTurn() REQUIRES(mutex_);
  bool MustPark(const Job& job) const REQUIRES(mutex_);
  // Returns null if no read may run now.
  JobPtr TakeNext() REQUIRES(mutex_);
  void RunTurn();
  void EndTurn();
  // Runs a part of the job's preload. Returns whether the turn should go on with the time slice.
  bool RunLoads(Job& job);
  // Returns whether the read needs another turn.
  bool RunSlice(Job& job, Reader& reader);
  // Closes the iterators of a read that has yielded, if they would keep old memtables for too long.
  void PauseIterators(Job& job, bool waits_long) const;
  // Ends a time slice of `job`, and queues it again if it `continues`.
  void Requeue(const JobPtr& job, bool continues) REQUIRES(mutex_);
  void DropAll();

  const Options options_;
  const Deps deps_;

  mutable Mutex mutex_;
  admission::FairQueue<JobPtr> waiting_ GUARDED_BY(mutex_);
  // While memory is short, this read runs before all others, and those with responses are parked.
  JobPtr finishing_ GUARDED_BY(mutex_);
  bool is_finishing_ready_ GUARDED_BY(mutex_) = false;  // It is neither running nor in `waiting_`.
  std::vector<JobPtr> parked_ GUARDED_BY(mutex_);
  Duration turn_time_ GUARDED_BY(mutex_) = {};  // A moving average, including pauses.
  std::size_t turns_ GUARDED_BY(mutex_) = 0;    // Those that are posted, running or pausing.
  bool is_turn_posted_ GUARDED_BY(mutex_) = false;
};

}  // namespace rutile::store
