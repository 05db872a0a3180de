#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/mutex.h"
#include "base/status.h"
#include "env/env.h"
#include "monitoring/history/sample.h"
#include "monitoring/history/segment_log.h"

namespace rutile::monitoring {

// Consecutive spans of equal length: the time axis of a chart.
struct TimeGrid {
  // Returns a grid of at most about `max_steps` that covers the times from `from_ms` to `to_ms`.
  // Its steps are aligned multiples of a resolution that a History still has for those times.
  // REQUIRES: from_ms < to_ms, and max_steps > 0.
  static TimeGrid Covering(std::uint64_t from_ms, std::uint64_t to_ms, std::size_t max_steps,
                           std::uint64_t now_ms);

  std::uint64_t to_ms() const { return from_ms + step_ms * steps; }
  bool Contains(std::uint64_t time_ms) const { return time_ms >= from_ms && time_ms < to_ms(); }
  // REQUIRES: Contains(time_ms).
  std::size_t StepOf(std::uint64_t time_ms) const { return (time_ms - from_ms) / step_ms; }

  std::uint64_t from_ms = 0;
  std::uint64_t step_ms = 0;
  std::size_t steps = 0;
};

// The durable history of one node's measurements.
//
// It keeps an hour of fine samples. Each completed span of kCoarseMs is also combined into one
// coarse sample, of which it keeps two days. Both tiers are in memory, in encoded form, and each
// has a SegmentLog from which it is loaded after a restart. They are bounded by the number of
// samples and not by their age, so a jump of the wall clock cannot wipe them.
//
// One thread calls Load() and Add(), which block on the disk. The other methods are thread-safe and
// do no I/O.
class History {
 public:
  static constexpr char kDirectory[] = "history/";
  static constexpr std::uint64_t kFineMs = 10'000;
  static constexpr std::uint64_t kCoarseMs = 120'000;
  static constexpr std::size_t kFineSamples = 372;  // This is an hour and one coarse span.
  static constexpr std::size_t kCoarseSamples = 1440;

  // `files` outlives the object.
  explicit History(FileSystem& files);

  // Loads whatever is readable. Call it once, before Add().
  void Load();
  // Adds a fine sample, whose time is a multiple of kFineMs. After an error, it is only in memory.
  Status Add(const Sample& sample);

  // The parts of a sample that a reader wants.
  enum class Part : std::uint8_t { kValues, kReads, kWrites };
  // Returns one sample for each step of `grid` that has any data, in order.
  std::vector<Sample> Read(const TimeGrid& grid, Part part) const;
  // Returns the fine samples that begin at or after `from_ms` and before `to_ms`, in order.
  std::vector<Sample> ReadFine(std::uint64_t from_ms, std::uint64_t to_ms) const;

 private:
  // The samples of one resolution.
  class Tier {
   public:
    Tier(FileSystem& files, const std::string& name, std::size_t capacity)
        : capacity_(capacity), log_(files, kDirectory + name, capacity) {}

    void Load();
    Status Add(const Sample& sample);
    // Returns the encoded samples from `from_ms` up to `to_ms`, by time.
    std::map<std::uint64_t, std::string> Copy(std::uint64_t from_ms, std::uint64_t to_ms) const;
    // Returns the time of the sample that was added last, or zero. Only the writer may call it.
    std::uint64_t last_ms() const { return last_ms_; }

   private:
    void Insert(std::uint64_t time_ms, std::string encoded);

    const std::size_t capacity_;
    SegmentLog log_;
    std::uint64_t last_ms_ = 0;
    mutable Mutex mutex_;
    std::map<std::uint64_t, std::string> samples_ GUARDED_BY(mutex_);
  };

  Tier fine_;
  Tier coarse_;
};

}  // namespace rutile::monitoring
