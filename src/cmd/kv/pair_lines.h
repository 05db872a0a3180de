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

// A pair that is there for so many seconds; zero: for good.
struct TimedPair {
  std::pair<std::string, std::string> pair = {};
  std::uint64_t ttl_seconds = 0;
};

// Pairs in a text, one a line: what `scan` prints and `batch-put` reads. A key is parted from its
// value by a tab; where a line has none, by its first space. Lines of nothing but space are left
// out.
//
// As kHex and kEscaped any bytes come back as they were, empty keys and values too. As kText some
// do not, see IsExactAsText; what could be read in two ways is refused.
class PairLines {
 public:
  // `path`: "-" is standard input. `has_ttl`: behind a value and a tab stand the seconds that the
  // pair is to live, which kText cannot tell from the value.
  static Result<std::unique_ptr<PairLines>> Open(const std::string& path, TextFormat format,
                                                 bool has_ttl = false);

  // Nothing: there are no more. kInvalidArgument names file, line and cause.
  Result<std::optional<TimedPair>> Next();
  // See TextLines.
  bool Rewind() { return lines_->Rewind(); }

 private:
  PairLines(std::unique_ptr<posix::TextLines> lines, TextFormat format, bool has_ttl)
      : lines_(std::move(lines)), format_(format), has_ttl_(has_ttl) {}
  Status Refuse(const std::string& why) const;
  // Key and value of a line, as they stand there.
  Result<std::pair<std::string_view, std::string_view>> Part(std::string_view line) const;
  // Takes the seconds off what stands behind a key.
  Result<std::uint64_t> TakeTtl(std::string_view* value) const;
  Status CheckNoTtl(std::string_view value) const;

  const std::unique_ptr<posix::TextLines> lines_;
  const TextFormat format_;
  const bool has_ttl_;
};

// What a CR before a line end is, in a text of keys and values of this format.
posix::TextLines::LoneCr LoneCrOf(TextFormat format);

// Whether PairLines reads this pair back from a line of kText.
bool IsExactAsText(std::string_view key, std::string_view value);

}  // namespace rutile::cmd
