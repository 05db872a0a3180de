#pragma once

#include <array>
#include <memory>
#include <vector>

#include "admission/requester.h"
#include "store/read/long_reads.h"
#include "store/read/time_slice.h"
#include "store/store_deps.h"

namespace rutile::store {

// Chooses how long a read may stay on the thread that serves clients, and which LongReads continues
// it. Reads below admission::Level::kMedium leave that thread early, for executors of their own.
//
// Thread-safe. The arguments of the constructor must outlive it.
class ReadScheduler {
 public:
  ReadScheduler(const StoreOptions& options, const StoreDeps& deps,
                admission::BackgroundPacer& pacer);

  const TimeSlice::Limits& FirstSliceOf(admission::Level level) const {
    return level < admission::Level::kMedium ? short_slice_ : slice_;
  }
  // Takes over a read that has yielded in its `first` time slice.
  void Add(LongReads::Read read, const TimeSlice& first, bool is_query);

  // Its counts cover all long reads except queries.
  const LongReads& scans() const { return *pools_.back().scans; }

 private:
  struct Pool {
    std::unique_ptr<LongReads> scans = {};
    std::vector<std::unique_ptr<LongReads>> queries = {};  // There is one for each executor.
  };

  const TimeSlice::Limits slice_;
  const TimeSlice::Limits short_slice_;
  // The index is a level. The last pool also serves the higher ones.
  std::array<Pool, 3> pools_;
};

}  // namespace rutile::store
