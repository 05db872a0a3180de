#include "transfer/formats/raw_scan_dump.h"

#include <fmt/core.h>

#include <charconv>
#include <cstdint>
#include <optional>
#include <utility>

#include "base/hex.h"
#include "base/text.h"
#include "codec/api_version.h"
#include "codec/integers.h"
#include "codec/memcomparable.h"
#include "env/posix/text_lines.h"

namespace rutile::cmd {
namespace {

constexpr std::uint64_t kDefaultRawScanLimit = 30;
// A smaller number is more likely a counter than an expiry time.
constexpr std::uint64_t kYear2015 = 1'420'070'400;

bool ConsumePrefix(std::string_view* text, std::string_view prefix) {
  if (!text->starts_with(prefix)) return false;
  text->remove_prefix(prefix.size());
  return true;
}

// Decodes what follows a backslash.
std::optional<char> ConsumeEscape(std::string_view* text) {
  constexpr std::pair<std::string_view, char> kNamed[] = {
      {"n", '\n'}, {"r", '\r'}, {"t", '\t'}, {"\"", '"'}, {"\\", '\\'}};
  for (const auto& [name, byte] : kNamed) {
    if (ConsumePrefix(text, name)) return byte;
  }
  const std::string_view digits = text->substr(0, 3);
  std::uint8_t byte = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), byte, 8);
  if (error != std::errc() || end - digits.data() != 3) return std::nullopt;
  text->remove_prefix(3);
  return static_cast<char>(byte);
}

// Decodes a string whose opening quote has been consumed, and consumes its closing quote.
bool ConsumeQuoted(std::string_view* text, std::string* bytes) {
  while (!text->empty()) {
    const char c = text->front();
    text->remove_prefix(1);
    if (c == '"') return true;
    const std::optional<char> byte = c == '\\' ? ConsumeEscape(text) : c;
    if (!byte) return false;
    bytes->push_back(*byte);
  }
  return false;
}

std::optional<PairWithTtl> ParseRawScanRecord(std::string_view line) {
  PairWithTtl record;
  if (ConsumePrefix(&line, "key: \"") && ConsumeQuoted(&line, &record.pair.first) &&
      ConsumePrefix(&line, ", value: \"") && ConsumeQuoted(&line, &record.pair.second) &&
      line.empty()) {
    return record;
  }
  return std::nullopt;
}

std::optional<std::uint64_t> ParseRawScanTotal(std::string_view line) {
  if (!ConsumePrefix(&line, "Total scanned keys: ")) return std::nullopt;
  return ParseInteger<std::uint64_t>(line);
}

std::optional<std::uint64_t> LastEightBytes(std::string_view bytes) {
  if (bytes.size() < 8) return std::nullopt;
  return codec::DecodeBigEndian64(bytes.data() + bytes.size() - 8);
}

// How a key is stored in TiKV.
struct StoredKey {
  enum class Kind : std::uint8_t { kPlain, kTransactional, kRawV2 };

  Kind kind = Kind::kPlain;
  std::string decoded = {};  // It is empty for kPlain.
};

// Transactions and API V2 encode their keys, and append a timestamp except to a lock's key.
StoredKey ClassifyKey(std::string_view stored) {
  std::optional<std::string> key = codec::DecodeMemcomparable(&stored);
  if (!key || (!stored.empty() && stored.size() != 8)) return {};
  const bool is_raw = !stored.empty() && key->size() >= codec::kKeyspacePrefixBytes &&
                      key->front() == static_cast<char>(codec::KeyMode::kRaw);
  return {is_raw ? StoredKey::Kind::kRawV2 : StoredKey::Kind::kTransactional, *std::move(key)};
}

// Turns the records of a dump into pairs, and checks each summary against them. Not thread-safe.
class RawScanReader final : public PairReader {
 public:
  RawScanReader(std::unique_ptr<posix::TextLines> lines, Dump dump, const Clock& clock)
      : lines_(std::move(lines)), dump_(dump), clock_(clock) {}

