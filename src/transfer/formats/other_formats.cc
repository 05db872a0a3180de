#include "transfer/formats/other_formats.h"

#include <algorithm>

#include "transfer/formats/begins_like.h"
#include "transfer/formats/raw_scan_dump.h"

namespace rutile::cmd {
namespace {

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
  if (2 * std::ranges::count_if(lines, IsRawScanLine) > std::ssize(lines))
    return "the output of `tikv-ctl raw-scan`; pass --dump tikv-ctl";
  if (lines.front() == "Key,Value") return "CSV; pass --csv, or --dump tcli if tcli wrote it";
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

}  // namespace rutile::cmd
