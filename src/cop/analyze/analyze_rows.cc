#include <algorithm>
#include <utility>
#include <vector>

#include "base/random.h"
#include "cop/analyze/analyze.h"
#include "cop/analyze/fm_sketch.h"
#include "cop/exec/scan.h"

namespace rutile::cop {
namespace {

// Samples the rows of a table scan, and computes statistics over all rows for each column and
// column group.
class RowSampling final : public RequestHandler {
 public:
  RowSampling(const tipb::AnalyzeColumnsReq& request, std::uint64_t seed,
              const Resources& resources, Reservation strings)
      : sample_size_(static_cast<std::size_t>(std::max<std::int64_t>(request.sample_size(), 0))),
        sample_rate_(request.sample_rate()),
        random_(seed),
        context_(Session(), resources),
        strings_(std::move(strings)),
        joined_memory_(resources.memory),
        sample_memory_(resources.memory) {}

  Status Build(const tipb::AnalyzeColumnsReq& request) {
    RUTILE_ASSIGN_OR_RETURN(
        scan_, Scan::OfTable(request.columns_info(), request.primary_column_ids(), context_));
    const std::size_t count = scan_->types().size();
    constexpr std::size_t kColumnStatsBytes = 512;
    const std::size_t stats_count = count + static_cast<std::size_t>(request.column_groups_size());
    if (!context_.Reserve(stats_count * kColumnStatsBytes)) return context_.status();
    stats_.reserve(stats_count);
    buffer_bytes_.resize(count);
    total_sizes_.resize(count);
    datums_.resize(count);
    keys_.resize(count);
    for (std::size_t i = 0; i < count; ++i) {
      stats_.push_back(
          {.columns = {i}, .sketch = FmSketch(request.sketch_size(), context_.memory())});
    }
    for (const tipb::AnalyzeColumnGroup& group : request.column_groups()) {
      const auto size = static_cast<std::size_t>(group.column_offsets_size());
      if (!context_.Reserve(size * sizeof(std::size_t))) return context_.status();
      std::vector<std::size_t> columns(group.column_offsets().begin(),
                                       group.column_offsets().end());
      if (std::ranges::any_of(columns, [count](std::size_t index) { return index >= count; })) {
        return Status(Code::kInvalidArgument,
                      "a column group refers to a column that is not analyzed");
      }
      stats_.push_back({.columns = std::move(columns),
                        .sketch = FmSketch(request.sketch_size(), context_.memory())});
    }
    return {};
  }

  bool needs_commit_ts() const override { return scan_->needs_commit_ts(); }
  void Consume(std::string_view key, std::string_view value, mvcc::Timestamp commit_ts) override {
    scan_->Add(key, value, commit_ts);
    if (!context_.has_failed()) scan_->AddDatumSizes(key, total_sizes_);
  }

  std::size_t wanted_rows() const override { return SamplingBatchRows(*scan_); }

  Status EndBatch() override {
    context_.BeginStep();
    const Batch& batch = scan_->TakeBatch();
    ReserveBuffers(batch);
    for (const std::uint32_t row : batch.rows) {
      if (context_.has_failed()) break;
      for (std::size_t i = 0; i < datums_.size(); ++i) {
        datums_[i].clear();
        keys_[i].clear();
        PutDatum(*batch.columns[i], row, scan_->types()[i], TimeZone(), &datums_[i]);
        PutGroupKey(*batch.columns[i], row, scan_->types()[i], &keys_[i]);
      }
      for (ColumnStats& stats : stats_) UpdateStats(stats);
      SampleRow();
      ++rows_;
    }
    context_.arena().Clear();
    return context_.status();
  }

  Result<std::string> Finish() override {
    RUTILE_RETURN_IF_ERROR(context_.status());
    tipb::AnalyzeColumnsResp response;
    tipb::RowSampleCollector* out = response.mutable_row_collector();
    out->set_count(rows_);
    for (const ColumnStats& stats : stats_) {
      out->add_null_counts(stats.nulls);
      std::int64_t bytes = 0;
      for (const std::size_t i : stats.columns) bytes += total_sizes_[i];
      out->add_total_size(bytes);
      stats.sketch.ToProto(out->add_fm_sketch());
    }
    for (tipb::RowSample& sample : samples_) *out->add_samples() = std::move(sample);
    return response.SerializeAsString();
  }

