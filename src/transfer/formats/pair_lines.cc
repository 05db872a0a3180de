#include "transfer/formats/pair_lines.h"

#include <fmt/core.h>

#include <algorithm>
#include <charconv>

#include "transfer/formats/other_formats.h"

namespace rutile::cmd {

posix::TextLines::LoneCr LoneCrOf(TextFormat format) {
  return format == TextFormat::kText ? posix::TextLines::LoneCr::kIsAnError
                                     : posix::TextLines::LoneCr::kEndsLine;
}

Result<std::unique_ptr<PairLines>> PairLines::Open(const std::string& path,
                                                   const PairLayout& layout) {
  if (layout.has_ttl && layout.format == TextFormat::kText) {
    return Status(Code::kInvalidArgument, "--ttl requires --format escaped or hex");
  }
  RUTILE_ASSIGN_OR_RETURN(auto lines, posix::TextLines::Open(path, LoneCrOf(layout.format),
                                                             MaxLineBytes(layout.format)));
  return std::unique_ptr<PairLines>(new PairLines(path, std::move(lines), layout));
}

Status PairLines::LineError(const std::string& why) const {
  return Status(Code::kInvalidArgument, lines_->Where() + ": " + why);
}

Result<std::uint64_t> PairLines::ExtractTtl(std::string_view* value) const {
  const std::size_t tab = value->rfind('\t');
  const std::string_view text =
      value->substr(tab == std::string_view::npos ? value->size() : tab + 1);
  std::uint64_t seconds = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), seconds);
  if (error != std::errc() || end != text.data() + text.size()) {
    return LineError(
        "expected a tab and a number of seconds after the value, as `scan --ttl` prints it");
  }
  *value = value->substr(0, tab);
  return seconds;
}

// Rejects a line that looks as if it had a TTL column, which would otherwise be stored as part of
// the value.
Status PairLines::CheckNoTtl(std::string_view value) const {
  const std::size_t tab = value.rfind('\t');
  if (tab == std::string_view::npos || tab + 1 == value.size()) return {};
  if (value.find_first_not_of("0123456789", tab + 1) != std::string_view::npos) return {};
  return LineError(
      "the value is followed by a tab and a number: pass --ttl if that is a TTL, or write a tab "
      "within a value as \\x09");
}

Result<std::pair<std::string_view, std::string_view>> PairLines::SplitLine(
    std::string_view line) const {
  const std::size_t tab = line.find('\t');
  const std::size_t space = line.find(' ');
  const std::size_t separator = tab == std::string_view::npos ? space : tab;
  if (separator == std::string_view::npos)
    return LineError("expected a key, a tab or space, and a value");
  if (layout_.format == TextFormat::kText) {
    if (std::min(tab, space) == 0) {
      return LineError(
          "the line begins with a space or tab, expected a key; use --format escaped for an empty "
          "key");
    }
    if (space < separator) {
      return LineError(
          "the line has a space before its tab: which of them ends the key? With --format escaped "
          "the tab does, and a tab within a value is written as \\x09");
    }
  }
  return std::pair(line.substr(0, separator), line.substr(separator + 1));
}

Result<std::optional<PairWithTtl>> PairLines::Next() {
  constexpr std::size_t kSampleBytes = std::size_t{64} << 10;
  Result<std::optional<PairWithTtl>> entry = ReadPair();
  const bool wants_more = entry.ok() && entry.value() && sample_bytes_ < kSampleBytes;
  if (wants_more || !std::exchange(is_sampling_, false) || sample_.empty()) return entry;
  // Whatever `scan` prints in a lossless format must be readable, also if it resembles a header.
  const bool is_lossless = layout_.format != TextFormat::kText;
  if (entry.ok() && is_lossless && sample_.front().find('\t') != std::string::npos) return entry;
  const std::string_view other = NameOtherFormat(path_, sample_);
  if (other.empty()) return entry;
  return Status(
      Code::kInvalidArgument,
      entry.ok()
          ? fmt::format("{}: the input looks like {}. To store its lines as they are, pass --lines",
                        path_, other)
          : fmt::format("{}. The input looks like {}", entry.status().message(), other));
}

std::string_view PairLines::Doubt() const {
  if (sample_.empty() || !lines_->may_be_truncated()) return {};
  return "the last line has no line ending; if the input was cut short, so is the last value";
}

Result<std::optional<PairWithTtl>> PairLines::ReadPair() {
  while (true) {
    RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> line, lines_->Next());
    if (!line) return std::optional<PairWithTtl>();
    // In hex and escaped format, a line with a tab is never blank, because its key and value may be
    // empty or consist of spaces.
    const char* space = layout_.format == TextFormat::kText ? " \t\r" : " ";
    if (line->find_first_not_of(space) == std::string::npos) continue;
    if (is_sampling_) sample_bytes_ += sample_.emplace_back(*line).size();
    RUTILE_ASSIGN_OR_RETURN(auto fields, SplitLine(*line));
    was_split_at_space_ = (*line)[fields.first.size()] == ' ';
    PairWithTtl found;
    if (layout_.has_ttl) {
      RUTILE_ASSIGN_OR_RETURN(found.ttl_seconds, ExtractTtl(&fields.second));
    }
    if (!layout_.has_ttl && layout_.format != TextFormat::kText) {
      RUTILE_RETURN_IF_ERROR(CheckNoTtl(fields.second));
    }
    Result<std::string> key = ParseBytes(layout_.format, fields.first);
    if (!key.ok()) return key.status().WithContext(lines_->Where());
    Result<std::string> value = ParseBytes(layout_.format, fields.second);
    if (!value.ok()) return value.status().WithContext(lines_->Where());
    found.pair = {std::move(key).value(), std::move(value).value()};
    return std::optional(std::move(found));
  }
}

std::string FormatPairLine(const PairLayout& layout, const PairWithTtl& entry) {
  std::string line = FormatBytes(layout.format, entry.pair.first);
  if (layout.has_values) line += "\t" + FormatBytes(layout.format, entry.pair.second);
  if (layout.has_ttl) line += fmt::format("\t{}", entry.ttl_seconds);
  return line;
}

bool IsExactAsText(std::string_view key, std::string_view value) {
  constexpr std::string_view kByteOrderMarks[] = {"\xEF\xBB\xBF", "\xFF\xFE", "\xFE\xFF"};
  // A key that is empty or consists only of CRs could be the start of a blank line.
  if (key.find_first_not_of('\r') == std::string_view::npos) return false;
  if (key.find_first_of("\t \n") != std::string_view::npos) return false;
  if (value.find('\n') != std::string_view::npos || value.ends_with('\r')) return false;
  // On the first line, input that looks like UTF-16 would be rejected.
  const bool may_be_utf16 = key.substr(0, 2).find('\0') != std::string_view::npos;
  if (may_be_utf16 && posix::LooksLikeUtf16(std::string(key) + "\t" + std::string(value)))
    return false;
  return std::none_of(std::begin(kByteOrderMarks), std::end(kByteOrderMarks),
                      [&](std::string_view mark) { return key.starts_with(mark); });
}

}  // namespace rutile::cmd
