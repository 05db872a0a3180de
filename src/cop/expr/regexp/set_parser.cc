#include "cop/expr/regexp/set_parser.h"

#include <unicode/uchar.h>

#include <charconv>
#include <optional>
#include <string>

#include "base/utf8.h"
#include "cop/expr/regexp/classes.h"

namespace rutile::cop::regexp {
namespace {

using icu::UnicodeSet;

// An upper bound of the sets that one level of brackets holds, apart from its literals.
constexpr std::size_t kBracketBytes = std::size_t{64} << 10;

// Without Unicode, a class matches a byte, and only ASCII bytes are whole characters.
void RequireUnicode(Scanner& in) {
  if (!in.flags().is_unicode) in.Fail("only ASCII can be matched without the flag u");
}

UnicodeSet NegatedIf(bool is_negated, UnicodeSet set, Scanner& in) {
  if (is_negated) set.complement();
  if (set.containsSome(0x80, UCHAR_MAX_VALUE) != 0) RequireUnicode(in);
  return set;
}

UnicodeSet WithCases(UnicodeSet set, Scanner& in) {
  if (in.flags().ignores_case &&
      in.context().CheckTimeAfter(static_cast<std::size_t>(set.size()))) {
    AddOtherCases(&set, in.flags().is_unicode);
  }
  return set;
}

UChar32 ParseHexEscape(Scanner& in, int width) {
  const bool is_byte = width == 2 && !in.IsAt("{");
  const std::string digits = in.NextArgument(width);
  const char* const end = digits.data() + digits.size();
  std::uint32_t code = 0;
  const std::from_chars_result read = std::from_chars(digits.data(), end, code, 16);
  if (read.ec != std::errc() || read.ptr != end || code > kMaxCodePoint || U_IS_SURROGATE(code)) {
    in.Fail("invalid hexadecimal escape");
    return 0;
  }
  if (is_byte && code >= 0x80) RequireUnicode(in);
  return static_cast<UChar32>(code);
}

UChar32 ParseLiteral(Scanner& in) {
  const bool is_escaped = in.Skip("\\");
  const auto c = static_cast<UChar32>(in.Next());
  if (!is_escaped) return c;
  switch (c) {
    case 'a': return '\a';
    case 'f': return '\f';
    case 'n': return '\n';
    case 'r': return '\r';
    case 't': return '\t';
    case 'v': return '\v';
    case 'x': return ParseHexEscape(in, 2);
    case 'u': return ParseHexEscape(in, 4);
    case 'U': return ParseHexEscape(in, 8);
    default:
      if (c >= 0x80 || u_isalnum(c) != 0 || c == '<' || c == '>') in.Fail("unsupported escape");
      return c;
  }
}

// Parses a class such as \W or \p{Greek}, if one is next.
std::optional<UnicodeSet> ParseClassEscape(Scanner& in) {
  Scanner ahead = in;
  if (!ahead.Skip("\\") || !ahead.IsAt("dDsSwWpP")) return std::nullopt;
  in.Next();
  bool is_negated = in.IsAt("DSWP");
  const auto letter = static_cast<char>(in.Next() | ('a' ^ 'A'));
  if (letter != 'p') return NegatedIf(is_negated, PerlClass(letter, in.flags().is_unicode), in);
  RequireUnicode(in);
  std::string query = in.NextArgument(1);
  if (const std::size_t unequal = query.find("!="); unequal != std::string::npos) {
    query.erase(unequal, 1);
    is_negated = !is_negated;
  }
  // ICU scans its tables for a property.
  in.context().CheckTimeAfter(std::size_t{1} << 14);
  const std::optional<UnicodeSet> set = UnicodeClass(query);
  if (!set) in.Fail("unknown Unicode property");
  return NegatedIf(is_negated, WithCases(set.value_or(UnicodeSet()), in), in);
}

// Parses a class such as [:alpha:], if one is next. With an unknown name, it is a nested class.
std::optional<UnicodeSet> ParsePosixClass(Scanner& in) {
  const std::string_view text = in.rest().substr(0, std::string_view("[:^xdigit:]").size());
  const bool is_negated = text.starts_with("[:^");
  const std::size_t begin = is_negated ? 3 : 2;
  const std::size_t end = text.find(":]", begin);
  if (!text.starts_with("[:") || end == std::string_view::npos) return std::nullopt;
  const std::optional<UnicodeSet> set = PosixClass(text.substr(begin, end - begin));
  if (!set) return std::nullopt;
  in.Skip(text.substr(0, end + 2));
  return NegatedIf(is_negated, WithCases(*set, in), in);
}

// Parses a literal, a range or a class escape inside of brackets.
UnicodeSet ParseRange(Scanner& in) {
  const std::optional<UnicodeSet> named = ParseClassEscape(in);
  const UChar32 first = named ? 0 : ParseLiteral(in);
  UChar32 last = first;
  in.SkipIgnored();
  Scanner ahead = in;
  const bool has_dash = ahead.Skip("-");
  ahead.SkipIgnored();
  if (has_dash && !ahead.IsAt("]-")) {
    in.Next();
    in.SkipIgnored();
    last = ParseLiteral(in);
    if (named || last < first) in.Fail("invalid range");
  }
  if (last >= 0x80) RequireUnicode(in);
  return named ? *named : WithCases(UnicodeSet(first, last), in);
}

UnicodeSet ParseBrackets(Scanner& in, int depth);

// Adds the items up to the next operator or closing bracket to `set`.
UnicodeSet ParseUnion(Scanner& in, int depth, UnicodeSet set = {}) {
  for (in.SkipIgnored(); !in.is_done() && !in.IsAt("]"); in.SkipIgnored()) {
    const std::string_view next = in.rest().substr(0, 2);
    if (next == "&&" || next == "--" || next == "~~") break;
    if (const std::optional<UnicodeSet> posix = ParsePosixClass(in)) {
      set.addAll(*posix);
    } else {
      set.addAll(in.Skip("[") ? ParseBrackets(in, depth + 1) : ParseRange(in));
    }
    in.context().CheckTimeAfter(1 + static_cast<std::size_t>(set.getRangeCount()));
  }
  return set;
}

// Parses what follows an opening bracket. The three operators have the same precedence.
UnicodeSet ParseBrackets(Scanner& in, int depth) {
  Reservation memory(in.context().memory());
  if (!memory.Grow(kBracketBytes)) return {};
  if (depth > kMaxNesting) in.Fail("too deeply nested");
  in.SkipIgnored();
  const bool is_negated = in.Skip("^");
  in.SkipIgnored();
  // Dashes, or else one closing bracket, are literals at the start.
  UnicodeSet set;
  if (in.Skip("]")) {
    set.add(']');
  } else {
    for (; in.Skip("-"); in.SkipIgnored()) set.add('-');
  }
  set = ParseUnion(in, depth, set);
  while (in.context().CheckTimeAfter(static_cast<std::size_t>(set.getRangeCount())) &&
         !in.Skip("]")) {
    if (in.Skip("&&")) {
      set.retainAll(ParseUnion(in, depth));
    } else if (in.Skip("--")) {
      set.removeAll(ParseUnion(in, depth));
    } else if (in.Skip("~~")) {
      set.complementAll(ParseUnion(in, depth));
    } else {
      in.Fail("unclosed character class");
    }
  }
  return NegatedIf(is_negated, set, in);
}

}  // namespace

CharacterSet ParseSet(Scanner& in) {
  if (in.Skip("[")) return ToCharacterSet(ParseBrackets(in, 1));
  if (in.Skip(".")) {
    UnicodeSet excluded;
    if (!in.flags().dot_matches_newline) excluded.add('\n').add(in.flags().is_crlf ? '\r' : '\n');
    return ToCharacterSet(NegatedIf(true, excluded, in));
  }
  if (const std::optional<UnicodeSet> named = ParseClassEscape(in)) return ToCharacterSet(*named);
  const UChar32 literal = ParseLiteral(in);
  return ToCharacterSet(WithCases(UnicodeSet(literal, literal), in));
}

CharacterSet ToCharacterSet(const icu::UnicodeSet& set) {
  CharacterSet points;
  points.reserve(2 * static_cast<std::size_t>(set.getRangeCount()));
  for (std::int32_t i = 0; i < set.getRangeCount(); ++i) {
    points.push_back(static_cast<std::uint32_t>(set.getRangeStart(i)));
    points.push_back(static_cast<std::uint32_t>(set.getRangeEnd(i)) + 1);
  }
  return points;
}

}  // namespace rutile::cop::regexp