 private:
  // The statistics of one column or one column group.
  struct ColumnStats {
    std::vector<std::size_t> columns;
    FmSketch sketch;
    std::int64_t nulls = 0;
  };

  // Reserves memory for the datum and the key of each column's longest value. Each buffer may have
  // twice the capacity that it needs.
  void ReserveBuffers(const Batch& batch) {
    for (std::size_t i = 0; i < buffer_bytes_.size(); ++i) {
      const std::size_t longest = LongestString(*batch.columns[i], batch.rows);
      const std::size_t bytes = 2 * (longest + MaxGroupKeyBytes(longest, scan_->types()[i]));
      if (bytes > buffer_bytes_[i] && context_.Reserve(bytes - buffer_bytes_[i]))
        buffer_bytes_[i] = bytes;
    }
  }

  // Returns the memory of a sample with these values, here and in the encoded response.
  template <class Datums>
  static std::size_t SampleBytes(const Datums& datums) {
    constexpr std::size_t kSampleOverheadBytes = 256;
    constexpr std::size_t kDatumOverheadBytes = 64;
    std::size_t bytes = kSampleOverheadBytes;
    for (const std::string& datum : datums) bytes += 2 * datum.size() + kDatumOverheadBytes;
    return bytes;
  }

  void UpdateStats(ColumnStats& stats) {
    const auto is_null = [this](std::size_t i) {
      return datums_[i].front() == static_cast<char>(DatumFlag::kNull);
    };
    if (stats.columns.size() == 1 && is_null(stats.columns.front())) {
      ++stats.nulls;
      return;
    }
    std::size_t size = 0;
    for (const std::size_t i : stats.columns) size += keys_[i].size();
    if (!context_.CheckTimeAfter(size + 1) || !joined_memory_.GrowTo(3 * size)) return;
    joined_.clear();
    for (const std::size_t i : stats.columns) joined_ += keys_[i];
    stats.sketch.Add(joined_);
  }

  // Uses Bernoulli sampling at `sample_rate_` if `sample_size_` is zero. Otherwise uses reservoir
  // sampling: each row draws a random weight, and a min-heap keeps the heaviest rows.
  void SampleRow() {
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
      sample_memory_.Shrink(SampleBytes(samples_.back().row()));
      samples_.pop_back();
    }
    AddSample(weight);
    if (!context_.has_failed()) std::ranges::push_heap(samples_, heavier);
  }

  void AddSample(std::int64_t weight) {
    if (!sample_memory_.Grow(SampleBytes(datums_))) return;
    tipb::RowSample& sample = samples_.emplace_back();
    sample.set_weight(weight);
    for (const std::string& datum : datums_) sample.add_row(datum);
  }

  const std::size_t sample_size_;
  const double sample_rate_;
  SeededRandom random_;
  Context context_;
  const Reservation strings_;
  std::unique_ptr<Scan> scan_;
  // For each column of the current row, these hold its datum and its collation-aware group key.
  std::vector<std::string> datums_;
  std::vector<std::string> keys_;
  std::vector<std::size_t> buffer_bytes_;  // This much is reserved for each column's two buffers.
  Reservation joined_memory_;
  std::string joined_;  // The concatenated keys of one column group.

  std::int64_t rows_ = 0;
  std::vector<ColumnStats> stats_;
  // The size of all values of each column. TiDB estimates row widths from it, so it follows TiKV.
  std::vector<std::int64_t> total_sizes_;
  std::vector<tipb::RowSample> samples_;
  Reservation sample_memory_;
};

}  // namespace

Result<RequestHandlerPtr> MakeRowSampling(const tipb::AnalyzeColumnsReq& request,
                                          std::uint64_t seed, const Resources& resources,
                                          Reservation strings) {
  auto handler = std::make_unique<RowSampling>(request, seed, resources, std::move(strings));
  RUTILE_RETURN_IF_ERROR(handler->Build(request));
  return RequestHandlerPtr(std::move(handler));
}

}  // namespace rutile::cop
