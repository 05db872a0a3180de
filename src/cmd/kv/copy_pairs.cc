#include "cmd/kv/copy_pairs.h"

#include <fmt/core.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

#include "base/printable.h"
#include "client/await.h"
#include "cmd/commands.h"
#include "cmd/kv/ttl.h"
#include "codec/crc64.h"
#include "job/posix/progress_line.h"
#include "job/posix/signals.h"
#include "job/state_file.h"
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
// A dry run reads the existing values, whose sizes it does not know.
constexpr std::size_t kDryRunBatchPairs = 256;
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

// Counts pairs, and shows their number if that is enabled. Not thread-safe.
struct PairMeter {
  void Add(const Pair& pair) {
    ++done.pairs;
    done.bytes += pair.first.size() + pair.second.size();
  }
  void Show() {
    done.elapsed = job::ThisProcess().Now() - started_at;
    if (is_enabled) line.Show(done);
  }

  const bool is_enabled;
  const Instant started_at = job::ThisProcess().Now();
  job::Progress done = {};
  job::ProgressLine line{Seconds(1)};
};

// Passes each page of a scan to `visit`, until the end, an error or a signal.
template <class Visit>
Status ForEachRawPage(RawClient& client, const ScanRequest& request, const Visit& visit) {
  const auto scan = client.OpenScan(request.start, request.end, request.options);
  job::CatchSignals();
  while (true) {
    RUTILE_RETURN_IF_ERROR(job::ThisProcess().CheckStop());
    RUTILE_ASSIGN_OR_RETURN(const std::vector<Pair> pairs, Await(*scan, &client::RawScan::Next));
    if (pairs.empty()) return {};
    RUTILE_RETURN_IF_ERROR(visit(pairs));
  }
}

// Writes pairs in batches of up to kBatchBytes. With a state file, it saves a checkpoint after each
// batch: the number of pairs so far, and a checksum of them and the destination. A later run skips
// that many pairs, and goes on only if it arrives at the same checksum.
//
// Not thread-safe.
class PairWriter {
 public:
  PairWriter(RawClient& client, const WriteRequest& request)
      : client_(client), request_(request), meter_{request.progress} {}

