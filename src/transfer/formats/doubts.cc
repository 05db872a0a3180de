#include "transfer/formats/doubts.h"

#include <fmt/core.h>

#include <algorithm>
#include <map>
#include <optional>
#include <string_view>
#include <vector>

#include "base/hex.h"
#include "base/printable.h"
#include "base/utf8.h"
#include "crypto/digest.h"
#include "transfer/formats/begins_like.h"

namespace rutile::cmd {
namespace {

using Fields = std::vector<std::string_view>;
using std::ranges::all_of;
using std::ranges::any_of;

// Returns whether `count` is most of `total`, which leaves room for headers and footers.
bool IsMostOf(std::size_t count, std::size_t total) { return count >= total - (total + 1) / 4; }

template <class Predicate>
bool MostOf(const Fields& fields, const Predicate& holds) {
  std::size_t possible = fields.size();
  return all_of(fields, [&](std::string_view field) {
    return holds(field) || IsMostOf(--possible, fields.size());
  });
}

// Returns whether most fields decode to readable text of at least `min_bytes`. Digests, numbers and
// names can consist of the same digits, but do not decode to that.
bool DecodeToText(const Fields& fields, std::optional<std::string> (*decode)(std::string_view),
                  std::size_t min_bytes) {
  const auto is_text = BeginsLike(R"([ -~]*[a-z][ -~]*$)");
  return MostOf(fields, [&](std::string_view field) {
    constexpr std::size_t kDecodedDigits = 256;
    const std::optional<std::string> bytes = decode(field.substr(0, kDecodedDigits));
    return bytes && bytes->size() >= min_bytes && is_text(*bytes);
  });
}

std::optional<std::string> FromHexLiteral(std::string_view text) {
  return FromHex(text.substr(text.starts_with("0x") ? 2 : 0));
}

// Also accepts the alphabet for URLs, and missing padding.
std::optional<std::string> FromAnyBase64(std::string_view text) {
  std::string digits(text);
  std::ranges::replace(digits, '-', '+');
  std::ranges::replace(digits, '_', '/');
  digits.resize((digits.size() + 3) / 4 * 4, '=');
  return crypto::FromBase64(digits);
}

std::string_view DoubtAboutDigits(const Fields& keys, const Fields& values) {
  const auto both = [&](const auto& holds) { return MostOf(keys, holds) && MostOf(values, holds); };
  // Unlike digests, encoded values differ in length.
  const bool is_binary =
      keys.size() >= 3 && any_of(values, BeginsLike(".*[a-f]")) &&
      !MostOf(values, [&](auto value) { return value.size() == values[keys.size() / 2].size(); });
  if (both(BeginsLike("(0x)?([0-9a-f]{2})*$")) &&
      (is_binary || DecodeToText(keys, FromHexLiteral, 1))) {
    return "the keys and values look hexadecimal; to decode them, remove any 0x and pass --format "
           "hex";
  }
  const bool is_padded = both(BeginsLike("([a-z0-9+/]{4})*([a-z0-9+/]{2}==|[a-z0-9+/]{3}=)?$"));
  if ((is_padded && any_of(keys, BeginsLike(".*=$"))) ||
      (is_padded && keys.size() >= 3 && DecodeToText(keys, crypto::FromBase64, 1)) ||
      (both(BeginsLike(R"([\w+/-]*=*$)")) && DecodeToText(keys, FromAnyBase64, 5))) {
    return "the keys and values look like base64, which is not decoded; convert them to "
           "hexadecimal and pass --format hex";
  }
  if (keys.size() >= 3 &&
      (DecodeToText(values, crypto::FromBase64, 4) || DecodeToText(values, FromHexLiteral, 6))) {
    return "the values look like text in base64 or hexadecimal, and are not decoded";
  }
  return {};
}

std::string_view DoubtAboutEscapes(const Fields& keys, const Fields& values) {
  const auto any = [&](const auto& holds) { return any_of(keys, holds) || any_of(values, holds); };
  const auto is_escaped = BeginsLike(R"(([ -[\]-~]|\\\\|\\x[0-9a-f]{2})*$)");
  if (any(BeginsLike(R"(.*\\x[0-9a-f]{2})")) && all_of(keys, is_escaped) &&
      all_of(values, is_escaped)) {
    return "the input has \\xNN sequences; to decode them, pass --format escaped";
  }
  if (any(BeginsLike(R"(.*(\\[0-3][0-7]{2}){2})"))) {
    return "the input has octal escapes, which are not decoded; write them as \\xNN and pass "
           "--format escaped";
  }
  return {};
}

std::string_view DoubtAboutQuotes(const Fields& keys, const Fields& values, bool is_lines,
                                  bool is_split_at_spaces) {
  const auto is_quoted = BeginsLike(R"([\w:=]*(".*"|'.*'|`.*[`'])[,;:]?$)");
  const auto is_bracketed = BeginsLike(R"(\w*(\[.*\]|\(.*\)|<.*>)$)");
  // A value in double quotes can be a JSON string.
  const auto is_literal = BeginsLike(R"(\w?'.*'$|\w".*"$)");
  if (MostOf(keys, is_quoted) ||
      (MostOf(keys, is_bracketed) && (is_split_at_spaces || MostOf(values, is_bracketed))) ||
      (values.size() > 1 && MostOf(values, is_literal)) ||
      (values.size() > 1 && is_split_at_spaces && MostOf(values, is_quoted))) {
    return "the fields are enclosed in quotes or brackets, which are stored with them; remove "
           "those, or see --csv and --dump";
  }
  if (is_lines && any_of(values, BeginsLike(R"("[^"]*((""[^"]*)+")?$)"))) {
    return "the input has a spreadsheet's quotes; to decode them, add the header key, value and "
           "pass --csv";
  }
  return {};
}

// Returns the first word that most values share, up to and including a colon or an equals sign.
std::string_view SharedFirstWord(const Fields& values) {
  std::map<std::string_view, std::size_t> counts;
  for (const std::string_view value : values) {
    constexpr std::size_t kMaxWordBytes = 32;
    const std::string_view head = value.substr(0, kMaxWordBytes);
    const std::size_t end = head.find_first_of(" \t:=");
    if (end == std::string_view::npos) continue;
    const std::size_t rest = head.find_first_not_of(" \t:=>", end);
    if (rest != std::string_view::npos) ++counts[head.substr(0, rest)];
  }
  const auto shared = std::ranges::find_if(
      counts, [&](const auto& one) { return IsMostOf(one.second, values.size()); });
  return shared == counts.end() ? std::string_view() : shared->first;
}

// Real values also begin alike, as JSON, URLs and sentences do. Only padding, a separator such as
// "==>" or a label such as "value:" is suspect.
std::string DoubtAboutPrefix(const Fields& values, bool is_split_at_spaces) {
  const std::string_view word = SharedFirstWord(values);
  const bool is_json = MostOf(values, BeginsLike(R"(\{.*\}$|\[.*\]$)"));
  const auto is_separator = BeginsLike(R"([\s[:punct:]]*\s$|[\s:=>]+$)");
  const auto is_label = BeginsLike(R"re("?(key|v|val|value)"?\s*[:=]|\w+:\s)re");
  const auto is_syntax = BeginsLike(R"([[(<]|.*[[:punct:]]\s+$|(?-i:[A-Z]+)\s|\w+=)");
  const bool is_suspect =
      is_separator(word) ||
      (values.size() > 1 && (is_label(word) || (is_split_at_spaces && is_syntax(word))));
  if (is_json || !is_suspect) return {};
  return fmt::format(
      "the values begin with '{}', which is stored with them; if it is a separator or a label, put "
      "only a tab between each key and its value",
      Printable(word));
}

std::string_view DoubtAboutSpaces(const Fields& keys, const Fields& values) {
  if (MostOf(keys, BeginsLike("[^ ]*[,;|=]"))) {
    return "the keys have a delimiter and end at a space; if the input is CSV, pass --csv";
  }
  if (keys.size() > 1 &&
      MostOf(keys, BeginsLike(R"([^(]*\)$|\d+\.$|\w?["'][^"']*$|[[(<{][^])>}]*$)"))) {
    return "the keys end at a space that follows a number or lies within quotes or brackets; put "
           "only a tab between each key and its value";
  }
  if (2 * std::ranges::count_if(values, BeginsLike(" ")) > std::ssize(values)) {
    return "the values begin with spaces, which are stored with them; if those align columns, "
           "replace them with a tab";
  }
  return {};
}

std::string_view DoubtAboutLines(const Fields& keys, const Fields& values) {
  if (MostOf(values, BeginsLike(R"(.*\t)"))) {
    return "the values include a further column; remove it, or pass --ttl --format escaped if it "
           "holds TTLs";
  }
  if (keys.size() > 1 && MostOf(keys, BeginsLike(".*:$"))) {
    return "the keys end with a colon, which is stored with them; put only a tab between each key "
           "and its value";
  }
  if (MostOf(keys, BeginsLike(R"(.*\x1b\[)"))) {
    return "the keys have a terminal's color codes, which are stored with them; remove those";
  }
  if (any_of(keys, BeginsLike(R"((#+|//|[-=*+|;]{2,})$)"))) {
    return "a line looks like a comment or a rule, but is stored as a pair; remove it";
  }
  if (all_of(keys, IsValidUtf8) && all_of(values, IsValidUtf8)) return {};
  return "the input is not UTF-8; unless it is binary, save it in UTF-8";
}

}  // namespace

