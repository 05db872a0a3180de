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
#include "store/read/time_slice.h"
#include "store/read/read_view.h"
#include "store/region/region.h"
#include "store/region/region_error.h"

namespace rutile::store {

// Reads that one turn was not enough for. They go on here, one turn of each after the other, on an
// executor of their own, so that neither short reads nor each other wait for the end of a long one.
//
// A read is refused as soon as there are too many, as its time is up, or as the answers that are
// being put together have too many bytes; its reader is told why.
//
// Safe from any thread. Shut the executor down first: that destroys what goes on here.
class LongReads {
 public:
  struct Options {
    ReadTurn::Limits turn = {};
    std::size_t max_reads = 1000;
    // Of one answer. What is larger cannot be read at once.
    std::size_t max_answer_bytes = std::size_t{256} << 20;
    // Of all answers that are not complete yet.
    std::size_t max_bytes = std::size_t{512} << 20;
  };
  struct Read {
    std::unique_ptr<const engine::Snapshot> snapshot = {};
    std::shared_ptr<const Region> region = {};
    std::string answer = {};  // See ReadView.
    std::optional<Instant> deadline = {};
    Reader reader = {};  // Last, so that what it keeps of the others goes first.
  };

  LongReads(const Clock& clock, Executor& executor, const Options& options)
      : clock_(clock),
        executor_(executor),
        options_(options),
        reads_(options.max_reads),
        answers_(options.max_bytes) {}
  LongReads(const LongReads&) = delete;
  LongReads& operator=(const LongReads&) = delete;

  const ReadTurn::Limits& turn() const { return options_.turn; }
  // Takes over a read whose first turn was not enough.
  void Add(Read read, const ReadTurn& first);

  // Under way, and the bytes of their answers.
  std::size_t reads() const { return reads_.used_bytes(); }
  std::size_t answer_bytes() const { return answers_.used_bytes(); }

 private:
  struct Waiting {
    QuotaCharge place = {};
    QuotaCharge answer = {};
    Read read = {};
  };
  // The duty to give the next turn. If it is destroyed instead, the executor has been shut down,
  // and all reads go with it.
  class Duty;

  void Enqueue(Waiting waiting);
  void TakeTurn();
  // Counts what a turn has added to the answer. Why the read may not go on, if so.
  std::optional<RegionError> Charge(Waiting& waiting, const ReadTurn& turn);
  void DropAll();

  const Clock& clock_;
  Executor& executor_;
  const Options options_;
  MemoryQuota reads_;  // Counts reads, not bytes.
  MemoryQuota answers_;

  Mutex mutex_;
  std::deque<Waiting> waiting_ GUARDED_BY(mutex_);
  bool has_duty_ GUARDED_BY(mutex_) = false;  // Somebody is to give the next turn, or gives one.
};

}  // namespace rutile::store
