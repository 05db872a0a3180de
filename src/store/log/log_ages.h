#pragma once

#include <cstdint>

#include "base/ids.h"
#include "raft/ring_queue.h"

namespace rutile::store {

// Tracks how old a replica's cached entries are, so that they can be compared with those of other
// replicas on the store. It keeps samples of the last log index at a given LogMemory::age(). The
// samples are coarse, so a few dozen are enough. An empty instance allocates no memory.
//
// Not thread-safe: owned by LogCompactor.
class LogAges {
 public:
  // Records that the entry cache holds [first, last] at `age`. Entries less than `granularity`
  // apart in age share a sample, and so do all entries older than `horizon`.
  void Record(Index first, Index last, std::uint64_t age, std::uint64_t granularity,
              std::uint64_t horizon) {
    // Drop the samples of entries that were truncated or evicted.
    while (!samples_.empty() && samples_.back().last > last) samples_.pop_back();
    while (!samples_.empty() && samples_.front().last < first) samples_.pop_front();
    while (samples_.size() > 1 && age - samples_[1].age >= horizon) samples_.pop_front();
    if (last < first) return;
    if (samples_.empty() ||
        (samples_.back().last < last && age - samples_.back().age >= granularity)) {
      samples_.emplace_back(last, age);
    } else {
      samples_.back().last = last;
    }
  }
  // Returns the last entry that was cached at or before `age`, or zero if there is none.
  Index OlderThan(std::uint64_t age) const {
    Index last;
    for (std::size_t i = 0; i < samples_.size() && samples_[i].age <= age; ++i) {
      last = samples_[i].last;
    }
    return last;
  }
  std::size_t size() const { return samples_.size(); }

 private:
  struct Sample {
    Index last = {};
    std::uint64_t age = 0;  // The age of the oldest entry that the sample covers.
  };

  raft::RingQueue<Sample> samples_ = {};
};

}  // namespace rutile::store
