// The handler for the columns of a table in statistics of version 1.
#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

#include "base/random.h"
#include "codec/integers.h"
#include "cop/analyze/analyze.h"

namespace rutile::cop {
namespace {

// Appends a non-NULL value as TiDB encodes it when it queries a CM sketch: a string as its sort
// key, and everything that is stored as an integer as a varint. `scratch` is overwritten.
void PutSketchDatum(const Column& column, std::size_t row, const FieldType& type,
                    std::string* scratch, std::string* out) {
  const auto put = [out](DatumFlag flag, std::uint64_t varint) {
    out->push_back(static_cast<char>(flag));
    codec::PutVarint(out, varint);
  };
  const auto put_signed = [&](std::int64_t value) { put(DatumFlag::kVarint, Zigzag(value)); };
  if (type.eval_type == EvalType::kString) {
    scratch->clear();
    type.collation.AppendSortKey(column.values<StringRef>()[row], scratch);
    put(DatumFlag::kCompactBytes, Zigzag(std::ssize(*scratch)));
    out->append(*scratch);
  } else if (type.eval_type == EvalType::kDateTime) {
    put(DatumFlag::kUvarint, column.values<DateTime>()[row].Pack());
  } else if (type.eval_type == EvalType::kDuration) {
    put_signed(column.values<Duration>()[row].count());
  } else if (type.sql == SqlType::kYear) {
    put_signed(column.values<std::int64_t>()[row]);
  } else {
    PutDatum(column, row, type, TimeZone(), out);
  }
}

// The statistics of one column: a reservoir sample of its values, and counts and sketches of all.
class ColumnCollector {
 public:
  ColumnCollector(const tipb::AnalyzeColumnsReq& request, CmSketch frequencies,
                  MemoryBudget& budget)
      : sample_size_(static_cast<std::size_t>(std::max<std::int64_t>(request.sample_size(), 0))),
        distinct_(request.sketch_size(), budget),
        frequencies_(std::move(frequencies)),
        sample_memory_(budget) {}

  void AddNull() { ++nulls_; }
  void Add(const std::string& datum, Random& random) {
    ++count_;
    bytes_ += std::ssize(datum) - 1;
    distinct_.Add(datum);
    frequencies_.Add(datum);
    const std::size_t slot = samples_.size() < sample_size_
                                 ? samples_.size()
                                 : random.Below(static_cast<std::uint64_t>(count_));
    if (slot >= sample_size_ || !sample_memory_.Grow(SampleBytes(datum))) return;
    Sample sample{.position = count_, .datum = datum};
    if (slot == samples_.size()) return samples_.push_back(std::move(sample));
    std::swap(sample, samples_[slot]);
    sample_memory_.Shrink(SampleBytes(sample.datum));
  }

  void MoveTo(tipb::SampleCollector* out) {
    // TiDB derives the column's correlation with the handle from the order of the samples.
    std::ranges::sort(samples_, {}, &Sample::position);
    for (Sample& sample : samples_) out->add_samples(std::move(sample.datum));
    out->set_null_count(nulls_);
    out->set_count(count_);
    out->set_total_size(bytes_);
    distinct_.ToProto(out->mutable_fm_sketch());
    if (frequencies_.depth() > 0) frequencies_.ToProto(out->mutable_cm_sketch());
  }

 private:
  struct Sample {
    std::int64_t position = 0;
    std::string datum = {};
  };

  // Returns the memory of a sample, here and in the encoded response.
  static std::size_t SampleBytes(const std::string& datum) {
    constexpr std::size_t kOverheadBytes = 192;
    return 2 * datum.size() + kOverheadBytes;
  }

  std::size_t sample_size_;
  std::int64_t nulls_ = 0;
  std::int64_t count_ = 0;  // It does not include NULLs.
  std::int64_t bytes_ = 0;
  FmSketch distinct_;
  CmSketch frequencies_;
  Reservation sample_memory_;
  std::vector<Sample> samples_;
};

// Collects the statistics of each column of a table scan. If the first column is an integer handle,
// it gets an exact histogram instead, because its values arrive sorted.
class ColumnSampling final : public RequestHandler {
 public:
  ColumnSampling(std::unique_ptr<IndexStatistics> primary_key, std::uint64_t seed,
                 const Resources& resources, Reservation strings)
      : random_(seed),
        context_(Session(), resources),
        strings_(std::move(strings)),
        primary_key_(std::move(primary_key)),
        buffer_memory_(resources.memory) {}