std::string DescribeDoubt(const PairLayout& layout, std::span<const PairWithTtl> pairs,
                          bool is_split_at_spaces) {
  if (pairs.empty() || layout.format == TextFormat::kHex) return {};
  Fields keys;
  Fields values;
  for (const PairWithTtl& one : pairs) {
    keys.emplace_back(one.pair.first);
    values.emplace_back(one.pair.second);
  }
  const bool is_lines = layout.syntax == PairLayout::Syntax::kLines;
  const bool is_text = layout.format == TextFormat::kText;
  const auto is_header =
      BeginsLike(pairs.size() > 3 ? R"((key|k|id|name) (value|val|v)$|key value\b|value key\b)"
                                  : R"((key value|value key)\b)");
  if ((is_lines || !layout.has_header) && pairs.size() > 1 &&
      is_header(pairs[0].pair.first + " " + pairs[0].pair.second)) {
    return "the first pair looks like a header; remove it, or name the columns key and value and "
           "pass --csv without --no-header";
  }
  std::string doubt(DoubtAboutDigits(keys, values));
  // What `scan` prints in a lossless format is exact, whatever it looks like.
  if (!is_text && !is_split_at_spaces) return doubt;
  if (doubt.empty() && is_text) doubt = DoubtAboutEscapes(keys, values);
  if (doubt.empty()) doubt = DoubtAboutPrefix(values, is_split_at_spaces);
  if (doubt.empty()) doubt = DoubtAboutQuotes(keys, values, is_lines, is_split_at_spaces);
  if (doubt.empty() && is_split_at_spaces) doubt = DoubtAboutSpaces(keys, values);
  if (doubt.empty() && is_lines && is_text) doubt = DoubtAboutLines(keys, values);
  return doubt;
}

}  // namespace rutile::cmd
