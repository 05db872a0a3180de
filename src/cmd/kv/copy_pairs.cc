#include "cmd/kv/copy_pairs.h"

#include <fmt/core.h>

#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/await.h"
#include "cmd/commands.h"
#include "cmd/kv/pair_lines.h"
#include "cmd/kv/progress.h"
#include "cmd/kv/ttl.h"

namespace rutile::cmd {
namespace {

using client::Await;
using client::RawClient;
using Pair = RawClient::Pair;

// The size of one write batch, which is the most that the client puts into one request.
constexpr std::size_t kBatchBytes = std::size_t{7} << 20;
// For input that cannot be reread, this much is validated before anything is written.
constexpr std::size_t kMaxBufferedBytes = std::size_t{64} << 20;
// Each pair counts this many bytes in addition to its key and value.
constexpr std::size_t kPairOverheadBytes = 64;

std::size_t SizeOf(const Pair& pair) {
  return pair.first.size() + pair.second.size() + kPairOverheadBytes;
}

// Prints one pair. `ttl` is appended to the line and is either empty or a tab and the TTL.
void Print(const Pair& pair, const std::string& ttl, const ScanRequest& request) {
  std::string line = FormatBytes(request.format, pair.first);
  if (!request.options.key_only) line += "\t" + FormatBytes(request.format, pair.second);
  PrintLine(line + ttl);
}

Status PrintPage(RawClient& client, const std::vector<Pair>& pairs, const ScanRequest& request) {
  if (!request.with_ttl) {
    for (const Pair& pair : pairs) Print(pair, {}, request);
    return {};
  }
  RUTILE_ASSIGN_OR_RETURN(const auto ttls, FetchTtls(client, pairs));
  for (std::size_t i = 0; i < pairs.size(); ++i) {
    // A key without a result has expired or been deleted since the scan.
    if (ttls[i]) Print(pairs[i], fmt::format("\t{}", *ttls[i]), request);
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
      status = PrintPage(client, pairs.value(), request);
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
  PairWriter(RawClient& client, Progress& progress) : client_(client), progress_(progress) {}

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
  std::uint64_t written() const { return written_; }

 private:
  RawClient& client_;
  Progress& progress_;
  std::vector<PairWithTtl> pairs_;
  std::size_t bytes_ = 0;
  std::uint64_t accepted_ = 0;
  std::uint64_t written_ = 0;
};

// Reads pairs into `*buffered`, up to kMaxBufferedBytes. Returns true if it reached the end of the
// input.
Result<bool> BufferPairs(PairLines& lines, std::vector<PairWithTtl>* buffered) {
  for (std::size_t bytes = 0; bytes < kMaxBufferedBytes;) {
    RUTILE_ASSIGN_OR_RETURN(std::optional<PairWithTtl> entry, lines.Next());
    if (!entry) return true;
    bytes += SizeOf(entry->pair);
    buffered->push_back(std::move(*entry));
  }
  return false;
}

// Validates the whole input and rewinds it. Returns false, without reading anything, if the input
// cannot be rewound.
Result<bool> ValidateAndRewind(PairLines& lines) {
  if (!lines.Rewind()) return false;
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const std::optional<PairWithTtl> entry, lines.Next());
    if (!entry) return lines.Rewind();
  }
}

}  // namespace

Status PrintPairs(RawClient& client, const ScanRequest& request) {
  Progress progress(request.progress);
  std::uint64_t inexact = 0;
  Status status = PrintAll(client, request, &progress, &inexact);
  progress.Finish();
  if (status.ok() && inexact > 0 && request.format == TextFormat::kText &&
      !request.options.key_only && !IsOutputTerminal()) {
    std::fprintf(stderr,
                 "warning: %llu of these pairs contain line breaks, or spaces in their keys, and "
                 "cannot be read back from this output unchanged; --format escaped is exact\n",
                 static_cast<unsigned long long>(inexact));
  }
  return status;
}

Status WritePairs(RawClient& client, const WriteRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const auto lines,
                          PairLines::Open(request.path, request.format, request.with_ttl));
  std::vector<PairWithTtl> buffered;
  RUTILE_ASSIGN_OR_RETURN(const bool is_fully_buffered, BufferPairs(*lines, &buffered));
  if (!is_fully_buffered) {
    RUTILE_ASSIGN_OR_RETURN(const bool is_checked, ValidateAndRewind(*lines));
    if (is_checked) buffered.clear();
  }
  Progress progress(request.progress);
  PairWriter writer(client, progress);
  for (PairWithTtl& entry : buffered) RUTILE_RETURN_IF_ERROR(writer.Put(std::move(entry)));
  buffered = {};
  while (!is_fully_buffered) {
    Result<std::optional<PairWithTtl>> entry = lines->Next();
    if (!entry.ok()) return writer.WithWrittenCount(entry.status());
    if (!entry.value()) break;
    RUTILE_RETURN_IF_ERROR(writer.Put(*std::move(entry).value()));
  }
  RUTILE_RETURN_IF_ERROR(writer.Flush());
  progress.Clear();
  std::printf("%llu pairs written\n", static_cast<unsigned long long>(writer.written()));
  return {};
}

}  // namespace rutile::cmd
