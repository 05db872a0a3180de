#include <algorithm>
#include <functional>
#include <set>
#include <utility>
#include <vector>

#include "cop/analyze/analyze.h"
#include "cop/analyze/fm_sketch.h"
#include "cop/exec/scan.h"

namespace rutile::cop {
namespace {

// Builds the equi-depth histogram, the TopN and the FM sketch of an index in one pass. Keys arrive
// sorted, so equal values form a run, and each run is added as a whole.
class IndexHistogram final : public RequestHandler {
 public:
  IndexHistogram(const tipb::AnalyzeIndexReq& request, MemoryBudget& budget)
      : columns_(request.num_columns()),
        max_buckets_(static_cast<std::size_t>(std::max<std::int64_t>(request.bucket_size(), 2))),
        top_n_size_(static_cast<std::size_t>(std::max(request.top_n_size(), 0))),
        memory_(budget),
        sketch_(request.sketch_size(), budget) {}

  bool needs_values() const override { return false; }

  void Consume(std::string_view key, std::string_view /*value*/,
               mvcc::Timestamp /*commit_ts*/) override {
    const std::string_view datums = key.substr(std::min(key.size(), kIndexKeyBytes));
    std::string_view rest = datums;
    for (int i = 0; i < columns_ && !is_corrupt_; ++i) is_corrupt_ = !ConsumeDatum(&rest);
    const std::string_view value = datums.substr(0, datums.size() - rest.size());
    if (value != value_) {
      EndRun();
      value_ = value;
    }
    ++repeats_;
  }

  Status EndBatch() override { return memory_.budget().status(); }

  Result<std::string> Finish() override {
    if (is_corrupt_) {
      return Status(Code::kCorruption, "an index key does not contain all columns of its index");
    }
    EndRun();
    RUTILE_RETURN_IF_ERROR(memory_.budget().status());
    tipb::AnalyzeIndexResp response;
    response.mutable_hist()->set_ndv(ndv_);
    for (tipb::Bucket& bucket : buckets_) {
      *response.mutable_hist()->add_buckets() = std::move(bucket);
    }
    response.mutable_cms();
    for (const auto& [count, value] : top_n_) {
      tipb::CMSketchTopN* out = response.mutable_cms()->add_top_n();
      out->set_data(value);
      out->set_count(static_cast<std::uint64_t>(count));
    }
    response.mutable_collector()->set_count(rows_);
    sketch_.ToProto(response.mutable_collector()->mutable_fm_sketch());
    return response.SerializeAsString();
  }

 private:
  // Reserves memory for one more bucket and one more frequent value. Each value counts as the
  // longest so far, three times: here, in the response, and in its encoding.
  bool ReserveRun() {
    constexpr std::size_t kValueOverheadBytes = 96;
    longest_value_ = std::max(longest_value_, value_.size());
    const std::size_t values = 2 * (buckets_.size() + 1) + top_n_.size() + 1;
    return memory_.GrowTo(3 * values * (longest_value_ + kValueOverheadBytes));
  }

  void EndRun() {
    if (repeats_ == 0 || !ReserveRun()) return;
    sketch_.Add(value_);
    if (top_n_.size() < top_n_size_ || (top_n_size_ > 0 && repeats_ > top_n_.begin()->first)) {
      top_n_.emplace(repeats_, value_);
      if (top_n_.size() > top_n_size_) top_n_.erase(top_n_.begin());
    }
    if (IsLastBucketFull() && buckets_.size() == max_buckets_) MergeBuckets();
    if (IsLastBucketFull()) buckets_.emplace_back().set_lower_bound(value_);
    rows_ += repeats_;
    ++ndv_;
    tipb::Bucket& bucket = buckets_.back();
    bucket.set_count(rows_);
    bucket.set_upper_bound(value_);
    bucket.set_repeats(std::exchange(repeats_, 0));
    bucket.set_ndv(bucket.ndv() + 1);
  }

  bool IsLastBucketFull() const {
    if (buckets_.empty()) return true;
    return rows_ - (buckets_.size() > 1 ? buckets_[buckets_.size() - 2].count() : 0) >=
           rows_per_bucket_;
  }

  // Merges each two adjacent buckets, which doubles the rows per bucket.
  void MergeBuckets() {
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

  const int columns_;
  const std::size_t max_buckets_;
  const std::size_t top_n_size_;
  bool is_corrupt_ = false;
  std::string value_;         // The value of the current run.
  std::int64_t repeats_ = 0;  // The length of the current run.

  std::int64_t rows_ = 0;
  std::int64_t ndv_ = 0;  // The number of distinct values.
  std::int64_t rows_per_bucket_ = 1;
  std::vector<tipb::Bucket> buckets_;
  std::set<std::pair<std::int64_t, std::string>> top_n_;  // Ordered by count, lowest first.
  std::size_t longest_value_ = 0;
  Reservation memory_;
  FmSketch sketch_;
};

}  // namespace

Result<RequestHandlerPtr> MakeIndexHistogram(const tipb::AnalyzeIndexReq& request,
                                             MemoryBudget& budget) {
  return RequestHandlerPtr(std::make_unique<IndexHistogram>(request, budget));
}

}  // namespace rutile::cop
