#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "cop/context.h"

namespace rutile::cop::regexp {

inline constexpr int kErrorCode = 1139;
// This bounds the recursion into groups and into classes.
inline constexpr int kMaxNesting = 250;

// The flags that a pattern can set with (?imsRUux), in that order.
struct Flags {
  bool ignores_case = false;
  bool is_multiline = false;
  bool dot_matches_newline = false;
  bool is_crlf = false;
  bool swaps_greed = false;
  bool is_unicode = true;
  bool is_verbose = false;

  bool operator==(const Flags&) const = default;
};

// A position in a pattern, and the flags that apply there. Once the request has failed, the scanner
// is at its end, so its users unwind without an error path. Not thread-safe.
class Scanner {
 public:
  Scanner(std::string_view pattern, Flags flags, Context& context)
      : pattern_(pattern), rest_(pattern), flags_(flags), context_(context) {}

  Context& context() const { return context_; }
  Flags& flags() { return flags_; }
  std::string_view rest() const { return context_.has_failed() ? std::string_view() : rest_; }
  bool is_done() const { return rest().empty(); }
  // Returns whether the next byte is one of `bytes`.
  bool IsAt(std::string_view bytes) const {
    return !is_done() && bytes.find(rest_.front()) != std::string_view::npos;
  }

  // Consumes `text` if it is next.
  bool Skip(std::string_view text);
  // In verbose mode, consumes white space and comments.
  void SkipIgnored();
  // Like SkipIgnored(), but consumes white space in any mode.
  void SkipSpace();
  // Consumes a character. It fails at the end.
  std::uint32_t Next();
  // Consumes and returns the argument of an escape: what is in braces, or else `count` characters.
  std::string NextArgument(int count);

  // Fails the statement with a syntax error at this position.
  void Fail(std::string_view problem) const;

 private:
  std::string_view pattern_;
  std::string_view rest_;
  Flags flags_;
  Context& context_;
};

}  // namespace rutile::cop::regexp
