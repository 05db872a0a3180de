#include "transfer/formats/other_formats.h"

#include <re2/re2.h>

#include <algorithm>
#include <memory>

#include "base/utf8.h"

namespace rutile::cmd {
namespace {

// Returns a predicate for strings that begin with a match of `pattern`, ignoring case.
auto BeginsLike(const char* pattern) {
  return [regex = std::make_shared<RE2>(std::string("(?is)^(?:") + pattern + ")", RE2::Latin1)](
             std::string_view text) {
    return RE2::PartialMatch({text.data(), text.size()}, *regex);
  };
}

bool HasCsvHeader(std::span<const std::string> lines) {
  // On its own, this line is somebody's first pair.
  if (lines.size() == 1 && lines.front() == "key\tvalue") return false;
  const auto has_key = BeginsLike(R"((.*[,;|\t])?[ "]*key[ "]*([,;|\t]|$))");
  const auto has_value = BeginsLike(R"((.*[,;|\t])?[ "]*value[ "]*([,;|\t]|$))");
  // A sheet may have a title above the first line that has several columns.
  const auto first = std::ranges::find_if(lines, BeginsLike(R"([^\t]*\t.*\S|[^ ]*[,;|].*\w)"));
  // The names can also be a part of a pair's value.
  return first != lines.end() && has_key(*first) && has_value(*first) &&
         !BeginsLike(R"([^\t]*\t[^\t]*[,;|])")(*first);
}

}  // namespace

std::string_view NameOtherFormat(std::string_view path, std::span<const std::string> lines) {
  const auto all = [&](const char* pattern) {
    return std::ranges::all_of(lines, BeginsLike(pattern));
  };
  const auto any = [&](const char* pattern) {
    return std::ranges::any_of(lines, BeginsLike(pattern));
  };
  if (BeginsLike(R"( *[{[][ {[]*("[^\t]*[]{}[,] *)?$)")(lines.front())) {
    return "JSON; pass --json, which reads one object with a key and a value from each line";
  }
  if (BeginsLike(R"(<\?xml |<!doctype |<html[ >])")(lines.front()))
    return "XML or HTML; save it as CSV and pass --csv";
  if (HasCsvHeader(lines)) return "CSV or a spreadsheet with a header; pass --csv";
  if (any(R"(.*\t)")) return {};
  if (all(R"(\|.*\|.*\| *$)")) return "a Markdown table; save it as CSV and pass --csv";
  if ((all("[^ ]*[,;]") && any("[^ ]*$")) || (BeginsLike(R"(.*\.csv$)")(path) && any(".*[,;]")) ||
      all(R"([^ ]*[,;][ "]|".*"[,;])")) {
    return "CSV; pass --csv, and --no-header if it has none";
  }
  if (lines.size() < 2) return {};
  if (all(R"([^ ]+(:| +=)( |$)|[ #]|\[.*\]$|---$)"))
    return "YAML, TOML or INI; put only a tab between each key and its value";
  if (all(R"((put|set|insert) \S+ |delete |(begin( pessimistic)?|commit);?$)"))
    return "a script of commands; `rutile txn` runs those of transactions";
  return {};
}

std::string_view DescribeDoubt(const PairLayout& layout, std::span<const PairWithTtl> pairs) {
  using std::ranges::all_of;
  using std::ranges::any_of;
  const auto key = [](const PairWithTtl& one) -> std::string_view { return one.pair.first; };
  const auto value = [](const PairWithTtl& one) -> std::string_view { return one.pair.second; };
  if (pairs.empty() || layout.is_literal || layout.format == TextFormat::kHex) return {};
  const bool is_lines = layout.syntax == PairLayout::Syntax::kLines;
  if ((is_lines || !layout.has_header) && pairs.size() > 1 &&
      BeginsLike(R"((key value|value key)\b)")(pairs[0].pair.first + " " + pairs[0].pair.second)) {
    return "the first pair looks like a header; to skip it, pass --csv without --no-header";
  }
  // Digests and numbers consist of such digits too, but they do not decode to words.
  const auto is_hex = BeginsLike("([0-9a-f]{2})*$");
  if (all_of(pairs, is_hex, key) && all_of(pairs, is_hex, value) &&
      BeginsLike("[4-7].([2-7].)*$")(key(pairs[pairs.size() / 2]))) {
    return "all keys and values look hexadecimal; to decode them, pass --format hex";
  }
  if (layout.format != TextFormat::kText) return {};
  const auto has_escape = BeginsLike(R"(.*\\x[0-9a-f]{2})");
  const auto is_escaped = BeginsLike(R"(([ -[\]-~]|\\\\|\\x[0-9a-f]{2})*$)");
  if ((any_of(pairs, has_escape, key) || any_of(pairs, has_escape, value)) &&
      all_of(pairs, is_escaped, key) && all_of(pairs, is_escaped, value)) {
    return "the input has \\xNN sequences; to decode them, pass --format escaped";
  }
  if (!is_lines) return {};
  if (all_of(pairs, BeginsLike(R"(.*\t)"), value)) {
    return "each value includes a further column; remove it, or pass --ttl --format escaped if it "
           "holds TTLs";
  }
  if (all_of(pairs, BeginsLike(R"(".*"$)"), key) ||
      any_of(pairs, BeginsLike(R"("[^"]*((""[^"]*)+")?$)"), value)) {
    return "the input has a spreadsheet's quotes; to decode them, add the header key, value and "
           "pass --csv";
  }
  if (any_of(pairs, BeginsLike("#$"), key))
    return "a line looks like a comment, but is stored under the key #";
  if (all_of(pairs, IsValidUtf8, key) && all_of(pairs, IsValidUtf8, value)) return {};
  return "the input is not UTF-8; unless it is binary, save it in UTF-8";
}

}  // namespace rutile::cmd
