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

// What is written at a time, as much as the client puts into one request.
constexpr std::size_t kBatchBytes = std::size_t{7} << 20;
// Of a text that cannot be read twice: so much is looked at before anything is written.
constexpr std::size_t kHeldBytes = std::size_t{64} << 20;
// What a pair takes beside its bytes.
constexpr std::size_t kPairBytes = 64;

std::size_t SizeOf(const Pair& pair) { return pair.first.size() + pair.second.size() + kPairBytes; }

// `ttl`: text behind the value.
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
  RUTILE_ASSIGN_OR_RETURN(const auto times, TimesToLive(client, pairs));
  for (std::size_t i = 0; i < pairs.size(); ++i) {
    // Others have ended meanwhile.
    if (times[i]) Print(pairs[i], fmt::format("\t{}", *times[i]), request);
  }
  return {};
}

Status PrintAll(RawClient& client, const ScanRequest& request, Progress* progress,
                std::uint64_t* inexact) {
  const auto scan = client.OpenScan(request.start, request.end, request.options);
  const bool is_shared = IsOutputTerminal();  // The pairs and the progress are on one screen.
  std::string last;
  while (true) {
    const Result<std::vector<Pair>> pairs = Await(*scan, &client::RawScan::Next);
    Status status = pairs.status();
    if (status.ok()) {
      if (is_shared) progress->Clear();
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

// Gathers pairs, and writes them when they are a batch.
class PairWriter {
 public:
  PairWriter(RawClient& client, Progress& progress) : client_(client), progress_(progress) {}

  Status Put(TimedPair timed) {
    const std::size_t size = SizeOf(timed.pair);
    if (bytes_ > 0 && bytes_ + size > kBatchBytes) RUTILE_RETURN_IF_ERROR(Flush());
    bytes_ += size;
    ++taken_;
    progress_.Add(timed.pair.first.size() + timed.pair.second.size());
    pairs_.push_back(std::move(timed));
    return {};
  }
  Status Flush() {
    bytes_ = 0;
    Status status = PutTimed(client_, std::exchange(pairs_, {}));
    if (!status.ok()) return Explain(std::move(status));
    written_ = taken_;
    return {};
  }
  // What has been written when something goes wrong.
  Status Explain(Status status) const {
    if (written_ == 0) return status;
    return std::move(status).WithContext(
        fmt::format("the first {} pairs are written, and can be written again", written_));
  }
  std::uint64_t written() const { return written_; }

 private:
  RawClient& client_;
  Progress& progress_;
  std::vector<TimedPair> pairs_;
  std::size_t bytes_ = 0;
  std::uint64_t taken_ = 0;
  std::uint64_t written_ = 0;
};

// Takes in pairs until there are no more, which is told, or they are as much as may be held.
Result<bool> Hold(PairLines& lines, std::vector<TimedPair>* held) {
  for (std::size_t bytes = 0; bytes < kHeldBytes;) {
    RUTILE_ASSIGN_OR_RETURN(std::optional<TimedPair> timed, lines.Next());
    if (!timed) return true;
    bytes += SizeOf(timed->pair);
    held->push_back(std::move(*timed));
  }
  return false;
}

// Looks at the rest, and goes back to the beginning if that is possible.
Result<bool> CheckRest(PairLines& lines) {
  if (!lines.Rewind()) return false;
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const std::optional<TimedPair> timed, lines.Next());
    if (!timed) return lines.Rewind();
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
    std::fprintf(
        stderr,
        "warning: %llu of these pairs have line ends, or spaces in their keys, and are not "
        "read back from this text as they were; --format escaped is exact\n",
        static_cast<unsigned long long>(inexact));
  }
  return status;
}

Status WritePairs(RawClient& client, const WriteRequest& request) {
  RUTILE_ASSIGN_OR_RETURN(const auto lines,
                          PairLines::Open(request.path, request.format, request.with_ttl));
  std::vector<TimedPair> held;
  RUTILE_ASSIGN_OR_RETURN(const bool is_all, Hold(*lines, &held));
  if (!is_all) {
    RUTILE_ASSIGN_OR_RETURN(const bool is_checked, CheckRest(*lines));
    if (is_checked) held.clear();
  }
  Progress progress(request.progress);
  PairWriter writer(client, progress);
  for (TimedPair& timed : held) RUTILE_RETURN_IF_ERROR(writer.Put(std::move(timed)));
  held = {};
  while (!is_all) {
    Result<std::optional<TimedPair>> timed = lines->Next();
    if (!timed.ok()) return writer.Explain(timed.status());
    if (!timed.value()) break;
    RUTILE_RETURN_IF_ERROR(writer.Put(*std::move(timed).value()));
  }
  RUTILE_RETURN_IF_ERROR(writer.Flush());
  progress.Clear();
  std::printf("%llu pairs written\n", static_cast<unsigned long long>(writer.written()));
  return {};
}

}  // namespace rutile::cmd
