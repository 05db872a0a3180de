#pragma once

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/status.h"
#include "cmd/text.h"
#include "env/posix/text_lines.h"

namespace rutile::cmd {

// A key-value pair with its TTL. A TTL of zero means that the pair never expires.
struct PairWithTtl {
  std::pair<std::string, std::string> pair = {};
  std::uint64_t ttl_seconds = 0;
};

// Reads key-value pairs from text with one pair per line, the format that `scan` prints and
// `batch-put` reads. A tab separates the key from the value; in a line without a tab, the first
// space does. Blank lines are skipped.
//
// With kHex and kEscaped, any bytes round-trip, including empty keys and values. With kText some do
// not (see IsExactAsText()), and ambiguous lines are rejected.
//
// Not thread-safe.
class PairLines {
 public:
  // Opens `path`, or stdin if it is "-". If `has_ttl` is set, each value is followed by a tab and
  // the TTL in seconds. That requires kHex or kEscaped, because in kText a value may contain tabs.
  static Result<std::unique_ptr<PairLines>> Open(const std::string& path, TextFormat format,
                                                 bool has_ttl = false);

  // Returns the next pair, or nullopt at the end of the input. A malformed line gives
  // kInvalidArgument with the file name, the line number and the cause.
  Result<std::optional<PairWithTtl>> Next();
  // Restarts from the first line. Returns false if the input cannot be reread, as with a pipe.
  bool Rewind() { return lines_->Rewind(); }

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

// Returns how to treat a CR that is not followed by LF in input of the given format.
posix::TextLines::LoneCr LoneCrOf(TextFormat format);

// Returns true if this pair round-trips through a kText line.
bool IsExactAsText(std::string_view key, std::string_view value);

}  // namespace rutile::cmd
