#include "cop/types/date_parser.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <charconv>
#include <vector>

namespace rutile::cop {
namespace {

constexpr std::string_view kDigitCharacters = "0123456789";
constexpr std::size_t kDateFields = 3;
constexpr std::size_t kAllFields = 6;

bool IsDigit(char c) { return c >= '0' && c <= '9'; }
bool IsPunctuation(char c) { return std::ispunct(static_cast<unsigned char>(c)) != 0; }
bool IsSpace(char c) { return std::isspace(static_cast<unsigned char>(c)) != 0; }

// Parses a string of digits. Any other input gives a value that is out of range for every field.
int FieldValue(std::string_view digits) {
  int value = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), value);
  const bool is_number = error == std::errc() && end == digits.data() + digits.size() && value >= 0;
  return is_number ? value : INT16_MAX;
}

int WithCentury(int year) { return year + (year < 70 ? 2000 : year < 100 ? 1900 : 0); }

std::string_view WithoutTrailingPunctuation(std::string_view text) {
  while (!text.empty() && IsPunctuation(text.back())) text.remove_suffix(1);
  return text;
}

// The tokens of a datetime string, before they are interpreted.
struct DateParts {
  std::vector<std::string_view> fields = {};
  std::string_view fraction = {};
  std::string_view offset = {};  // "Z", "+08", "+0800" or "+08:00".
  bool has_trailing_input = false;

  // A fraction and an offset can only follow the seconds. Anywhere earlier, they count as further
  // fields.
  bool is_complete() const {
    return fields.size() >= kAllFields || (fields.size() == 1 && fields[0].size() > 4);
  }
};

std::string_view OffsetAtEnd(std::string_view text) {
  if (text.ends_with('Z')) return text.substr(text.size() - 1);
  const std::size_t sign = text.find_last_of("+-");
  if (sign == std::string_view::npos || sign == 0) return {};
  const std::string_view offset = text.substr(sign);
  std::string shape(offset.substr(1, 8));
  std::ranges::replace_if(shape, IsDigit, '0');
  return shape == "00" || shape == "0000" || shape == "00:00" ? offset : std::string_view();
}

std::vector<std::string_view> SplitFields(std::string_view text) {
  std::vector<std::string_view> fields;
  const auto separates = [&](char c) {
    const std::size_t before = fields.size() - 1;
    return IsPunctuation(c) || (before == kDateFields - 1 && (c == 'T' || IsSpace(c))) ||
           (before >= kAllFields - 1 && !IsDigit(c));
  };
  if (text.empty() || !IsDigit(text.front())) return {};
  while (!text.empty()) {
    std::size_t end = std::min(text.find_first_not_of(kDigitCharacters), text.size());
    if (end + 1 == text.size()) ++end;  // The last character is never a separator.
    // One surplus field is enough to tell that there are too many. A string may have millions.
    if (fields.size() <= kAllFields) fields.push_back(text.substr(0, end));
    text.remove_prefix(end);
    if (!text.empty() && !separates(text.front())) return {};
    while (!text.empty() && separates(text.front())) text.remove_prefix(1);
  }
  return fields;
}

DateParts SplitDate(std::string_view text) {
  while (!text.empty() && IsSpace(text.front())) text.remove_prefix(1);
  DateParts parts{.offset = OffsetAtEnd(text)};
  if (!parts.offset.empty()) {
    text = WithoutTrailingPunctuation(text.substr(0, text.size() - parts.offset.size()));
  }
  const auto last = std::find_if(text.rbegin(), text.rend(),
                                 [](char c) { return c != '+' && c != '-' && IsPunctuation(c); });
  if (last != text.rend() && *last == '.') {
    const std::string_view rest = text.substr(static_cast<std::size_t>(text.rend() - last));
    parts.fraction = rest.substr(0, rest.find_first_not_of(kDigitCharacters));
    parts.has_trailing_input = parts.fraction.size() < rest.size();
    text = WithoutTrailingPunctuation(text.substr(0, text.size() - rest.size()));
  }
  while (!text.empty() && IsSpace(text.back())) text.remove_suffix(1);
  parts.fields = SplitFields(text);
  if (parts.fields.empty()) return parts;
  if (!parts.fraction.empty() && !parts.is_complete()) {
    parts.fields.push_back(std::exchange(parts.fraction, {}));
  }
  const std::size_t offset_size = parts.offset.size();
  if ((offset_size == 3 || offset_size == 6) && !parts.is_complete()) {
    parts.fields.push_back(parts.offset.substr(1, 2));
    if (offset_size == 6) parts.fields.push_back(parts.offset.substr(4));
    parts.offset = {};
  }
  return parts;
}

// Splits a run of digits without separators into fields. Returns false if no format has that
// length.
bool SplitDigitRun(DateParts* parts) {
  std::string_view run = parts->fields.front();
  if (run.size() < 5 || run.size() > 14 || run.size() == 13) return false;
  const std::size_t digits = run.size();
  parts->fields = {run.substr(0, digits == 8 || digits == 14 ? 4 : 2)};
  run.remove_prefix(parts->fields.front().size());
  const auto split_pairs = [parts](std::string_view rest) {
    for (; !rest.empty() && parts->fields.size() < kAllFields;
         rest.remove_prefix(parts->fields.back().size())) {
      parts->fields.push_back(rest.substr(0, 2));
    }
  };
  split_pairs(run);
  if (!IsDigit(parts->fields.back().back())) {
    parts->fields.back().remove_suffix(1);
  }
  // If fields are still missing, the apparent fraction supplies them.
  if (parts->fields.size() < kAllFields) {
    const std::string_view more = std::exchange(parts->fraction, {});
    if (digits != 7) split_pairs(more);
  }
  return true;
}

