#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "base/time.h"

namespace rutile::bench {

// A latency histogram with log-linear buckets.
//
// A bucket is narrower than 1/128 of its value, so results are exact up to 128 ns and within 0.8 %
// above that. Recording takes a few instructions and only allocates on reaching a new power of two.
//
// Not thread-safe.
class Histogram {
 public:
  // Negative durations count as zero.
  void Record(Duration duration);
  void Merge(const Histogram& other);

  std::uint64_t count() const { return count_; }
  Duration max() const { return max_; }
  Duration Mean() const;
  // Returns the upper bound of the bucket that contains the given percentile, capped at max().
  // Returns zero if the histogram is empty. Requires 0 <= percent <= 100.
  Duration Percentile(double percent) const;

 private:
  std::vector<std::uint64_t> buckets_;
  std::uint64_t count_ = 0;
  double sum_ns_ = 0;
  Duration max_ = {};
};

}  // namespace rutile::bench
