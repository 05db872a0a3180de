#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "cop/context.h"
#include "cop/memory_budget.h"

namespace re2 {
class RE2;
}  // namespace re2

namespace rutile::cop {

// Returns TiDB's error for an invalid argument of a regular expression function.
SqlError RegexpError(std::string_view reason);

// A compiled regular expression with the syntax and the matches of Go's regexp package, which TiDB
// uses.
//
// RE2 does the work. Its memory is bounded and reserved in the query's budget. A search cannot be
// interrupted, so one that could take too long is rejected before it starts.
//
// Not thread-safe: it belongs to one expression.
class Regexp {
 public:
  struct Flags {
    bool ignores_case = false;
    bool is_multiline = false;
    bool dot_matches_newline = false;

    bool operator==(const Flags&) const = default;
  };
  // A replacement can refer to the whole match and to nine groups.
  static constexpr std::size_t kMaxGroups = 10;

  // `context` must outlive the object.
  explicit Regexp(Context& context);
  ~Regexp();

  // Compiles `pattern`, unless the last call did so with the same flags. If the pattern is invalid
  // or exceeds a limit, fails the request and returns false.
  bool Compile(StringRef pattern, Flags flags);

  // The remaining methods require that the last Compile() succeeded.

  // Returns the number of capturing groups, plus one for the whole match.
  std::size_t group_count() const;
  // Returns whether any part of `text` matches.
  bool Matches(StringRef text);

  class Search;

 private:
  // Compiles a pattern in RE2's syntax with the least memory that suits it, and reserves that. The
  // result may hold a syntax error. It is null if the request has failed.
  std::unique_ptr<re2::RE2> CompileProgram(const std::string& source);
  // Returns whether the request has the time to search `bytes`. Otherwise it has failed.
  bool MaySearch(std::size_t bytes);

  Context& context_;
  Reservation memory_;  // Covers `pattern_` and all that `program_` can allocate.
  std::string pattern_;
  Flags flags_;
  std::unique_ptr<re2::RE2> program_;  // Null unless `pattern_` is compiled.
};

// Iterates over the matches in a string, from left to right. Matches do not overlap, and an empty
// match directly after another match is skipped. Not thread-safe.
class Regexp::Search {
 public:
  // It records the first `groups` groups of each match. REQUIRES: 1 <= groups <= kMaxGroups.
  Search(Regexp& regexp, StringRef text, std::size_t groups);

  // Advances by `count` matches. Returns false if there are fewer, or if the request has failed.
  bool Advance(std::int64_t count = 1);
  // Returns a group of the current match as a view of the text. Group 0 is the whole match, and a
  // group that took no part in the match is empty.
  StringRef group(std::size_t index) const { return groups_[index]; }
  // Returns the offset of the current match in the text.
  std::size_t offset() const { return static_cast<std::size_t>(group(0).data() - text_.data()); }

 private:
  bool FindNext();
  // Returns the part of `text_` that corresponds to a part of `searched_`.
  StringRef ToText(StringRef part) const;

  Regexp& regexp_;
  const StringRef text_;
  // Go matches an invalid byte as U+FFFD, so RE2 searches a copy in which those are replaced.
  const StringRef searched_;
  const std::size_t wanted_groups_;
  // The offsets in `searched_` where the next search starts, and where the last match ended.
  std::size_t next_ = 0;
  std::optional<std::size_t> last_end_;
  std::array<StringRef, kMaxGroups> groups_ = {};
};

}  // namespace rutile::cop