// Adds the digits of `fraction` to `civil` as microseconds, rounded to `fsp` digits.
std::optional<Civil> WithFraction(Civil civil, std::string_view fraction, int fsp) {
  const auto kept = static_cast<std::size_t>(fsp);
  std::string micros(fraction.substr(0, kept));
  micros.resize(6, '0');
  civil.microsecond = FieldValue(micros);
  if (fraction.size() <= kept || fraction[kept] < '5') return civil;
  // To round up, set the value just below the next unit, and let Rounded() carry.
  micros.replace(kept, std::string::npos, 6 - kept, '9');
  civil.microsecond = FieldValue(micros) + (kept == 6 ? 1 : 0);
  if (civil.microsecond >= 999'999 && (civil.month == 0 || civil.day == 0) && kept < 6) return {};
  return civil.Rounded(fsp);
}

std::optional<Civil> ConvertToZone(const Civil& civil, std::string_view offset,
                                   const TimeZone& zone) {
  if (civil.month == 0 || civil.day == 0) return std::nullopt;
  if (offset == "Z") return zone.FromUtc(civil);
  const int minutes = offset.size() > 3 ? FieldValue(offset.substr(offset.size() - 2)) : 0;
  const int east = FieldValue(offset.substr(1, 2)) * 60 + minutes;
  const bool is_west = offset.front() == '-';
  if (minutes > 59 || east > 14 * 60 || (is_west && east == 0)) return std::nullopt;
  return zone.FromUtc(civil.Plus(std::int64_t{is_west ? east : -east} * 60));
}

std::optional<Civil> IfValid(const std::optional<Civil>& civil) {
  return civil && civil->year >= 0 && civil->IsValid() ? civil : std::nullopt;
}

}  // namespace

std::optional<Civil> ParseCivil(std::int64_t number) {
  if (number == 0) return Civil();
  constexpr std::int64_t kTimeOfDayFactor = 1'000'000;
  if (number < 101 || (number > 9999'12'31 && number < 1'01 * kTimeOfDayFactor))
    return std::nullopt;
  if (number <= 9999'12'31) number *= kTimeOfDayFactor;
  const std::int64_t date = number / kTimeOfDayFactor;
  if (date > 9999'99'99) return std::nullopt;
  Civil civil{.year = static_cast<int>(date / 10'000),
              .month = static_cast<int>(date / 100 % 100),
              .day = static_cast<int>(date % 100),
              .hour = static_cast<int>(number / 10'000 % 100),
              .minute = static_cast<int>(number / 100 % 100),
              .second = static_cast<int>(number % 100)};
  if (date > 69'12'31 && date < 70'01'01) return std::nullopt;
  civil.year = WithCentury(civil.year);
  return IfValid(civil);
}

std::optional<Civil> ParseCivil(const Decimal& number, int fsp) {
  if (number.is_negative() || number.IntegerDigits() > 14) return std::nullopt;
  const std::optional<Civil> civil = ParseCivil(static_cast<std::int64_t>(number.ToInteger()));
  const std::string text = number.ToString();
  const bool has_time_of_day = number.IntegerDigits() > 8 || number.IntegerDigits() == 0;
  if (!civil || !has_time_of_day || number.scale() == 0) return civil;
  return IfValid(WithFraction(*civil, std::string_view(text).substr(text.find('.') + 1), fsp));
}

std::optional<ParsedCivil> ParseCivil(std::string_view text, int fsp, const TimeZone& zone) {
  DateParts parts = SplitDate(text);
  const bool is_run = parts.fields.size() == 1;
  if ((is_run && !SplitDigitRun(&parts)) || parts.fields.size() < kDateFields) return std::nullopt;
  std::array<int, kAllFields> values = {};
  for (std::size_t i = 0; i < std::min(parts.fields.size(), kAllFields); ++i) {
    values[i] = FieldValue(parts.fields[i]);
  }
  const bool is_zero = std::ranges::max(values) == 0 && parts.fraction.empty();
  if (parts.fields[0].size() <= 2 && (is_run || !is_zero)) values[0] = WithCentury(values[0]);
  std::optional<Civil> civil = IfValid(Civil{.year = values[0],
                                             .month = values[1],
                                             .day = values[2],
                                             .hour = values[3],
                                             .minute = values[4],
                                             .second = values[5]});
  if (civil) civil = IfValid(WithFraction(*civil, parts.fraction, fsp));
  if (civil && !parts.offset.empty()) {
    if (parts.fields.size() < kAllFields) return std::nullopt;
    civil = IfValid(ConvertToZone(*civil, parts.offset, zone));
  }
  if (!civil) return std::nullopt;
  return ParsedCivil{
      .civil = *civil,
      .has_trailing_input = parts.has_trailing_input || parts.fields.size() > kAllFields};
}

}  // namespace rutile::cop
