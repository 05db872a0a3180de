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

std::string_view WithoutTrailingPunctuation(std::string_view text) {
  while (!text.empty() && IsPunctuation(text.back())) text.remove_suffix(1);
  return text;
}

// The tokens of a datetime string, before they are interpreted.
struct DateTokens {
  std::array<std::string_view, kAllFields> fields = {};
  std::size_t count = 0;  // Also counts surplus fields, which are not kept.
  std::string_view fraction = {};
  std::string_view offset = {};  // "Z", "+08", "+0800" or "+08:00".
  bool has_trailing_input = false;

  void AddField(std::string_view field) {
    if (count < kAllFields) fields[count] = field;
    ++count;
  }
  // A fraction and an offset can only follow the seconds. Anywhere earlier, they count as further
  // fields.
  bool is_complete() const { return count >= kAllFields || (count == 1 && fields[0].size() > 4); }
};

std::string_view OffsetAtEnd(std::string_view text) {
  if (text.ends_with('Z')) return text.substr(text.size() - 1);
  for (const std::string_view shape : {"+00", "+0000", "+00:00"}) {
    if (text.size() <= shape.size()) break;
    const std::string_view end = text.substr(text.size() - shape.size());
    const auto fits = [](char c, char wanted) {
      return wanted == '0' ? ascii::IsDigit(c) : c == wanted || (wanted == '+' && c == '-');
    };
    if (std::ranges::equal(end, shape, fits)) return end;
  }
  return {};
}

bool IsSeparatorAfter(std::size_t field, char c) {
  if (field >= kAllFields - 1) return !ascii::IsDigit(c);
  return IsPunctuation(c) || (field == kDateFields - 1 && (c == 'T' || ascii::IsSpace(c)));
}

// Splits `text` at its separators. It has no fields if it has a character that cannot be one.
void SplitFields(std::string_view text, DateTokens* tokens) {
  text = ascii::Trim(text);
  if (text.empty() || !ascii::IsDigit(text.front())) return;
  while (true) {
    std::string_view rest = text;
    const std::string_view digits = ascii::ConsumeDigits(&rest);
    // The last character never starts a separator.
    if (rest.size() <= 1) return tokens->AddField(text);
    const std::size_t field = tokens->count;
    if (!IsSeparatorAfter(field, rest.front())) {
      tokens->count = 0;
      return;
    }
    tokens->AddField(digits);
    while (!rest.empty() && IsSeparatorAfter(field, rest.front())) rest.remove_prefix(1);
    text = rest;
  }
}

DateTokens TokenizeDate(std::string_view text) {
  DateTokens tokens{.offset = OffsetAtEnd(text)};
  if (!tokens.offset.empty()) {
    text = WithoutTrailingPunctuation(text.substr(0, text.size() - tokens.offset.size()));
  }
  const auto last = std::find_if(text.rbegin(), text.rend(),
                                 [](char c) { return c != '+' && c != '-' && IsPunctuation(c); });
  if (const auto end = static_cast<std::size_t>(text.rend() - last); end > 1 && *last == '.') {
    std::string_view rest = text.substr(end);
    tokens.fraction = ascii::ConsumeDigits(&rest);
    tokens.has_trailing_input = !rest.empty();
    text = WithoutTrailingPunctuation(text.substr(0, end));
  }
  SplitFields(text, &tokens);
  if (!tokens.fraction.empty() && !tokens.is_complete()) {
    tokens.AddField(std::exchange(tokens.fraction, {}));
  }
  const std::size_t offset_size = tokens.offset.size();
  if ((offset_size == 3 || offset_size == 6) && !tokens.is_complete()) {
    tokens.AddField(tokens.offset.substr(1, 2));
    if (offset_size == 6) tokens.AddField(tokens.offset.substr(4));
    tokens.offset = {};
  }
  return tokens;
}

// Removes up to `width` characters from `text`, and returns the number that they start with.
std::optional<std::int64_t> ConsumeField(std::string_view* text, std::size_t width) {
  std::string_view field = text->substr(0, width);
  text->remove_prefix(field.size());
  return ascii::ToInt(ascii::ConsumeDigits(&field));
}

