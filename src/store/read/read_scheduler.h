#pragma once

#include <algorithm>
#include <array>
#include <cstddef>
#include <memory>

#include "admission/requester.h"
#include "env/disk_wait.h"
#include "store/read/long_reads.h"
#include "store/read/time_slice.h"
#include "store/store_deps.h"

namespace rutile::store {

// Chooses how long a read may stay on a thread that serves clients, and which LongReads continues
// it. Reads below admission::Level::kMedium leave that thread early, for a pool of their own. So do
// all but tiny reads once the thread's current round has read enough for one time slice.
//
// Thread-safe. The arguments of the constructor must outlive it.
class ReadScheduler {
 public:
  ReadScheduler(const StoreOptions& options, const StoreDeps& deps,
                admission::BackgroundPacer& pacer);

  TimeSlice::Limits FirstSliceOf(admission::Level level) const {
    const ServingRound::Work* const round = ServingRound::CurrentWork();
    if (round != nullptr && (round->records >= slice_.records || round->bytes >= kRoundBytes)) {
      return {.records = 0, .bytes = short_slice_.bytes};
    }
    return level < admission::Level::kMedium ? short_slice_ : slice_;
  }
  // Charges a first time slice to the round that has run it.
  static void OnFirstSlice(const TimeSlice& first) {
    ServingRound::Work* const round = ServingRound::CurrentWork();
    if (round == nullptr) return;
    round->records += std::max(first.records(), first.keys());
    round->bytes += first.bytes();
  }
  // Takes over a read that has yielded in its `first` time slice.
  void Add(LongReads::Read read, TimeSlice& first, bool is_query);

  // Its counts cover all long reads except queries.
  const LongReads& scans() const { return *queues_.back().scans; }

 private:
  static constexpr std::size_t kRoundBytes = std::size_t{256} << 10;

  struct Queues {
    std::unique_ptr<LongReads> scans = {};
    std::unique_ptr<LongReads> queries = {};
  };

  const TimeSlice::Limits slice_;
  const TimeSlice::Limits short_slice_;
  // The index is a level. The last queues also serve the higher ones.
  std::array<Queues, 3> queues_;
};

}  // namespace rutile::store
