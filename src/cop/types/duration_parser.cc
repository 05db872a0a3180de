#include "cop/types/duration_parser.h"

#include <algorithm>
#include <cctype>

#include "cop/types/ascii.h"
#include "cop/types/date_parser.h"

namespace rutile::cop {
namespace {

// The fields of a TIME as they were written, without the sign and the fraction.
struct ClockFields {
  std::int64_t hours = 0;
  std::int64_t minutes = 0;
  std::int64_t seconds = 0;

  static ClockFields OfNumber(std::int64_t number) {
    return {.hours = number / 1'00'00, .minutes = number / 100 % 100, .seconds = number % 100};
  }
  // Returns nullopt unless the minutes and the seconds are below 60.
  std::optional<Duration> ToDuration() const {
    if (minutes >= 60 || seconds >= 60) return std::nullopt;
    return Seconds((Capped(hours) * 60 + minutes) * 60 + seconds);
  }
  // Limits hours or days to a value that is still out of range, but cannot overflow.
  static std::int64_t Capped(std::int64_t count) { return std::min<std::int64_t>(count, 1000); }
};

// Removes a colon with the whitespace around it, if that is what `text` starts with.
bool ConsumeColon(std::string_view* text) {
  std::string_view rest = *text;
  ascii::SkipSpaces(&rest);
  if (!rest.starts_with(':')) return false;
  *text = rest.substr(1);
  ascii::SkipSpaces(text);
  return true;
}

// Reads "H[:M[:S]]". If that fails, `text` is unchanged.
std::optional<ClockFields> ConsumeSeparatedClock(std::string_view* text) {
  std::string_view rest = *text;
  ClockFields clock;
  for (std::int64_t* field : {&clock.hours, &clock.minutes, &clock.seconds}) {
    if (field != &clock.hours && !ConsumeColon(&rest)) break;
    const std::optional<std::int64_t> value = ascii::ToInt(ascii::ConsumeDigits(&rest));
    if (!value) return std::nullopt;
    *field = *value;
  }
  *text = rest;
  return clock;
}

// The first number is the days, the hours or the whole time, depending on what follows it.
std::optional<ClockFields> ConsumeClock(std::string_view* text) {
  std::string_view rest = *text;
  const std::optional<std::int64_t> first = ascii::ToInt(ascii::ConsumeDigits(&rest));
  if (!first || *first > UINT32_MAX) return std::nullopt;
  const bool has_space = ascii::SkipSpaces(&rest);
  std::optional<ClockFields> clock;
  if (rest.starts_with(':')) {
    if (clock = ConsumeSeparatedClock(text); clock) return clock;
  } else if (has_space) {
    clock = ConsumeSeparatedClock(&rest);
  }
  *text = rest;
  if (!clock) return ClockFields::OfNumber(*first);
  clock->hours = ClockFields::Capped(clock->hours) + 24 * ClockFields::Capped(*first);
  return clock;
}

}  // namespace

ParsedDuration ParseDuration(std::string_view text, int fsp) {
  text = ascii::Trim(text);
  const bool is_negative = text.starts_with('-');
  if (is_negative) text.remove_prefix(1);
  ascii::SkipSpaces(&text);
  // Input that is long enough for a datetime must be a TIME to its end.
  const bool allows_trailing_input = text.size() < 12;
  const std::optional<ClockFields> clock = ConsumeClock(&text);
  std::optional<Duration> value = clock ? clock->ToDuration() : std::nullopt;
  if (!value) return {};
  ascii::SkipSpaces(&text);
  const bool is_clamped = *value > kMaxTime;
  if (text.starts_with('.')) {
    text.remove_prefix(1);
    const std::string_view digits =
        ascii::ConsumeDigits(&text).substr(0, static_cast<std::size_t>(fsp) + 1);
    // As in TiKV, a TIME that is too large only by its fraction is invalid, and is not clamped.
    if (digits.empty() || (*value == kMaxTime && ascii::ToInt(digits) != 0)) return {};
    *value += Microseconds(FractionToMicros(digits, fsp));
  }
  if (!text.empty() && !allows_trailing_input) return {};
  return {.value = std::min(*value, kMaxTime) * (is_negative ? -1 : 1),
          .is_clamped = is_clamped,
          .has_trailing_input = !text.empty()};
}

std::optional<Duration> ParseDuration(std::int64_t number) {
  if (number < -kMaxTimeNumber || number > kMaxTimeNumber) return std::nullopt;
  const std::optional<Duration> value = ClockFields::OfNumber(std::abs(number)).ToDuration();
  return value && number < 0 ? -*value : value;
}

bool StartsLikeDateTime(std::string_view text) {
  text = ascii::Trim(text);
  const std::size_t digits = ascii::ConsumeDigits(&text).size();
  if (digits == 12 || digits == 14) return true;
  const auto consume_field = [&] {
    if (text.empty() || std::ispunct(static_cast<unsigned char>(text.front())) == 0) return false;
    text.remove_prefix(1);
    return !ascii::ConsumeDigits(&text).empty();
  };
  const bool has_month = digits > 0 && consume_field();
  return has_month && consume_field() && (text.starts_with(' ') || text.starts_with('T'));
}

}  // namespace rutile::cop
