#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/random.h"
#include "base/time.h"
#include "store/apply/command.h"

namespace rutile::store {

// Where the work of a store goes: a fair sample of its requests, with their keys. Thread-safe.
class LoadSamples {
 public:
  struct Sample {
    RegionId region = {};
    std::string key = {};  // In the form of borders.
    bool is_write = false;
    std::size_t bytes = 0;
    Duration work = {};  // Of a processor.
  };
  struct Taken {
    std::vector<Sample> samples = {};
    double weight = 0;  // So many requests each stands for.
  };

  // Whether the caller's request is to be added.
  bool IsDue() { return requests_.fetch_add(1, std::memory_order_relaxed) % kOneIn == 0; }
  // `took`: in the engine.
  void AddRead(RegionId region, std::string key, std::size_t bytes, Duration took);
  void AddWrite(RegionId region, const Command& command);
  // Since the last call.
  Taken Take();

 private:
  // A prime, so that clients who do a few things by turns hide none of them.
  static constexpr std::uint64_t kOneIn = 17;
  static constexpr std::size_t kMost = 2048;

  void Add(Sample sample) REQUIRES(mutex_);

  std::atomic<std::uint64_t> requests_ = 0;
  Mutex mutex_;
  SeededRandom random_ GUARDED_BY(mutex_){1};
  std::vector<Sample> samples_ GUARDED_BY(mutex_);
  std::uint64_t added_ GUARDED_BY(mutex_) = 0;
};

}  // namespace rutile::store
