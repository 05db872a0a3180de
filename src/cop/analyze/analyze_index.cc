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

// The keys come sorted, so equal values follow each other.
class IndexHistogram final : public Job {
 public:
  IndexHistogram(const tipb::AnalyzeIndexReq& request, MemoryBudget& budget)
      : columns_(request.num_columns()),
        most_buckets_(static_cast<std::size_t>(std::max<std::int64_t>(request.bucket_size(), 2))),
        most_frequent_(static_cast<std::size_t>(std::max(request.top_n_size(), 0))),
        memory_(budget),
        sketch_(request.sketch_size(), budget) {}

  bool needs_values() const override { return false; }

  void Take(std::string_view key, std::string_view /*value*/, mvcc::Timestamp /*commit*/) override {
    const std::string_view datums = key.substr(std::min(key.size(), kIndexKeyBytes));
    std::string_view rest = datums;
    for (int i = 0; i < columns_ && !is_damaged_; ++i) is_damaged_ = !TakeDatum(&rest);
    const std::string_view value = datums.substr(0, datums.size() - rest.size());
    if (value != value_) {
      EndRun();
      value_ = value;
    }
    ++repeats_;
  }

  Status EndBatch() override { return memory_.budget().status(); }

  Result<std::string> Finish() override {
    if (is_damaged_) {
      return Status(Code::kCorruption, "a key does not have the columns of its index");
    }
    EndRun();
    RUTILE_RETURN_IF_ERROR(memory_.budget().status());
    tipb::AnalyzeIndexResp response;
    response.mutable_hist()->set_ndv(different_);
    for (tipb::Bucket& bucket : buckets_) {
      *response.mutable_hist()->add_buckets() = std::move(bucket);
    }
    response.mutable_cms();
    for (const auto& [count, value] : frequent_) {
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
    const std::size_t values = 2 * (buckets_.size() + 1) + frequent_.size() + 1;
    return memory_.GrowTo(3 * values * (longest_value_ + kValueOverheadBytes));
  }

  void EndRun() {
    if (repeats_ == 0 || !ReserveRun()) return;
    sketch_.Add(value_);
    if (frequent_.size() < most_frequent_ ||
        (most_frequent_ > 0 && repeats_ > frequent_.begin()->first)) {
      frequent_.emplace(repeats_, value_);
      if (frequent_.size() > most_frequent_) frequent_.erase(frequent_.begin());
    }
    if (IsLastBucketFull() && buckets_.size() == most_buckets_) JoinBuckets();
    if (IsLastBucketFull()) buckets_.emplace_back().set_lower_bound(value_);
    rows_ += repeats_;
    ++different_;
    tipb::Bucket& bucket = buckets_.back();
    bucket.set_count(rows_);
    bucket.set_upper_bound(value_);
    bucket.set_repeats(std::exchange(repeats_, 0));
    bucket.set_ndv(bucket.ndv() + 1);
  }

  bool IsLastBucketFull() const {
    if (buckets_.empty()) return true;
    return rows_ - (buckets_.size() > 1 ? buckets_[buckets_.size() - 2].count() : 0) >=
           bucket_rows_;
  }

  // Two into one.
  void JoinBuckets() {
    std::vector<tipb::Bucket> joined;
    for (std::size_t i = 0; i < buckets_.size(); i += 2) {
      if (i + 1 == buckets_.size()) {
        joined.push_back(buckets_[i]);
        break;
      }
      tipb::Bucket& both = joined.emplace_back(buckets_[i + 1]);
      both.set_lower_bound(buckets_[i].lower_bound());
      both.set_ndv(both.ndv() + buckets_[i].ndv());
    }
    buckets_ = std::move(joined);
    bucket_rows_ *= 2;
  }

  const int columns_;
  const std::size_t most_buckets_;
  const std::size_t most_frequent_;
  bool is_damaged_ = false;
  std::string value_;  // The last, and how often it has come.
  std::int64_t repeats_ = 0;

  std::int64_t rows_ = 0;
  std::int64_t different_ = 0;
  std::int64_t bucket_rows_ = 1;
  std::vector<tipb::Bucket> buckets_;
  std::set<std::pair<std::int64_t, std::string>> frequent_;
  std::size_t longest_value_ = 0;
  Reservation memory_;
  FmSketch sketch_;
};

}  // namespace

Result<JobPtr> MakeIndexHistogram(const tipb::AnalyzeIndexReq& request, MemoryBudget& budget) {
  return JobPtr(std::make_unique<IndexHistogram>(request, budget));
}

}  // namespace rutile::cop
