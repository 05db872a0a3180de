#include "transfer/formats/inspected_reader.h"

#include <fmt/core.h>

#include <algorithm>
#include <nlohmann/json.hpp>

#include "base/json.h"
#include "transfer/formats/doubts.h"
#include "transfer/formats/pair_csv.h"
#include "transfer/formats/pair_json.h"
#include "transfer/formats/pair_lines.h"
#include "transfer/formats/raw_scan_dump.h"

namespace rutile::cmd {
namespace {

constexpr std::size_t kMaxFirstFieldBytes = 1024;
constexpr std::size_t kMaxSampledPairs = 10'000;

Result<std::unique_ptr<PairReader>> OpenPairs(const std::string& path, const PairLayout& layout,
                                              const Clock& clock) {
  if (layout.dump == Dump::kTcli) return OpenPairCsv(path, layout);
  if (layout.dump != Dump::kNone) return OpenRawScanDump(path, layout.dump, clock);
  if (layout.syntax == PairLayout::Syntax::kCsv) return OpenPairCsv(path, layout);
  if (layout.syntax == PairLayout::Syntax::kJson) return OpenPairJson(path, layout);
  RUTILE_ASSIGN_OR_RETURN(auto lines, PairLines::Open(path, layout));
  return std::unique_ptr<PairReader>(std::move(lines));
}

// Returns at most kMaxFirstFieldBytes, and keeps UTF-8 valid.
std::string HeadOf(std::string_view bytes) {
  std::size_t size = 0;
  while (size < bytes.size()) {
    const std::size_t next = size + FirstCharacter(bytes.substr(size)).size;
    if (next > kMaxFirstFieldBytes) break;
    size = next;
  }
  return std::string(bytes.substr(0, size));
}

}  // namespace

Result<std::unique_ptr<InspectedReader>> InspectedReader::Open(const std::string& path,
                                                               const PairLayout& layout,
                                                               const Clock& clock) {
  RUTILE_ASSIGN_OR_RETURN(auto reader, OpenPairs(path, layout, clock));
  return std::unique_ptr<InspectedReader>(new InspectedReader(std::move(reader), layout));
}

// A header or a message cannot pass for JSON or for a dump, and other encodings than text are the
// output of `scan`.
InspectedReader::InspectedReader(std::unique_ptr<PairReader> reader, const PairLayout& layout)
    : reader_(std::move(reader)),
      layout_(layout),
      odd_pairs_(/*compares_content=*/layout.format == TextFormat::kText &&
                 layout.syntax != PairLayout::Syntax::kJson && layout.dump == Dump::kNone) {}

Result<std::optional<PairWithTtl>> InspectedReader::Next() {
  Result<std::optional<PairWithTtl>> entry = reader_->Next();
  if (!entry.ok() || !entry.value() || ++position_ <= inspected_) return entry;
  inspected_ = position_;
  const auto& [key, value] = entry.value()->pair;
  if (!first_) first_.emplace(HeadOf(key), HeadOf(value));
  keys_.Add(key);
  odd_pairs_.Add(key, value, reader_->WasSplitAtSpace());
  return entry;
}

bool InspectedReader::Rewind() {
  if (!reader_->Rewind()) return false;
  position_ = 0;
  return true;
}

std::string InspectedReader::DescribeRepeats() const {
  // The bound is below a half, for dumps in which every second line begins with the same word.
  if (inspected_ == 0 || 5 * keys_.distinct() > 3 * inspected_) return {};
  return fmt::format(
      "the keys mostly repeat: {} pairs have {}{} distinct key{}, and only the last value of each "
      "is kept; check that each line begins with its key",
      inspected_, keys_.is_exact() ? "" : "about ", keys_.distinct(),
      keys_.distinct() == 1 ? "" : "s");
}

std::vector<std::string> InspectedReader::TakeWarnings(std::span<const PairWithTtl> first) {
  std::vector<std::string> warnings;
  if (layout_.is_literal) return warnings;
  const auto add = [&](const std::string& warning) {
    if (!warning.empty() && warned_.insert(warning).second) warnings.push_back(warning);
  };
  if (!has_warned_of_repeats_) add(DescribeRepeats());
  has_warned_of_repeats_ = has_warned_of_repeats_ || !warnings.empty();
  if (layout_.dump == Dump::kNone) {
    add(DescribeDoubt(layout_, first.first(std::min(first.size(), kMaxSampledPairs)),
                      odd_pairs_.is_mostly_split_at_spaces()));
  }
  add(odd_pairs_.Describe());
  add(std::string(reader_->Doubt()));
  return warnings;
}

std::vector<std::string> InspectedReader::Summarize() const {
  std::vector<std::string> lines;
  if (first_) {
    lines.push_back("first pair: " + DescribePair(first_->first, first_->second));
    lines.push_back(
        keys_.is_exact()
            ? fmt::format("repeated keys: {} of {}", keys_.repeated(), keys_.distinct())
            : fmt::format("repeated keys: about {}, estimated from a sample of the keys",
                          keys_.repeated()));
  }
  if (reader_->Skipped() > 0) {
    lines.push_back(
        fmt::format("skipped records: {} (expired, deleted, older versions or TiKV's own)",
                    reader_->Skipped()));
  }
  return lines;
}

std::string InspectedReader::SummarizeAsJson(std::uint64_t written) const {
  nlohmann::ordered_json summary = {{"written", written},
                                    {"repeated_keys", keys_.repeated()},
                                    {"repeated_keys_estimated", !keys_.is_exact()}};
  if (first_) {
    SetBytesField(summary["first_pair"], "key", layout_.format, first_->first);
    SetBytesField(summary["first_pair"], "value", layout_.format, first_->second);
  }
  return DumpJson(summary);
}

}  // namespace rutile::cmd