// Reads a date without separators, from YYMMD to YYYYMMDDHHMMSS.
FieldValues ReadUnseparated(const DateTokens& tokens, ParsedDate* date) {
  std::string_view rest = tokens.fields[0];
  const std::size_t length = rest.size();
  FieldValues values = {};
  if (length < 5 || length > 14 || length == 13) {
    date->error = ParsedDate::Error::kUnknownLength;
    return values;
  }
  const bool has_century = length == 8 || length == 14;
  std::size_t count = 0;
  bool is_truncated = false;
  for (; !rest.empty(); ++count) {
    const std::optional<std::int64_t> value =
        ConsumeField(&rest, count == 0 && has_century ? 4 : 2);
    values[count] = value.value_or(0);
    is_truncated = !value;
  }
  if (!has_century) values[0] = WithCentury(values[0]);
  date->has_seconds = count == kAllFields;
  if (count == kDateFields || count == kAllFields - 1) {
    // The apparent fraction supplies the missing fields.
    rest = tokens.fraction;
    for (; !rest.empty() && count < kAllFields; ++count) values[count] = *ConsumeField(&rest, 2);
    if (!tokens.fraction.empty()) is_truncated = !rest.empty();
  } else if (tokens.has_trailing_input) {
    is_truncated = true;
  } else if (is_truncated) {
    date->error = ParsedDate::Error::kMalformed;
    return values;
  }
  if (is_truncated) ++date->truncations;
  return values;
}

FieldValues ReadSeparated(const DateTokens& tokens, ParsedDate* date) {
  FieldValues values = {};
  if (tokens.count > kAllFields) ++date->truncations;
  if (tokens.count < kDateFields) {
    date->error = ParsedDate::Error::kMalformed;
    return values;
  }
  for (std::size_t i = 0; i < std::min(tokens.count, kAllFields); ++i) {
    const std::optional<std::int64_t> value = ascii::ToInt(tokens.fields[i]);
    if (!value) date->error = ParsedDate::Error::kNotANumber;
    values[i] = value.value_or(0);
  }
  const bool is_zero = values == FieldValues() && tokens.fraction.empty();
  if (tokens.fields[0].size() <= 2 && !is_zero) values[0] = WithCentury(values[0]);
  date->has_seconds = tokens.count >= kAllFields;
  return values;
}

// Sets the fields of `date`, or its error if one has more bits than a DateTime keeps.
void SetFields(const FieldValues& values, ParsedDate* date) {
  constexpr FieldValues kLimits = {1 << 14, 1 << 4, 1 << 5, 1 << 5, 1 << 6, 1 << 6};
  if (!std::ranges::equal(values, kLimits, std::less())) {
    date->error = ParsedDate::Error::kMalformed;
    return;
  }
  const auto at = [&](std::size_t index) { return static_cast<int>(values[index]); };
  date->civil = {at(0), at(1), at(2), at(3), at(4), at(5), 0};
}

// Returns nullopt unless the offset is from -14:00 to +14:00. MySQL also rejects -00:00.
std::optional<int> OffsetSeconds(std::string_view offset) {
  if (offset == "Z") return 0;
  const std::int64_t minutes =
      offset.size() > 3 ? *ascii::ToInt(offset.substr(offset.size() - 2)) : 0;
  const auto east = static_cast<int>(*ascii::ToInt(offset.substr(1, 2)) * 60 + minutes);
  const bool is_west = offset.front() == '-';
  if (minutes > 59 || east > 14 * 60 || (is_west && east == 0)) return std::nullopt;
  return (is_west ? -east : east) * 60;
}

}  // namespace

ParsedDate ParseDate(std::int64_t number) {
  if (number == 0) return {};
  ParsedDate date{.has_seconds = number > 9999'12'31};
  const std::int64_t day = date.has_seconds ? number / 1'00'00'00 : number;
  const std::int64_t clock = date.has_seconds ? number % 1'00'00'00 : 0;
  if (day < 1'01 || (day > 69'12'31 && day < 70'01'01)) {
    return {.error = ParsedDate::Error::kMalformed};
  }
  const std::int64_t year = day <= 99'12'31 ? WithCentury(day / 1'00'00) : day / 1'00'00;
  SetFields({year, day / 100 % 100, day % 100, clock / 1'00'00, clock / 100 % 100, clock % 100},
            &date);
  return date;
}

ParsedDate ParseDate(std::string_view text) {
  const DateTokens tokens = TokenizeDate(text);
  ParsedDate date{.truncations = tokens.has_trailing_input ? 1 : 0};
  const FieldValues values =
      tokens.count == 1 ? ReadUnseparated(tokens, &date) : ReadSeparated(tokens, &date);
  if (date.error != ParsedDate::Error::kNone) return date;
  SetFields(values, &date);
  if (date.has_seconds) date.fraction = tokens.fraction;
  if (!tokens.offset.empty()) {
    date.utc_offset = OffsetSeconds(tokens.offset);
    if (!date.utc_offset || !date.has_seconds) date.error = ParsedDate::Error::kMalformed;
  }
  return date;
}

bool LooksLikeDateOnly(std::string_view text) {
  DateTokens tokens;
  SplitFields(text, &tokens);
  const std::size_t length = tokens.fields[0].size();
  return tokens.count == 1 ? length == 5 || length == 6 || length == 8
                           : tokens.count == kDateFields;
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
