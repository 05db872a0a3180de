#include "cop/expr/time/interval.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <string>
#include <utility>

#include "cop/expr/cast/number_text.h"
#include "cop/types/ascii.h"
#include "cop/types/date_parser.h"

namespace rutile::cop {
namespace {

using enum IntervalUnit::Field;

constexpr std::array<std::pair<std::string_view, IntervalUnit>, 20> kIntervalUnits = {{
    {"YEAR", {kYear, kYear}},
    {"QUARTER", {kMonth, kMonth, 3}},
    {"MONTH", {kMonth, kMonth}},
    {"WEEK", {kDay, kDay, 7}},
    {"DAY", {kDay, kDay}},
    {"HOUR", {kHour, kHour}},
    {"MINUTE", {kMinute, kMinute}},
    {"SECOND", {kSecond, kSecond}},
    {"MICROSECOND", {kMicrosecond, kMicrosecond}},
    {"YEAR_MONTH", {kYear, kMonth}},
    {"DAY_HOUR", {kDay, kHour}},
    {"DAY_MINUTE", {kDay, kMinute}},
    {"DAY_SECOND", {kDay, kSecond}},
    {"DAY_MICROSECOND", {kDay, kMicrosecond}},
    {"HOUR_MINUTE", {kHour, kMinute}},
    {"HOUR_SECOND", {kHour, kSecond}},
    {"HOUR_MICROSECOND", {kHour, kMicrosecond}},
    {"MINUTE_SECOND", {kMinute, kSecond}},
    {"MINUTE_MICROSECOND", {kMinute, kMicrosecond}},
    {"SECOND_MICROSECOND", {kSecond, kMicrosecond}},
}};

// The length of each field: in months for the first two, and in microseconds for the others.
constexpr std::array<std::int64_t, 7> kFieldLengths = {
    12, 1, kMicrosPerDay, 3600 * kMicrosPerSecond, 60 * kMicrosPerSecond, kMicrosPerSecond, 1};

// Reads one field of the interval `text`. A number beyond 64 bits is an error, and counts as zero.
Int128 ReadIntervalField(std::string_view digits, std::string_view text, Interval* interval) {
  const std::optional<std::int64_t> value = ascii::ToInt(digits);
  if (!value) interval->error = SqlError::WrongTime(text);
  return value.value_or(0);
}

// Reads groups of digits with any separators, such as '1 12:30'. The last group is the last field
// of the unit.
Interval ParseCompoundInterval(std::string_view text, IntervalUnit unit) {
  std::array<std::string_view, kFieldLengths.size()> groups = {};
  std::size_t count = 0;
  for (std::string_view rest = text; !rest.empty();) {
    const std::string_view digits = ascii::ConsumeDigits(&rest);
    if (digits.empty()) {
      rest.remove_prefix(1);
    } else if (unit.first + count > unit.last) {
      return {.error = SqlError::WrongTime(text)};
    } else {
      groups[count++] = digits;
    }
  }
  Interval interval;
  for (std::size_t i = 0; i < count; ++i) {
    const std::size_t field = unit.last + 1U - count + i;
    const bool is_fraction = field == kMicrosecond && groups[i].size() < kMaxFsp;
    interval.length += is_fraction
                           ? FractionToMicros(groups[i], kMaxFsp)
                           : ReadIntervalField(groups[i], text, &interval) * kFieldLengths[field];
  }
  if (ascii::Trim(text).starts_with('-')) interval.length = -interval.length;
  return interval;
}

// Reads a number without an exponent. Only seconds keep a fraction.
Interval ParseSimpleInterval(std::string_view text, IntervalUnit unit) {
  std::string_view rest = text;
  const bool is_negative = ascii::ConsumeSign(&rest);
  Interval interval;
  const std::string_view digits = ascii::ConsumeDigits(&rest);
  interval.length = ReadIntervalField(digits, text, &interval) * unit.length();
  if (rest.starts_with('.')) {
    rest.remove_prefix(1);
    const std::string_view fraction = ascii::ConsumeDigits(&rest).substr(0, kMaxFsp);
    if (unit.last == kSecond) {
      interval.length += FractionToMicros(fraction, kMaxFsp);
    } else {
      if (FractionToMicros(fraction, 0) > 0) interval.length += unit.length();
      interval.error = SqlError::WrongTime(text);
    }
  }
  if (is_negative) interval.length = -interval.length;
  return interval;
}

Interval ParseInterval(std::string_view text, IntervalUnit unit) {
  return unit.is_compound() ? ParseCompoundInterval(text, unit) : ParseSimpleInterval(text, unit);
}

Interval IntervalOfInt(Int128 number, IntervalUnit unit) {
  if (!unit.is_compound() && number > INT64_MIN && number <= INT64_MAX) {
    return {.length = number * unit.length()};
  }
  return ParseInterval(Decimal(number).ToString(), unit);
}

Interval IntervalOfReal(double real, int scale, IntervalUnit unit) {
  return ParseInterval(scale < 0 ? FormatReal(real) : fmt::format("{:.{}f}", real, scale), unit);
}

Interval IntervalOfDecimal(const Decimal& number, IntervalUnit unit) {
  if (unit.is_compound() || unit.last == kSecond)
    return ParseInterval(number.ToDisplayString(), unit);
  const Int128 whole = number.Rounded(0).ToInteger();
  const Int128 clamped = std::clamp<Int128>(whole, INT64_MIN, INT64_MAX);
  Interval interval = IntervalOfInt(clamped, unit);
  if (clamped != whole)
    interval.truncation = SqlError::OutOfRange("DECIMAL", number.ToDisplayString());
  return interval;
}

Interval IntervalOfString(std::string_view given, IntervalUnit unit) {
  if (unit.is_compound()) return ParseCompoundInterval(given, unit);
  const std::string_view text = TrimSpace(given);
  Interval interval;
  if (unit.last == kSecond) {
    const Decimal::Outcome parsed =
        ParseDecimal(given).value_or(Decimal::Outcome{.loss = Decimal::Loss::kTruncated});
    interval = ParseSimpleInterval(parsed.value.ToString(), unit);
    if (parsed.loss != Decimal::Loss::kNone) {
      interval.truncation = parsed.loss == Decimal::Loss::kOverflow
                                ? SqlError::OutOfRange("DECIMAL", given)
                                : SqlError::DataTruncated();
    }
    return interval;
  }
  std::string_view rest = text;
  ascii::ConsumeSign(&rest);
  const bool has_digits = !ascii::ConsumeDigits(&rest).empty();
  if (has_digits) interval = ParseSimpleInterval(text.substr(0, text.size() - rest.size()), unit);
  if (!has_digits || !rest.empty()) interval.truncation = SqlError::DataTruncated();
  return interval;
}

}  // namespace

IntervalUnit IntervalUnit::Of(const Expression& name, Context& context) {
  if (const Column* constant = name.constant(); constant != nullptr && !constant->is_null(0)) {
    for (const auto& [unit_name, unit] : kIntervalUnits) {
      if (unit_name == constant->values<StringRef>()[0]) return unit;
    }
  }
  context.Abort(Status(Code::kInvalidArgument,
                       "the unit of a date function must be a constant such as 'DAY'"));
  return {};
}

std::int64_t IntervalUnit::length() const { return kFieldLengths[last] * multiple; }

Interval Interval::Of(const Column& column, std::size_t row, const FieldType& type,
                      IntervalUnit unit) {
  switch (type.eval_type) {
    case EvalType::kInt:
      return IntervalOfInt(Widen(column.values<std::int64_t>()[row], type), unit);
    case EvalType::kReal: return IntervalOfReal(column.values<double>()[row], type.scale, unit);
    case EvalType::kDecimal: return IntervalOfDecimal(column.values<Decimal>()[row], unit);
    default: return IntervalOfString(column.values<StringRef>()[row], unit);
  }
}

}  // namespace rutile::cop