  Status LoadCheckpoint() {
    if (request_.state_path.empty() || request_.is_dry_run) return {};
    RUTILE_RETURN_IF_ERROR(state_.emplace(job::ThisProcess(), request_.state_path).Lock());
    RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> text, state_->Load());
    if (!text) return {};
    std::string kind;
    std::istringstream(*text) >> kind >> written_ >> saved_checksum_;
    return kind == "batch-put" ? Status() : RejectCheckpoint();
  }

  // Writes `first`, and then the pairs of `rest` unless it is null.
  Status WriteAll(std::vector<PairWithTtl> first, PairReader* rest) {
    for (PairWithTtl& entry : first) RUTILE_RETURN_IF_ERROR(Put(std::move(entry)));
    while (rest != nullptr) {
      RUTILE_ASSIGN_OR_RETURN(std::optional<PairWithTtl> entry, rest->Next());
      if (!entry) break;
      RUTILE_RETURN_IF_ERROR(Put(*std::move(entry)));
    }
    if (accepted() < written_) return RejectCheckpoint();
    RUTILE_RETURN_IF_ERROR(Flush());
    meter_.line.Clear();
    // The keys may change from now on, so another run must write them all again.
    return SaveCheckpoint(0);
  }

  std::uint64_t accepted() const { return meter_.done.pairs; }
  std::uint64_t written() const { return written_; }
  std::uint64_t existing() const { return existing_; }  // Only a dry run counts these keys.

 private:
  Status Put(PairWithTtl entry) {
    const std::size_t size = SizeOf(entry.pair);
    if (bytes_ > 0 && bytes_ + size > kBatchBytes) RUTILE_RETURN_IF_ERROR(Flush());
    meter_.Add(entry.pair);
    if (state_) {
      const auto& [key, value] = entry.pair;
      const std::string head =
          fmt::format("{} {} {} {}", key.size(), value.size(), entry.ttl_seconds, key);
      checksum_ = codec::Crc64(value, codec::Crc64(head, checksum_));
    }
    if (accepted() == written_ && checksum_ != saved_checksum_) return RejectCheckpoint();
    if (accepted() <= written_) return {};
    bytes_ += size;
    pairs_.push_back(std::move(entry));
    return request_.is_dry_run && pairs_.size() == kDryRunBatchPairs ? Flush() : Status();
  }

  Status Flush() {
    // Ctrl-C also ends the producer of a pipe, so the last pair may be incomplete.
    RUTILE_RETURN_IF_ERROR(job::ThisProcess().CheckStop());
    bytes_ = 0;
    meter_.Show();
    if (request_.is_dry_run) return CountExisting();
    RUTILE_RETURN_IF_ERROR(PutPairsWithTtl(client_, std::exchange(pairs_, {})));
    written_ = accepted();
    return SaveCheckpoint(written_);
  }

  Status CountExisting() {
    std::vector<std::string> keys;
    for (PairWithTtl& one : std::exchange(pairs_, {})) keys.push_back(std::move(one.pair.first));
    RUTILE_ASSIGN_OR_RETURN(const auto found, Await(client_, &RawClient::BatchGet, keys));
    existing_ += found.size();
    return {};
  }

  Status SaveCheckpoint(std::uint64_t pairs) {
    return state_ ? state_->Save(fmt::format("batch-put {} {}\n", pairs, checksum_)) : Status();
  }

  Status RejectCheckpoint() {
    written_ = 0;
    return Status(Code::kFailedPrecondition,
                  request_.state_path +
                      " is the checkpoint of other input, or of another cluster or keyspace; "
                      "nothing was written. Choose another --state");
  }

  RawClient& client_;
  const WriteRequest& request_;
  PairMeter meter_;
  std::optional<job::StateFile> state_;
  std::vector<PairWithTtl> pairs_;
  std::size_t bytes_ = 0;
  std::uint64_t written_ = 0;  // This includes the pairs of earlier runs.
  std::uint64_t existing_ = 0;
  std::uint64_t checksum_ = codec::Crc64(request_.destination);
  std::uint64_t saved_checksum_ = 0;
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
  PairMeter meter{request.progress};
  std::uint64_t inexact = 0;  // The pairs that do not round-trip as text.
  std::string last;
  const PairLayout& layout = request.layout;
  if (layout.syntax == PairLayout::Syntax::kCsv && layout.has_header)
    PrintLine(FormatCsvHeader(layout));
  Status status = ForEachRawPage(client, request, [&](const std::vector<Pair>& pairs) -> Status {
    if (IsOutputTerminal()) meter.line.Clear();
    RUTILE_RETURN_IF_ERROR(PrintPage(client, pairs, layout));
    RUTILE_RETURN_IF_ERROR(FlushOutput());
    for (const Pair& pair : pairs) {
      if (!IsExactAsText(pair.first, pair.second)) ++inexact;
      meter.Add(pair);
    }
    last = FormatBytes(TextFormat::kEscaped, pairs.back().first);
    meter.Show();
    return {};
  });
  if (request.progress) meter.line.PrintNote(meter.line.Format(meter.done));
  if (!status.ok() && meter.done.pairs > 0) {
    return Status(
        status.code(),
        fmt::format("after {} pairs, up to the key '{}': {}; to resume, scan from that key",
                    meter.done.pairs, last, status.message()));
  }
  if (status.ok() && inexact > 0 && layout.syntax == PairLayout::Syntax::kLines &&
      layout.format == TextFormat::kText && layout.has_values && !IsOutputTerminal()) {
    PrintWarning(
        fmt::format("{} of these pairs contain line breaks, or spaces in their keys, and cannot be "
                    "read back from this output unchanged; --format escaped is exact",
                    inexact));
  }
  return status;
}

Status DeleteKeyRange(RawClient& client, const KeyRange& range) {
  job::CatchSignals();
  const job::Process::Thread watcher = job::ThisProcess().Every(Milliseconds(10), [] {
    if (job::ThisProcess().CheckStop().ok()) return;
    PrintError(
        "interrupted by a signal; a part of the range may be deleted. To resume, run the same "
        "command again");
    job::ExitIfInterrupted();
  });
  return Await(client, &RawClient::DeleteRange, range.lower, range.upper);
}

Status PreviewRangeDeletion(RawClient& client, const KeyRange& range) {
  ScanRequest request{.start = range.lower, .end = range.upper};
  request.options.key_only = true;
  std::size_t count = 0;
  std::string first;
  std::string extent;
  RUTILE_RETURN_IF_ERROR(ForEachRawPage(client, request, [&](const std::vector<Pair>& pairs) {
    if (count == 0) first = pairs.front().first;
    count += pairs.size();
    extent = fmt::format(", from '{}' to '{}'", Printable(first), Printable(pairs.back().first));
    return Status();
  }));
  return PrintDryRun(fmt::format("delete {} raw keys{}", count, extent));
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
  PairWriter writer(client, request);
  RUTILE_RETURN_IF_ERROR(writer.LoadCheckpoint());
  job::CatchSignals();
  Status status = writer.WriteAll(std::move(buffered), is_fully_buffered ? nullptr : reader.get());
  if (!status.ok()) {
    if (writer.written() == 0 && job::ThisProcess().CheckStop().ok()) return status;
    return Status(
        status.code(),
        fmt::format(
            "{}; the first {} pairs were written. To resume, run the same command again, which {}",
            status.message(), writer.written(),
            request.state_path.empty() ? "safely repeats them (see --state)" : "skips them"));
  }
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
