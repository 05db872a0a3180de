#include <algorithm>
#include <utility>
#include <vector>

#include "base/random.h"
#include "cop/analyze.h"
#include "cop/fm_sketch.h"
#include "cop/scan.h"

namespace rutile::cop {
namespace {

class RowSampling final : public Job {
 public:
  RowSampling(const tipb::AnalyzeColumnsReq& request, std::uint64_t seed)
      : sample_size_(static_cast<std::size_t>(std::max<std::int64_t>(request.sample_size(), 0))),
        sample_rate_(request.sample_rate()),
        random_(seed) {}

  Status Build(const tipb::AnalyzeColumnsReq& request) {
    RUTILE_ASSIGN_OR_RETURN(
        scan_, Scan::OfTable(request.columns_info(), request.primary_column_ids(), context_));
    const std::size_t count = scan_->types().size();
    datums_.resize(count);
    keys_.resize(count);
    for (std::size_t i = 0; i < count; ++i) {
      tallies_.push_back({.columns = {i}, .sketch = FmSketch(request.sketch_size())});
    }
    for (const tipb::AnalyzeColumnGroup& group : request.column_groups()) {
      std::vector<std::size_t> columns(group.column_offsets().begin(),
                                       group.column_offsets().end());
      if (std::ranges::any_of(columns, [count](std::size_t place) { return place >= count; })) {
        return Status(Code::kInvalidArgument, "a group names a column that is not analyzed");
      }
      tallies_.push_back(
          {.columns = std::move(columns), .sketch = FmSketch(request.sketch_size())});
    }
    return {};
  }

  bool needs_commit_ts() const override { return scan_->needs_commit_ts(); }
  void Take(std::string_view key, std::string_view value, mvcc::Timestamp commit) override {
    scan_->Add(key, value, commit);
  }

  Status EndBatch() override {
    const Batch& batch = scan_->TakeBatch();
    for (const std::uint32_t row : batch.rows) {
      for (std::size_t i = 0; i < datums_.size(); ++i) {
        datums_[i].clear();
        keys_[i].clear();
        PutDatum(*batch.columns[i], row, scan_->types()[i], TimeZone(), &datums_[i]);
        PutGroupKey(*batch.columns[i], row, scan_->types()[i], &keys_[i]);
      }
      for (Tally& tally : tallies_) Count(tally);
      Sample();
      ++rows_;
    }
    context_.texts().Clear();
    return context_.status();
  }

  std::size_t kept_bytes() const override {
    std::size_t bytes = sample_bytes_;
    for (const Tally& tally : tallies_) bytes += tally.sketch.bytes();
    return bytes;
  }

  Result<std::string> Finish() override {
    tipb::AnalyzeColumnsResp response;
    tipb::RowSampleCollector* out = response.mutable_row_collector();
    out->set_count(rows_);
    for (const Tally& tally : tallies_) {
      out->add_null_counts(tally.nulls);
      out->add_total_size(tally.bytes);
      tally.sketch.ToProto(out->add_fm_sketch());
    }
    for (tipb::RowSample& sample : samples_) *out->add_samples() = std::move(sample);
    return response.SerializeAsString();
  }

 private:
  // Of one column, or of several together.
  struct Tally {
    std::vector<std::size_t> columns;
    FmSketch sketch;
    std::int64_t nulls = 0;
    std::int64_t bytes = 0;
  };

  void Count(Tally& tally) {
    const auto is_null = [this](std::size_t i) {
      return datums_[i].front() == static_cast<char>(DatumFlag::kNull);
    };
    if (tally.columns.size() == 1 && is_null(tally.columns.front())) {
      ++tally.nulls;
      return;
    }
    joined_.clear();
    for (const std::size_t i : tally.columns) {
      joined_ += keys_[i];
      tally.bytes += std::ssize(datums_[i]) - 1;
    }
    tally.sketch.Add(joined_);
  }

  // Each row with a certain chance; or so many rows, those that have drawn the highest weights.
  void Sample() {
    const auto weight = static_cast<std::int64_t>(random_.Next() >> 1);
    const auto heavier = [](const tipb::RowSample& a, const tipb::RowSample& b) {
      return a.weight() > b.weight();
    };
    if (sample_size_ == 0) {
      if (static_cast<double>(weight) <= sample_rate_ * 0x1p63) AddSample(0);
      return;
    }
    if (samples_.size() == sample_size_) {
      if (weight <= samples_.front().weight()) return;
      std::ranges::pop_heap(samples_, heavier);
      sample_bytes_ -= samples_.back().SpaceUsedLong();
      samples_.pop_back();
    }
    AddSample(weight);
    std::ranges::push_heap(samples_, heavier);
  }

  void AddSample(std::int64_t weight) {
    tipb::RowSample& sample = samples_.emplace_back();
    sample.set_weight(weight);
    for (const std::string& datum : datums_) sample.add_row(datum);
    sample_bytes_ += sample.SpaceUsedLong();
  }

  const std::size_t sample_size_;
  const double sample_rate_;
  SeededRandom random_;
  Context context_{Session()};
  std::unique_ptr<Scan> scan_;
  // Of the current row: its values, and what they are told apart by.
  std::vector<std::string> datums_;
  std::vector<std::string> keys_;
  std::string joined_;

  std::int64_t rows_ = 0;
  std::vector<Tally> tallies_;
  std::vector<tipb::RowSample> samples_;
  std::size_t sample_bytes_ = 0;
};

}  // namespace

Result<JobPtr> MakeRowSampling(const tipb::AnalyzeColumnsReq& request, std::uint64_t seed) {
  auto job = std::make_unique<RowSampling>(request, seed);
  RUTILE_RETURN_IF_ERROR(job->Build(request));
  return JobPtr(std::move(job));
}

Result<JobPtr> MakeAnalyzeJob(std::string_view request, std::uint64_t seed) {
  tipb::AnalyzeReq parsed;
  RUTILE_RETURN_IF_ERROR(ParseRequest(request, &parsed));
  if (parsed.tp() == tipb::TypeFullSampling) return MakeRowSampling(parsed.col_req(), seed);
  if (parsed.tp() == tipb::TypeIndex && parsed.idx_req().version() == 2) {
    return MakeIndexHistogram(parsed.idx_req());
  }
  return Status(Code::kUnimplemented, "statistics of the first version (" +
                                          tipb::AnalyzeType_Name(parsed.tp()) +
                                          ") are not supported; set tidb_analyze_version to 2");
}

}  // namespace rutile::cop
