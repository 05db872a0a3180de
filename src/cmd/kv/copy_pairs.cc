#include "cmd/kv/copy_pairs.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/printable.h"
#include "client/await.h"
#include "cmd/commands.h"
#include "cmd/kv/progress.h"
#include "cmd/kv/ttl.h"
#include "transfer/formats/other_formats.h"
#include "transfer/formats/pair_csv.h"
#include "transfer/formats/pair_json.h"
#include "transfer/formats/pair_lines.h"

namespace rutile::cmd {
namespace {

using client::Await;
using client::RawClient;
using Pair = RawClient::Pair;

// The size of one write batch, which is the most that the client puts into one request.
constexpr std::size_t kBatchBytes = std::size_t{7} << 20;
// For input that cannot be reread, this much is validated before anything is written.
constexpr std::size_t kMaxBufferedBytes = std::size_t{64} << 20;
// This many pairs are examined for signs of a wrong --format.
constexpr std::size_t kMaxExaminedPairs = 10'000;
// Each pair counts this many bytes in addition to its key and value.
constexpr std::size_t kPairOverheadBytes = 64;

std::size_t SizeOf(const Pair& pair) {
  return pair.first.size() + pair.second.size() + kPairOverheadBytes;
}

std::string FormatPair(const PairLayout& layout, const PairWithTtl& entry) {
  switch (layout.syntax) {
    case PairLayout::Syntax::kLines: return FormatPairLine(layout, entry);
    case PairLayout::Syntax::kCsv: return FormatPairCsv(layout, entry);
    case PairLayout::Syntax::kJson: return FormatPairJson(layout, entry);
  }
  RUTILE_UNREACHABLE();
}

Result<std::unique_ptr<PairReader>> OpenPairs(const std::string& path, const PairLayout& layout) {
  if (layout.syntax == PairLayout::Syntax::kCsv) return OpenPairCsv(path, layout);
  if (layout.syntax == PairLayout::Syntax::kJson) return OpenPairJson(path, layout);
  RUTILE_ASSIGN_OR_RETURN(auto lines, PairLines::Open(path, layout));
  return std::unique_ptr<PairReader>(std::move(lines));
}

Status PrintPage(RawClient& client, const std::vector<Pair>& pairs, const PairLayout& layout) {
  if (!layout.has_ttl) {
    for (const Pair& pair : pairs) PrintLine(FormatPair(layout, {.pair = pair}));
    return {};
  }
  RUTILE_ASSIGN_OR_RETURN(const auto ttls, FetchTtls(client, pairs));
  for (std::size_t i = 0; i < pairs.size(); ++i) {
    // A key without a result has expired or been deleted since the scan.
    if (ttls[i]) PrintLine(FormatPair(layout, {.pair = pairs[i], .ttl_seconds = *ttls[i]}));
  }
  return {};
}

// Prints the whole range, and counts the pairs that do not round-trip as text in `*inexact`.
Status PrintAll(RawClient& client, const ScanRequest& request, Progress* progress,
                std::uint64_t* inexact) {
  const auto scan = client.OpenScan(request.start, request.end, request.options);
  // The pairs and the progress line share a screen.
  const bool shares_terminal = IsOutputTerminal();
  std::string last;
  while (true) {
    const Result<std::vector<Pair>> pairs = Await(*scan, &client::RawScan::Next);
    Status status = pairs.status();
    if (status.ok()) {
      if (shares_terminal) progress->Clear();
      status = PrintPage(client, pairs.value(), request.layout);
    }
    if (!status.ok()) {
      if (progress->pairs() == 0) return status;
      return std::move(status).WithContext(fmt::format("after {} pairs, up to the key '{}'",
                                                       progress->pairs(),
                                                       FormatBytes(TextFormat::kEscaped, last)));
    }
    if (pairs.value().empty()) return FlushOutput();
    for (const Pair& pair : pairs.value()) {
      if (!IsExactAsText(pair.first, pair.second)) ++*inexact;
      progress->Add(pair.first.size() + pair.second.size());
    }
    RUTILE_RETURN_IF_ERROR(CheckOutput());
    last = pairs.value().back().first;
  }
}

// Buffers pairs and writes them in batches of up to kBatchBytes.
class PairWriter {
 public:
  PairWriter(RawClient& client, Progress& progress, bool is_dry_run)
      : client_(client), progress_(progress), is_dry_run_(is_dry_run) {}

  Status Put(PairWithTtl entry) {
    const std::size_t size = SizeOf(entry.pair);
    if (bytes_ > 0 && bytes_ + size > kBatchBytes) RUTILE_RETURN_IF_ERROR(Flush());
    bytes_ += size;
    ++accepted_;
    progress_.Add(entry.pair.first.size() + entry.pair.second.size());
    pairs_.push_back(std::move(entry));
    return {};
  }
  Status Flush() {
    bytes_ = 0;
    if (is_dry_run_) return CountExisting();
    Status status = PutPairsWithTtl(client_, std::exchange(pairs_, {}));
    if (!status.ok()) return WithWrittenCount(std::move(status));
    written_ = accepted_;
    return {};
  }
  // Adds the number of pairs that were already written to an error.
  Status WithWrittenCount(Status status) const {
    if (written_ == 0) return status;
    return std::move(status).WithContext(fmt::format(
        "the first {} pairs were written, and it is safe to write them again", written_));
  }
  std::uint64_t accepted() const { return accepted_; }
  std::uint64_t existing() const { return existing_; }  // Only a dry run counts these keys.