  Status Build(const tipb::AnalyzeColumnsReq& request) {
    const ColumnInfos& columns = request.columns_info();
    RUTILE_ASSIGN_OR_RETURN(scan_, Scan::OfTable(columns, request.primary_column_ids(), context_));
    if (!columns.empty() && columns[0].pk_handle()) {
      handles_.emplace(request.bucket_size(), /*has_bucket_ndv=*/false, context_.memory());
    }
    constexpr std::size_t kCollectorBytes = 1024;
    if (!context_.Reserve(scan_->types().size() * kCollectorBytes)) return context_.status();
    for (int i = handles_ ? 1 : 0; i < columns.size(); ++i) {
      RUTILE_ASSIGN_OR_RETURN(
          CmSketch sketch,
          CmSketch::Make(request.cmsketch_depth(), request.cmsketch_width(), context_.memory()));
      sketch_depth_ = sketch.depth();
      collectors_.emplace_back(request, std::move(sketch), context_.memory());
    }
    return {};
  }

  bool needs_commit_ts() const override { return scan_->needs_commit_ts(); }
  std::size_t wanted_rows() const override { return SamplingBatchRows(*scan_); }
  void Consume(std::string_view key, std::string_view value, mvcc::Timestamp commit_ts) override {
    scan_->Add(key, value, commit_ts);
    if (primary_key_ != nullptr) primary_key_->Add(key);
  }

  Status EndBatch() override {
    context_.BeginStep();
    const Batch& batch = scan_->TakeBatch();
    for (std::size_t i = 0; i < batch.columns.size(); ++i) AddColumn(batch, i);
    context_.arena().Clear();
    return context_.status();
  }

  Result<std::string> Finish() override {
    RUTILE_RETURN_IF_ERROR(context_.status());
    tipb::AnalyzeMixedResp response;
    tipb::AnalyzeColumnsResp* columns = response.mutable_columns_resp();
    for (ColumnCollector& collector : collectors_) collector.MoveTo(columns->add_collectors());
    if (handles_) handles_->MoveTo(columns->mutable_pk_hist());
    if (primary_key_ == nullptr) return columns->SerializeAsString();
    RUTILE_RETURN_IF_ERROR(primary_key_->Finish(response.mutable_index_resp()));
    return response.SerializeAsString();
  }

 private:
  void AddColumn(const Batch& batch, std::size_t index) {
    const Column& column = *batch.columns[index];
    const FieldType& type = scan_->types()[index];
    // Each of the two buffers may have twice the capacity that it needs.
    if (!buffer_memory_.GrowTo(4 * MaxGroupKeyBytes(LongestString(column, batch.rows), type)))
      return;
    ColumnCollector* const collector =
        handles_ && index == 0 ? nullptr : &collectors_[index - (handles_ ? 1 : 0)];
    for (const std::uint32_t row : batch.rows) {
      if (column.is_null(row)) {
        if (collector != nullptr) collector->AddNull();
        continue;
      }
      datum_.clear();
      PutSketchDatum(column, row, type, &sort_key_, &datum_);
      if (!context_.CheckTimeAfter(datum_.size() + sketch_depth_)) return;
      collector != nullptr ? collector->Add(datum_, random_) : handles_->Add(datum_, 1);
    }
  }

  SeededRandom random_;
  Context context_;
  const Reservation strings_;
  const std::unique_ptr<IndexStatistics> primary_key_;
  std::unique_ptr<Scan> scan_;
  std::optional<HistogramBuilder> handles_;
  std::vector<ColumnCollector> collectors_;  // There is one for each column but the handle.
  std::size_t sketch_depth_ = 0;
  Reservation buffer_memory_;
  std::string sort_key_;
  std::string datum_;
};

}  // namespace

Result<RequestHandlerPtr> MakeColumnSampling(const tipb::AnalyzeColumnsReq& request,
                                             std::unique_ptr<IndexStatistics> primary_key,
                                             std::uint64_t seed, const Resources& resources,
                                             Reservation strings) {
  auto handler =
      std::make_unique<ColumnSampling>(std::move(primary_key), seed, resources, std::move(strings));
  RUTILE_RETURN_IF_ERROR(handler->Build(request));
  return RequestHandlerPtr(std::move(handler));
}

}  // namespace rutile::cop
