#include "cop/analyze/index_statistics.h"

#include <fmt/core.h>

#include <algorithm>

#include "cop/codec/datum.h"

namespace rutile::cop {
namespace {

// It bounds the time for adding the prefixes of a key. An index of TiDB has 16 columns by default,
// and 64 at most.
constexpr int kMaxIndexColumns = 64;

// Older versions of TiDB leave the version unset for version 1.
bool IsVersion2(const tipb::AnalyzeIndexReq& request) { return request.version() >= 2; }

}  // namespace

Result<std::unique_ptr<IndexStatistics>> IndexStatistics::Make(const tipb::AnalyzeIndexReq& request,
                                                               std::size_t key_offset,
                                                               MemoryBudget& budget) {
  if (request.num_columns() > kMaxIndexColumns) {
    return Status(Code::kInvalidArgument,
                  fmt::format("an index cannot have more than {} columns", kMaxIndexColumns));
  }
  // TiDB discards the CM sketch of version 2.
  const std::int32_t depth = IsVersion2(request) ? 0 : request.cmsketch_depth();
  RUTILE_ASSIGN_OR_RETURN(CmSketch prefixes,
                          CmSketch::Make(depth, request.cmsketch_width(), budget));
  return std::unique_ptr<IndexStatistics>(
      new IndexStatistics(request, key_offset, std::move(prefixes), budget));
}

IndexStatistics::IndexStatistics(const tipb::AnalyzeIndexReq& request, std::size_t key_offset,
                                 CmSketch prefixes, MemoryBudget& budget)
    : columns_(request.num_columns()),
      key_offset_(key_offset),
      top_n_size_(IsVersion2(request) ? static_cast<std::size_t>(std::max(request.top_n_size(), 0))
                                      : 0),
      histogram_(request.bucket_size(), IsVersion2(request), budget),
      distinct_(request.sketch_size(), budget),
      prefixes_(std::move(prefixes)),
      top_n_memory_(budget) {}

void IndexStatistics::Add(std::string_view key) {
  const std::string_view datums = key.substr(std::min(key.size(), key_offset_));
  std::string_view rest = datums;
  for (int i = 0; i < columns_ && !is_corrupt_; ++i) is_corrupt_ = !ConsumeDatum(&rest);
  const std::string_view value = datums.substr(0, datums.size() - rest.size());
  if (value != value_) {
    EndRun();
    value_ = value;
  }
  ++repeats_;
}

void IndexStatistics::EndRun() {
  if (repeats_ == 0) return;
  histogram_.Add(value_, repeats_);
  distinct_.Add(value_);
  if (top_n_size_ > 0) AddToTopN();
  const std::string_view value = value_;
  for (std::string_view rest = value; prefixes_.depth() > 0 && ConsumeDatum(&rest);) {
    prefixes_.Add(value.substr(0, value.size() - rest.size()),
                  static_cast<std::uint64_t>(repeats_));
  }
  repeats_ = 0;
}

void IndexStatistics::AddToTopN() {
  if (top_n_.size() == top_n_size_ && repeats_ <= top_n_.begin()->first) return;
  // Each value counts as the longest so far, three times: here, in the response, and in its
  // encoding.
  constexpr std::size_t kValueOverheadBytes = 96;
  longest_value_ = std::max(longest_value_, value_.size());
  if (!top_n_memory_.GrowTo(3 * (top_n_.size() + 1) * (longest_value_ + kValueOverheadBytes))) {
    return;
  }
  top_n_.emplace(repeats_, value_);
  if (top_n_.size() > top_n_size_) top_n_.erase(top_n_.begin());
}

Status IndexStatistics::status() const {
  if (!is_corrupt_) return top_n_memory_.budget().status();
  return Status(Code::kCorruption, "an index key does not contain all columns of its index");
}

Status IndexStatistics::Finish(tipb::AnalyzeIndexResp* out) {
  EndRun();
  RUTILE_RETURN_IF_ERROR(status());
  out->mutable_collector()->set_count(histogram_.rows());
  distinct_.ToProto(out->mutable_collector()->mutable_fm_sketch());
  histogram_.MoveTo(out->mutable_hist());
  prefixes_.ToProto(out->mutable_cms());
  for (const auto& [count, value] : top_n_) {
    tipb::CMSketchTopN* frequent = out->mutable_cms()->add_top_n();
    frequent->set_data(value);
    frequent->set_count(static_cast<std::uint64_t>(count));
  }
  return {};
}

}  // namespace rutile::cop