 private:
  Status CountExisting() {
    std::vector<std::string> keys;
    for (PairWithTtl& one : std::exchange(pairs_, {})) keys.push_back(std::move(one.pair.first));
    RUTILE_ASSIGN_OR_RETURN(const auto found, Await(client_, &RawClient::BatchGet, keys));
    existing_ += found.size();
    return {};
  }

  RawClient& client_;
  Progress& progress_;
  const bool is_dry_run_;
  std::uint64_t existing_ = 0;
  std::vector<PairWithTtl> pairs_;
  std::size_t bytes_ = 0;
  std::uint64_t accepted_ = 0;
  std::uint64_t written_ = 0;
};

// Reads pairs into `*buffered`, up to kMaxBufferedBytes. Returns true if it reached the end of the
// input.
Result<bool> BufferPairs(PairReader& reader, std::vector<PairWithTtl>* buffered) {
  for (std::size_t bytes = 0; bytes < kMaxBufferedBytes;) {
    RUTILE_ASSIGN_OR_RETURN(std::optional<PairWithTtl> entry, reader.Next());
    if (!entry) return true;
    bytes += SizeOf(entry->pair);
    buffered->push_back(std::move(*entry));
  }
  return false;
}

// Validates the whole input and rewinds it. Returns false, without reading anything, if the input
// cannot be rewound.
Result<bool> ValidateAndRewind(PairReader& reader) {
  if (!reader.Rewind()) return false;
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const std::optional<PairWithTtl> entry, reader.Next());
    if (!entry) return reader.Rewind();
  }
}

}  // namespace

Status PrintPairs(RawClient& client, const ScanRequest& request) {
  Progress progress(request.progress);
  std::uint64_t inexact = 0;
  const PairLayout& layout = request.layout;
  if (layout.syntax == PairLayout::Syntax::kCsv && layout.has_header)
    PrintLine(FormatCsvHeader(layout));
  Status status = PrintAll(client, request, &progress, &inexact);
  progress.Finish();
  if (status.ok() && inexact > 0 && layout.syntax == PairLayout::Syntax::kLines &&
      layout.format == TextFormat::kText && layout.has_values && !IsOutputTerminal()) {
    PrintWarning(
        fmt::format("{} of these pairs contain line breaks, or spaces in their keys, and cannot be "
                    "read back from this output unchanged; --format escaped is exact",
                    inexact));
  }
  return status;
}

Status PreviewRangeDeletion(RawClient& client, const KeyRange& range) {
  const auto scan = client.OpenScan(range.lower, range.upper,
                                    {.limit = client::ScanOptions::kNoLimit, .key_only = true});
  std::string first;
  std::string extent;
  for (std::size_t count = 0;;) {
    RUTILE_ASSIGN_OR_RETURN(const std::vector<Pair> pairs, Await(*scan, &client::RawScan::Next));
    if (pairs.empty()) return PrintDryRun(fmt::format("delete {} raw keys{}", count, extent));
    if (count == 0) first = pairs.front().first;
    count += pairs.size();
    extent = fmt::format(", from '{}' to '{}'", Printable(first), Printable(pairs.back().first));
  }
}

Status WritePairs(RawClient& client, const WriteRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const auto reader, OpenPairs(request.path, request.layout));
  std::vector<PairWithTtl> buffered;
  RUTILE_ASSIGN_OR_RETURN(const bool is_fully_buffered, BufferPairs(*reader, &buffered));
  const std::string_view doubt = DescribeDoubt(
      request.layout, std::span(buffered).first(std::min(buffered.size(), kMaxExaminedPairs)));
  if (!doubt.empty()) PrintWarning(doubt);
  if (!is_fully_buffered) {
    RUTILE_ASSIGN_OR_RETURN(const bool is_checked, ValidateAndRewind(*reader));
    if (is_checked) buffered.clear();
  }
  Progress progress(request.progress);
  PairWriter writer(client, progress, request.is_dry_run);
  for (PairWithTtl& entry : buffered) RUTILE_RETURN_IF_ERROR(writer.Put(std::move(entry)));
  buffered = {};
  while (!is_fully_buffered) {
    Result<std::optional<PairWithTtl>> entry = reader->Next();
    if (!entry.ok()) return writer.WithWrittenCount(entry.status());
    if (!entry.value()) break;
    RUTILE_RETURN_IF_ERROR(writer.Put(*std::move(entry).value()));
  }
  RUTILE_RETURN_IF_ERROR(writer.Flush());
  progress.Clear();
  if (!reader->Doubt().empty()) PrintWarning(reader->Doubt());
  const bool as_json = request.layout.syntax == PairLayout::Syntax::kJson;
  const std::uint64_t count = writer.accepted();
  if (request.is_dry_run) {
    return PrintDryRun(
        fmt::format("write {} pairs, {} of them over existing keys", count, writer.existing()),
        as_json);
  }
  PrintLine(as_json ? fmt::format(R"({{"written":{}}})", count)
                    : fmt::format("{} pairs written", count));
  return {};
}

}  // namespace rutile::cmd
