#include "cop/types/date_parser.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <utility>

#include "cop/types/ascii.h"
#include "cop/types/calendar.h"

namespace rutile::cop {
namespace {

constexpr std::size_t kDateFields = 3;
constexpr std::size_t kAllFields = 6;
using FieldValues = std::array<std::int64_t, kAllFields>;

bool IsPunctuation(char c) { return std::ispunct(static_cast<unsigned char>(c)) != 0; }

// Returns nullopt if a field is too large for any date.
std::optional<ParsedDate> DateOfFields(const FieldValues& values, bool has_clock) {
  constexpr FieldValues kMaxValues = {kMaxYear, 12, 31, 23, 59, 59};
  if (!std::ranges::equal(values, kMaxValues, std::less_equal())) return std::nullopt;
  const auto at = [&](std::size_t index) { return static_cast<int>(values[index]); };
  return ParsedDate{.civil = {at(0), at(1), at(2), at(3), at(4), at(5), 0}, .has_clock = has_clock};
}

// Removes a point and the digits after it, if there are any, and returns those.
std::string_view ConsumeSecondsFraction(std::string_view* text) {
  if (text->size() < 2 || text->front() != '.' || !ascii::IsDigit((*text)[1])) return {};
  text->remove_prefix(1);
  return ascii::ConsumeDigits(text);
}

// Removes a run of punctuation or, between the date and the time, white space or a "T".
void SkipDateSeparator(std::string_view* text, bool precedes_clock) {
  if (precedes_clock && ascii::SkipSpaces(text)) return;
  if (precedes_clock && text->starts_with('T')) return text->remove_prefix(1);
  while (!text->empty() && IsPunctuation(text->front())) text->remove_prefix(1);
}

// Parses "Z", "+08", "+0800" or "+08:00", from -14:00 to +14:00. MySQL also rejects -00:00.
std::optional<int> OffsetSeconds(std::string_view offset) {
  if (offset == "Z") return 0;
  const auto has_shape = [&](std::string_view shape) {
    return std::ranges::equal(offset, shape, [](char c, char wanted) {
      return wanted == '0' ? ascii::IsDigit(c) : c == wanted || (wanted == '+' && c == '-');
    });
  };
  if (!has_shape("+00") && !has_shape("+0000") && !has_shape("+00:00")) return std::nullopt;
  const std::int64_t minutes =
      offset.size() > 3 ? *ascii::ToInt(offset.substr(offset.size() - 2)) : 0;
  const auto east = static_cast<int>(*ascii::ToInt(offset.substr(1, 2)) * 60 + minutes);
  const bool is_west = offset.front() == '-';
  if (minutes > 59 || east > 14 * 60 || (is_west && east == 0)) return std::nullopt;
  return (is_west ? -east : east) * 60;
}

// Reads a date without separators, from YYMMD to YYYYMMDDHHMMSS.
std::optional<ParsedDate> ReadUnseparated(std::string_view digits, std::string_view fraction) {
  const std::size_t length = digits.size();
  if (length < 5 || length > 14 || length == 13) return std::nullopt;
  if (!fraction.empty() && (length < 10 || length == 11)) return std::nullopt;
  const bool has_century = length == 8 || length == 14;
  FieldValues values = {};
  std::size_t count = 0;
  for (; !digits.empty(); ++count) {
    const std::string_view field = digits.substr(0, count == 0 && has_century ? 4 : 2);
    values[count] = *ascii::ToInt(field);
    digits.remove_prefix(field.size());
  }
  if (!has_century) values[0] = WithCentury(values[0]);
  std::optional<ParsedDate> date = DateOfFields(values, count > kDateFields);
  if (date) date->fraction = fraction;
  return date;
}

std::optional<ParsedDate> ReadSeparated(std::string_view text, bool has_two_digit_year) {
  FieldValues values = {};
  std::size_t count = 0;
  for (; !text.empty() && count < kAllFields; ++count) {
    if (count == kDateFields && text == "T") {
      text = {};
      break;
    }
    if (count > 0) SkipDateSeparator(&text, count == kDateFields);
    const std::optional<std::int64_t> value = ascii::ToInt(ascii::ConsumeDigits(&text));
    if (!value) return std::nullopt;
    values[count] = *value;
  }
  const std::string_view fraction = ConsumeSecondsFraction(&text);
  if (has_two_digit_year && (values != FieldValues() || FractionToMicros(fraction, kMaxFsp) > 0)) {
    values[0] = WithCentury(values[0]);
  }
  std::optional<ParsedDate> date = DateOfFields(values, count > kDateFields);
  if (!date || count < kDateFields) return std::nullopt;
  date->fraction = fraction;
  if (text.empty()) return date;
  date->utc_offset = OffsetSeconds(text);
  return date->utc_offset ? date : std::nullopt;
}

}  // namespace

std::optional<ParsedDate> ParseDate(std::int64_t number) {
  if (number == 0) return ParsedDate();
  const bool has_clock = number > 9999'12'31;
  const std::int64_t day = has_clock ? number / 1'00'00'00 : number;
  const std::int64_t clock = has_clock ? number % 1'00'00'00 : 0;
  if (day < 1'01 || (day > 69'12'31 && day < 70'01'01)) return std::nullopt;
  const std::int64_t year = day <= 99'12'31 ? WithCentury(day / 1'00'00) : day / 1'00'00;
  return DateOfFields(
      {year, day / 100 % 100, day % 100, clock / 1'00'00, clock / 100 % 100, clock % 100},
      has_clock);
}

std::optional<ParsedDate> ParseDate(std::string_view text) {
  std::string_view rest = text;
  const std::string_view digits = ascii::ConsumeDigits(&rest);
  const std::string_view fraction = ConsumeSecondsFraction(&rest);
  return rest.empty() ? ReadUnseparated(digits, fraction) : ReadSeparated(text, digits.size() == 2);
}

int FractionToMicros(std::string_view digits, int fsp) {
  const auto kept = static_cast<std::size_t>(fsp);
  int micros = 0;
  for (std::size_t i = 0; i < kept; ++i) {
    micros = micros * 10 + (i < digits.size() ? digits[i] - '0' : 0);
  }
  if (kept < digits.size() && digits[kept] >= '5') ++micros;
  for (int i = fsp; i < kMaxFsp; ++i) micros *= 10;
  return micros;
}

}  // namespace rutile::cop
