#include "cop/expr/string/regexp_syntax.h"

#include <fmt/core.h>
#include <re2/re2.h>

#include <algorithm>
#include <charconv>
#include <vector>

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
  constexpr std::string_view kLongestNamedClass = "[:^xdigit:]";
  const std::size_t first = pattern.starts_with("[^") ? 2 : 1;
  for (std::size_t i = first; i < pattern.size(); ++i) {
    // A bracket is a literal if it comes first.
    if (pattern[i] == ']' && i > first) return i + 1;
    if (pattern[i] == '\\') {
      ++i;
    } else if (pattern.substr(i).starts_with("[:")) {
      // A longer name is an error anyway, and searching for its end would take quadratic time.
      const std::size_t end = pattern.substr(i, kLongestNamedClass.size()).find(":]", 2);
      if (end != std::string_view::npos) i += end + 1;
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
// class, a change of flags, the opening of a named group, a counted repetition, or else one byte.
std::size_t RegexpTokenBytes(std::string_view pattern) {
  // Returns the size of a token that has only `inner` bytes from `from` until its `last` one.
  const auto enclosed = [&](std::size_t from, std::string_view inner, char last) -> std::size_t {
    const std::size_t end = pattern.find_first_not_of(inner, from);
    return end != std::string_view::npos && pattern[end] == last ? end + 1 : 1;
  };
  const std::string_view start = pattern.substr(0, 3);
  if (start.starts_with("\\Q")) return OffsetAfter(pattern, "\\E", 2);
  if (start == "\\x{" || start == "\\p{" || start == "\\P{") return OffsetAfter(pattern, "}", 0);
  if (start.starts_with('\\')) return 2;
  if (start.starts_with('[')) return CharacterClassBytes(pattern);
  if (start == "(?<" || pattern.starts_with("(?P<")) return OffsetAfter(pattern, ">", 0);
  if (start.starts_with("(?")) return enclosed(2, "imsU-", ')');
  return start.starts_with('{') ? enclosed(1, "0123456789,", '}') : 1;
}

std::string_view ConsumeRegexpToken(std::string_view* pattern) {
  const std::string_view token = pattern->substr(0, RegexpTokenBytes(*pattern));
  pattern->remove_prefix(token.size());
  return token;
}

// Returns the last count in a token such as {2}, {2,} or {2,5}, within the range that RE2 accepts.
std::size_t RepetitionCount(std::string_view token) {
  token = token.substr(0, token.find_last_not_of(",}") + 1);
  token.remove_prefix(token.find_last_of("{,") + 1);
  std::size_t count = 1;
  std::from_chars(token.data(), token.data() + token.size(), count);
  return std::clamp<std::size_t>(count, 1, 1000);
}

}  // namespace

Result<std::string> TranslateGoRegexp(std::string_view pattern) {
  std::string translated;
  while (!pattern.empty()) {
    std::string_view token = ConsumeRegexpToken(&pattern);
    // Only RE2 has this escape, which matches a single byte.
    if (token == "\\C") {
      return Status(Code::kInvalidArgument, GoRegexpMessage("invalid escape sequence", token));
    }
    // SQL cannot refer to the name of a group. Dropping it admits (?<name> and duplicate names,
    // which only Go accepts.
    if (token.starts_with("(?<") || token.starts_with("(?P<")) {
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

bool RegexpExpandsBeyond(std::string_view pattern, std::size_t max_tokens) {
  std::size_t total = 0;
  std::size_t operand = 0;          // The expanded size of what a repetition here would repeat.
  std::vector<std::size_t> groups;  // For each open group, `total` at its start.
  while (!pattern.empty() && total <= max_tokens) {
    const std::string_view token = ConsumeRegexpToken(&pattern);
    // These leave the operand as it is.
    if ((token.starts_with("(?") && token.ends_with(')')) || token == "\\Q\\E") continue;
    if (token.starts_with('{') && token.ends_with('}')) {
      const std::size_t added = operand * (RepetitionCount(token) - 1) + 1;
      total += added;
      operand += added;
      continue;
    }
    if (token.starts_with('(')) groups.push_back(total);
    ++total;
    if (token == ")" && !groups.empty()) {
      operand = total - groups.back();
      groups.pop_back();
    } else {
      operand = token == "*" || token == "+" || token == "?" ? operand + 1 : 1;
    }
  }
  return total > max_tokens;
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
