#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>

#include "cop/context.h"
#include "cop/expr/regexp/nfa.h"
#include "cop/expr/regexp/scanner.h"

namespace rutile::cop {

// A compiled regular expression with the syntax and the matches of Rust's regex crate, which TiKV
// uses. docs/internals/coprocessor.md explains why no library does this.
//
// A forward DFA finds the end of a match, a backward one its start, and the NFA its groups. All
// their memory is reserved in the query's budget, and they stop at the request's time limit.
//
// Not thread-safe: it belongs to one expression.
class Regexp {
 public:
  // `context` must outlive the object.
  explicit Regexp(Context& context);
  ~Regexp();

  // Compiles `pattern`, unless the last call did so with the same flags. If the pattern is invalid
  // or exceeds a limit, fails the request and returns false.
  bool Compile(StringRef pattern, regexp::Flags flags);

  // Returns whether any part of `text` matches. Like a Search, it requires valid UTF-8, and that
  // the last Compile() succeeded.
  bool Matches(StringRef text) { return FindEnd(text, 0, /*wants_any=*/true).has_value(); }

  class Search;

 private:
  struct Automata;

  // Returns the end of the leftmost match, or of any match, that starts at or after `from`.
  std::optional<std::size_t> FindEnd(StringRef text, std::size_t from, bool wants_any);

  Context& context_;
  Reservation memory_;  // Covers `pattern_` and the fixed size of `automata_`.
  std::string pattern_;
  regexp::Flags flags_;
  std::unique_ptr<Automata> automata_;  // Null unless `pattern_` is compiled.
};

// Iterates over the matches in a string, from left to right. Matches do not overlap, and an empty
// match directly after another match is skipped. Not thread-safe.
class Regexp::Search {
 public:
  // It records the first `groups` groups of each match. REQUIRES: 1 <= groups <= kMaxGroups.
  Search(Regexp& regexp, StringRef text, std::size_t groups)
      : regexp_(regexp), text_(text), wanted_groups_(groups) {}

  // Advances by `count` matches. Returns false if there are fewer, or if the request has failed.
  // REQUIRES: `count` is positive, and no earlier call has returned false.
  bool Advance(std::int64_t count = 1);
  // Returns a group of the current match as a view of the text, unless it took no part in the
  // match. Group 0 is the whole match.
  std::optional<StringRef> group(std::size_t index) const { return groups_[index]; }
  // These two functions return the offsets of the current match in the text.
  std::size_t begin() const { return *end_ - group(0)->size(); }
  std::size_t end() const { return *end_; }

 private:
  Regexp& regexp_;
  const StringRef text_;
  const std::size_t wanted_groups_;
  std::optional<std::size_t> end_;  // It is unset before the first match.
  std::array<std::optional<StringRef>, regexp::kMaxGroups> groups_ = {};
};

}  // namespace rutile::cop
