#include "cop/expr/string/regexp_syntax.h"

#include <fmt/core.h>
#include <re2/re2.h>

#include <algorithm>

namespace rutile::cop {
namespace {

std::string GoRegexpMessage(std::string_view problem, std::string_view where) {
  return fmt::format("error parsing regexp: {}: `{}`", problem, where);
}

// Returns the offset after the first `end` at or after `from`, or the size of `text` without one.
std::size_t OffsetAfter(std::string_view text, std::string_view end, std::size_t from) {
  const std::size_t found = text.find(end, from);
  return found == std::string_view::npos ? text.size() : found + end.size();
}

// Returns the size of the character class at the start of `pattern`.
std::size_t CharacterClassBytes(std::string_view pattern) {
  const std::size_t first = pattern.starts_with("[^") ? 2 : 1;
  for (std::size_t i = first; i < pattern.size(); ++i) {
    // A bracket is a literal if it comes first.
    if (pattern[i] == ']' && i > first) return i + 1;
    if (pattern[i] == '\\') {
      ++i;
    } else if (pattern.substr(i).starts_with("[:")) {
      const std::size_t end = pattern.find(":]", i + 2);
      if (end != std::string_view::npos) i = end + 1;
    }
  }
  return pattern.size();
}

bool IsGroupName(std::string_view name) {
  return !name.empty() && std::ranges::all_of(name, [](char c) {
    return c == '_' || (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z');
  });
}

// Returns the size of the token at the start of `pattern`: quoted text, an escape, a character
// class, the opening of a named group, or else one byte.
std::size_t RegexpTokenBytes(std::string_view pattern) {
  if (pattern.starts_with("\\Q")) return OffsetAfter(pattern, "\\E", 2);
  if (pattern.starts_with('\\')) return 2;
  if (pattern.starts_with('[')) return CharacterClassBytes(pattern);
  if (pattern.starts_with("(?<") || pattern.starts_with("(?P<"))
    return OffsetAfter(pattern, ">", 0);
  return 1;
}

}  // namespace

Result<std::string> TranslateGoRegexp(std::string_view pattern) {
  std::string translated;
  while (!pattern.empty()) {
    std::string_view token = pattern.substr(0, RegexpTokenBytes(pattern));
    pattern.remove_prefix(token.size());
    // Only RE2 has this escape, which matches a single byte.
    if (token == "\\C") {
      return Status(Code::kInvalidArgument, GoRegexpMessage("invalid escape sequence", token));
    }
    // SQL cannot refer to the name of a group. Dropping it admits (?<name> and duplicate names,
    // which only Go accepts.
    if (token.starts_with("(?")) {
      const std::string_view name = token.substr(token.find('<') + 1);
      if (!name.ends_with('>') || !IsGroupName(name.substr(0, name.size() - 1))) {
        return Status(Code::kInvalidArgument, GoRegexpMessage("invalid named capture", token));
      }
      // Otherwise a question mark, which is an error here, would become part of the opening.
      if (!pattern.starts_with('?')) token = "(";
    }
    translated.append(token);
  }
  return translated;
}

std::string DescribeRegexpError(const re2::RE2& program, std::string_view pattern) {
  using re2::RE2;
  const std::string& part = program.error_arg();
  switch (program.error_code()) {
    case RE2::ErrorBadEscape: return GoRegexpMessage("invalid escape sequence", part);
    case RE2::ErrorBadCharClass: return GoRegexpMessage("invalid character class", part);
    case RE2::ErrorBadCharRange: return GoRegexpMessage("invalid character class range", part);
    case RE2::ErrorMissingBracket: return GoRegexpMessage("missing closing ]", part);
    case RE2::ErrorMissingParen: return GoRegexpMessage("missing closing )", pattern);
    case RE2::ErrorUnexpectedParen: return GoRegexpMessage("unexpected )", pattern);
    case RE2::ErrorTrailingBackslash:
      return GoRegexpMessage("trailing backslash at end of expression", "");
    case RE2::ErrorRepeatArgument:
      return GoRegexpMessage("missing argument to repetition operator", part);
    case RE2::ErrorRepeatSize: return GoRegexpMessage("invalid repeat count", part);
    case RE2::ErrorRepeatOp: return GoRegexpMessage("invalid nested repetition operator", part);
    case RE2::ErrorBadPerlOp: return GoRegexpMessage("invalid or unsupported Perl syntax", part);
    case RE2::ErrorBadUTF8: return GoRegexpMessage("invalid UTF-8", pattern);
    default: return GoRegexpMessage(program.error(), pattern);
  }
}

}  // namespace rutile::cop
