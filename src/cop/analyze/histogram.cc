#include "cop/analyze/histogram.h"

#include <algorithm>
#include <utility>

namespace rutile::cop {

HistogramBuilder::HistogramBuilder(std::int64_t max_buckets, bool has_bucket_ndv,
                                   MemoryBudget& budget)
    : max_buckets_(static_cast<std::size_t>(std::max<std::int64_t>(max_buckets, 2))),
      has_bucket_ndv_(has_bucket_ndv),
      memory_(budget) {}

void HistogramBuilder::Add(std::string_view value, std::int64_t occurrences) {
  // Each bound counts as the longest value so far, three times: here, in the response, and in its
  // encoding.
  constexpr std::size_t kBoundOverheadBytes = 96;
  longest_value_ = std::max(longest_value_, value.size());
  if (!memory_.GrowTo(6 * (buckets_.size() + 1) * (longest_value_ + kBoundOverheadBytes))) return;
  if (IsLastBucketFull() && buckets_.size() == max_buckets_) MergeBuckets();
  if (IsLastBucketFull()) buckets_.emplace_back().mutable_lower_bound()->assign(value);
  rows_ += occurrences;
  ++ndv_;
  tipb::Bucket& bucket = buckets_.back();
  bucket.set_count(rows_);
  bucket.mutable_upper_bound()->assign(value);
  bucket.set_repeats(occurrences);
  bucket.set_ndv(has_bucket_ndv_ ? bucket.ndv() + 1 : 0);
}

void HistogramBuilder::MoveTo(tipb::Histogram* out) {
  out->set_ndv(ndv_);
  for (tipb::Bucket& bucket : buckets_) *out->add_buckets() = std::move(bucket);
}

bool HistogramBuilder::IsLastBucketFull() const {
  if (buckets_.empty()) return true;
  return rows_ - (buckets_.size() > 1 ? buckets_[buckets_.size() - 2].count() : 0) >=
         rows_per_bucket_;
}

void HistogramBuilder::MergeBuckets() {
  std::vector<tipb::Bucket> merged;
  for (std::size_t i = 0; i < buckets_.size(); i += 2) {
    if (i + 1 == buckets_.size()) {
      merged.push_back(buckets_[i]);
      break;
    }
    tipb::Bucket& both = merged.emplace_back(buckets_[i + 1]);
    both.set_lower_bound(buckets_[i].lower_bound());
    both.set_ndv(both.ndv() + buckets_[i].ndv());
  }
  buckets_ = std::move(merged);
  rows_per_bucket_ *= 2;
}

}  // namespace rutile::cop
