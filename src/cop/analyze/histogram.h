#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

#include "cop/memory_budget.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {

// Builds an equi-depth histogram of sorted values in one pass. Whenever it runs out of buckets, it
// merges adjacent ones and doubles the rows per bucket. Not thread-safe.
class HistogramBuilder {
 public:
  // If `has_bucket_ndv`, each bucket counts its distinct values, as in statistics of version 2.
  HistogramBuilder(std::int64_t max_buckets, bool has_bucket_ndv, MemoryBudget& budget);

  std::int64_t rows() const { return rows_; }
  // Adds all occurrences of the next value. Ignores it if the budget rejects the memory.
  void Add(std::string_view value, std::int64_t occurrences);
  // Moves the buckets to `out`.
  void MoveTo(tipb::Histogram* out);

 private:
  bool IsLastBucketFull() const;
  void MergeBuckets();

  const std::size_t max_buckets_;
  const bool has_bucket_ndv_;
  std::int64_t rows_ = 0;
  std::int64_t ndv_ = 0;  // The number of distinct values.
  std::int64_t rows_per_bucket_ = 1;
  std::size_t longest_value_ = 0;
  Reservation memory_;
  std::vector<tipb::Bucket> buckets_;
};

}  // namespace rutile::cop
