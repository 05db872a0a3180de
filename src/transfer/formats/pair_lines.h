#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/status.h"
#include "env/posix/text_lines.h"
#include "transfer/formats/pair_reader.h"
#include "transfer/formats/text.h"

namespace rutile::cmd {

// Reads key-value pairs from text with one pair per line, the format that `scan` prints and
// `batch-put` reads. A tab separates the key from the value; in a line without a tab, the first
// space does. Blank lines are skipped.
//
// With kHex and kEscaped, any bytes round-trip, including empty keys and values. With kText some do
// not (see IsExactAsText()), and ambiguous lines are rejected.
//
// Not thread-safe.
class PairLines final : public PairReader {
 public:
  // Opens `path`, or stdin if it is "-". If `has_ttl` is set, each value is followed by a tab and
  // the TTL in seconds. That requires kHex or kEscaped, because in kText a value may contain tabs.
  static Result<std::unique_ptr<PairLines>> Open(const std::string& path, TextFormat format,
                                                 bool has_ttl = false);

  Result<std::optional<PairWithTtl>> Next() override;
  bool Rewind() override { return lines_->Rewind(); }

 private:
  PairLines(std::unique_ptr<posix::TextLines> lines, TextFormat format, bool has_ttl)
      : lines_(std::move(lines)), format_(format), has_ttl_(has_ttl) {}
  Status LineError(const std::string& why) const;
  // Splits a line into its key and value, without decoding them.
  Result<std::pair<std::string_view, std::string_view>> SplitLine(std::string_view line) const;
  // Removes the trailing TTL column from `*value` and returns it.
  Result<std::uint64_t> ExtractTtl(std::string_view* value) const;
  Status CheckNoTtl(std::string_view value) const;

  const std::unique_ptr<posix::TextLines> lines_;
  const TextFormat format_;
  const bool has_ttl_;
};

// Returns the line for a pair, without a line ending.
std::string FormatPairLine(const PairLayout& layout, const PairWithTtl& entry);

// Returns how to treat a CR that is not followed by LF in input of the given format.
posix::TextLines::LoneCr LoneCrOf(TextFormat format);

// Returns true if this pair round-trips through a kText line.
bool IsExactAsText(std::string_view key, std::string_view value);

}  // namespace rutile::cmd
