#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/random.h"
#include "base/time.h"
#include "store/apply/command.h"

namespace rutile::store {

// A uniform sample of a store's requests with their keys, used to find hot key ranges.
//
// Every kSampleInterval-th request is offered to a reservoir of at most kMaxSamples samples.
//
// Thread-safe.
class LoadSamples {
 public:
  struct Sample {
    RegionId region = {};
    std::string key = {};  // Encoded like a region boundary.
    bool is_write = false;
    std::size_t bytes = 0;
    Duration work = {};  // Estimated CPU time.
  };
  struct Batch {
    std::vector<Sample> samples = {};
    double weight = 0;  // The number of requests that each sample represents.
  };

  // Counts a request, and returns whether the caller should add it as a sample.
  bool ShouldSample() {
    return requests_.fetch_add(1, std::memory_order_relaxed) % kSampleInterval == 0;
  }
  // `engine_time` is how long the read spent in the engine.
  void AddRead(RegionId region, std::string key, std::size_t bytes, Duration engine_time);
  void AddWrite(RegionId region, const Command& command);
  // Removes and returns the samples collected since the last call.
  Batch Drain();
  // Returns what the last Drain() has returned, or null if that had no samples.
  std::shared_ptr<const Batch> LastDrained() const;

 private:
  // The interval is prime, so that it does not fall into step with a client that cycles through a
  // few kinds of request.
  static constexpr std::uint64_t kSampleInterval = 17;
  static constexpr std::size_t kMaxSamples = 2048;

  void Add(Sample sample) REQUIRES(mutex_);

  std::atomic<std::uint64_t> requests_ = 0;
  mutable Mutex mutex_;
  SeededRandom random_ GUARDED_BY(mutex_){1};
  std::vector<Sample> samples_ GUARDED_BY(mutex_);
  std::uint64_t added_ GUARDED_BY(mutex_) = 0;  // Samples offered since the last Drain().
  std::shared_ptr<const Batch> drained_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