  Result<std::optional<PairWithTtl>> Next() override {
    while (true) {
      RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> line, lines_->Next());
      if (!line) return Finish();
      if (line->empty()) continue;
      std::optional<PairWithTtl> record = ParseRawScanRecord(*line);
      if (!record) {
        RUTILE_RETURN_IF_ERROR(CheckSummary(*line));
        continue;
      }
      ++pass_.unsummarized;
      RUTILE_ASSIGN_OR_RETURN(const bool is_live, Decode(&*record));
      if (is_live) return record;
      ++pass_.skipped;
    }
  }

  bool Rewind() override {
    if (!lines_->Rewind()) return false;
    pass_ = {};
    return true;
  }

  std::string_view Doubt() const override { return doubt_; }
  std::uint64_t Skipped() const override { return pass_.skipped; }

 private:
  // What has been read since the last Rewind().
  struct Pass {
    std::uint64_t unsummarized = 0;  // The records since the last summary.
    std::uint64_t last_total = 0;
    std::uint64_t skipped = 0;
    std::uint64_t like_v1ttl = 0;   // The values that end like an expiry time.
    bool is_v1 = false;             // Some value does not.
    std::string previous_key = {};  // In API V2, the last key with its keyspace prefix.
  };

  Status Error(std::string_view why) const {
    return Status(Code::kInvalidArgument, fmt::format("{}: {}", lines_->Where(), why));
  }

  Status CheckSummary(std::string_view line) {
    const std::optional<std::uint64_t> total = ParseRawScanTotal(line);
    if (!total) {
      return Error(R"(expected key: "...", value: "...", as `tikv-ctl raw-scan` prints it)");
    }
    const std::uint64_t found = std::exchange(pass_.unsummarized, 0);
    pass_.last_total = *total;
    if (found == *total) return {};
    return Error(fmt::format(
        "the summary counts {} keys, but follows {}; if lines were removed on purpose, remove the "
        "summary too",
        *total, found));
  }

  Result<std::optional<PairWithTtl>> Finish() {
    if (pass_.unsummarized > 0) {
      doubt_ = "the dump does not end with `Total scanned keys`, so it may have been cut short";
    } else if (pass_.last_total == kDefaultRawScanLimit) {
      doubt_ =
          "the dump has 30 keys, which is where tikv-ctl stops unless it gets a higher --limit";
    }
    if (pass_.like_v1ttl > 0 && !pass_.is_v1) return AmbiguousVersion();
    return std::optional<PairWithTtl>();
  }

  Status AmbiguousVersion() const {
    return Error(
        "every value so far ends like an expiry time; pass --dump tikv-ctl-v1ttl if TiKV had "
        "storage.enable-ttl, or else --dump tikv-ctl-v1");
  }

  // Replaces a record by the user's pair. Returns false if there is none.
  Result<bool> Decode(PairWithTtl* record) {
    std::string& key = record->pair.first;
    if (key.starts_with('\x01')) return false;
    if (!key.starts_with('z')) return Error("the key lacks the z with which TiKV begins data keys");
    key.erase(0, 1);
    if (dump_ == Dump::kTikvCtlV1) return true;
    if (dump_ == Dump::kTikvCtlV1Ttl) return TakeExpiry(record);
    StoredKey stored = ClassifyKey(key);
    if (stored.kind == StoredKey::Kind::kTransactional) {
      return Error(
          "the key looks transactional, and a dump lacks part of a transaction's data; use `rutile "
          "copy`, or dump only raw keys with tikv-ctl's --from and --to. If it is a raw key of API "
          "V1, pass --dump tikv-ctl-v1");
    }
    const bool is_v2 = stored.kind == StoredKey::Kind::kRawV2;
    if (dump_ == Dump::kTikvCtlV2) {
      if (!is_v2) return Error("the key is not in API V2; pass --dump tikv-ctl");
      return DecodeV2(std::move(stored.decoded), record);
    }
    if (is_v2) {
      return Error(
          "the key seems to have a timestamp; pass --dump tikv-ctl-v2 if TiKV had API V2, or "
          "--dump tikv-ctl-v1 if it is a raw key of API V1");
    }
    RUTILE_RETURN_IF_ERROR(CheckNotV1Ttl(record->pair.second));
    return true;
  }

  // Each value of API V1 could end like an expiry time, so a dump is judged by several.
  Status CheckNotV1Ttl(std::string_view value) {
    constexpr std::uint64_t kEnoughValues = 100;
    const std::optional<std::uint64_t> end = LastEightBytes(value);
    pass_.is_v1 = pass_.is_v1 || !end || (*end != 0 && *end < kYear2015) || !CanBeExpiry(*end);
    return !pass_.is_v1 && ++pass_.like_v1ttl == kEnoughValues ? AmbiguousVersion() : Status();
  }

  // The bound excludes text, and leaves room for TTLs that are meant never to end.
  static bool CanBeExpiry(std::uint64_t seconds) {
    return seconds < (std::uint64_t{1} << 40) || seconds == UINT64_MAX;
  }

  Result<bool> DecodeV2(std::string key, PairWithTtl* record) {
    constexpr char kHasExpiry = 1;
    constexpr char kIsDeleted = 2;
    const std::string_view keyspace = std::string_view(key).substr(0, codec::kKeyspacePrefixBytes);
    if (!pass_.previous_key.empty() && !pass_.previous_key.starts_with(keyspace)) {
      return Error(fmt::format(
          "keyspace 0x{} begins here, and would be merged with the one before; dump each keyspace "
          "separately with tikv-ctl's --from and --to",
          ToHex(keyspace.substr(1))));
    }
    // The newest version of a key comes first.
    if (key == pass_.previous_key) return false;
    record->pair.first = key.substr(codec::kKeyspacePrefixBytes);
    pass_.previous_key = std::move(key);
    std::string& value = record->pair.second;
    if (value.empty() || (value.back() & ~(kHasExpiry | kIsDeleted)) != 0) {
      return Error(
          "the value does not end with the flags of API V2; if the key is transactional, use "
          "`rutile copy`");
    }
    const char flags = value.back();
    value.pop_back();
    if ((flags & kIsDeleted) != 0) return false;
    if ((flags & kHasExpiry) == 0) return true;
    return TakeExpiry(record);
  }

  // Turns the end of the value into the TTL. Returns false if the pair has expired.
  Result<bool> TakeExpiry(PairWithTtl* record) const {
    std::string& value = record->pair.second;
    const std::optional<std::uint64_t> expiry = LastEightBytes(value);
    if (!expiry || !CanBeExpiry(*expiry)) {
      return Error(
          "the value does not end with an expiry time; if TiKV had no TTLs, pass --dump tikv-ctl");
    }
    value.resize(value.size() - 8);
    if (*expiry == 0 || *expiry == UINT64_MAX) return true;
    const std::uint64_t now = clock_.WallMillis() / 1000;
    if (*expiry <= now) return false;
    record->ttl_seconds = *expiry - now;
    return true;
  }

  const std::unique_ptr<posix::TextLines> lines_;
  const Dump dump_;
  const Clock& clock_;
  Pass pass_;
  std::string_view doubt_;  // It is set at the end of the input.
};

}  // namespace

bool IsRawScanLine(std::string_view line) {
  return ParseRawScanRecord(line) || ParseRawScanTotal(line);
}

Result<std::unique_ptr<PairReader>> OpenRawScanDump(const std::string& path, Dump dump,
                                                    const Clock& clock) {
  RUTILE_ASSIGN_OR_RETURN(auto lines,
                          posix::TextLines::Open(path, posix::TextLines::LoneCr::kEndsLine,
                                                 MaxLineBytes(TextFormat::kEscaped)));
  return std::unique_ptr<PairReader>(
      std::make_unique<RawScanReader>(std::move(lines), dump, clock));
}

}  // namespace rutile::cmd
