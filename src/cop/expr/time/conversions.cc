#include "cop/expr/time/conversions.h"

#include <fmt/core.h>

#include <string>
#include <tuple>
#include <utility>

#include "cop/types/ascii.h"
#include "cop/types/calendar.h"
#include "cop/types/date_parser.h"
#include "cop/types/duration_parser.h"

namespace rutile::cop {
namespace {

constexpr int kErIncorrectDatetimeValue = 8034;
constexpr int kErTimestampInDstTransition = 8179;

// TiDB calls a value a "time" in some messages, even if it is a date.
SqlError IncorrectTime(std::string_view value) { return SqlError::WrongTime(value, "time"); }

std::string ListFields(const Civil& at) {
  return fmt::format("{{{} {} {} {} {} {} {}}}", at.year, at.month, at.day, at.hour, at.minute,
                     at.second, at.microsecond);
}

SqlError SkippedTimestamp(std::string_view value, const TimeZone& zone) {
  return {.code = kErTimestampInDstTransition,
          .message = fmt::format("Timestamp is not valid, since it is in Daylight Saving Time "
                                 "transition '{:.128}' for time zone '{}'",
                                 value, zone.name())};
}

std::optional<SqlError> CheckTimestamp(const Civil& civil, const TimeZone& zone) {
  if (DateTime(civil, SqlType::kTimestamp, 0).is_zero()) return std::nullopt;
  const std::optional<std::int64_t> instant = zone.NearestInstantOf(civil);
  if (!instant || *instant < kMicrosPerSecond || *instant / kMicrosPerSecond > INT32_MAX) {
    return NonexistentTime(civil);
  }
  if (!zone.InstantOf(civil)) return SkippedTimestamp(ListFields(civil), zone);
  return std::nullopt;
}

std::optional<SqlError> CheckDate(const Civil& at, const Session& session) {
  if (at.year == 0 && at.month == 0 && at.day == 0) return std::nullopt;
  if (at.has_zero_month_or_day() && !session.allows_zero_in_date()) {
    return SqlError::WrongTime(fmt::format("{:04}-{:02}-{:02}", at.year, at.month, at.day));
  }
  if (at.year < 0 || std::tie(at.year, at.month, at.day, at.hour, at.minute, at.second) >
                         std::tuple(kMaxYear, 12, 31, 23, 59, 59)) {
    return NonexistentTime(at);
  }
  const bool takes_any_day = at.month == 0 || session.allows_invalid_dates();
  if (at.month > 12 || (!takes_any_day && at.day > DaysInMonth(at.year, at.month))) {
    return SqlError::WrongTime(fmt::format("{}-{}-{}", at.year, at.month, at.day));
  }
  return std::nullopt;
}

// Returns why `civil` is not a valid value of `type`, or nullopt if it is one.
std::optional<SqlError> CheckCivil(const Civil& civil, SqlType type, const Session& session) {
  if (type == SqlType::kTimestamp) return CheckTimestamp(civil, session.zone);
  if (std::optional<SqlError> error = CheckDate(civil, session)) return error;
  if (civil.hour >= 24) return IncorrectTime(std::to_string(civil.hour));
  if (civil.minute >= 60) return IncorrectTime(std::to_string(civil.minute));
  if (civil.second >= 60) return IncorrectTime(std::to_string(civil.second));
  return std::nullopt;
}

std::optional<DateTime> ValidDateTime(const Civil& civil, SqlType type, int fsp, Context& context) {
  std::optional<SqlError> error = CheckCivil(civil, type, context.session());
  if (!error) return DateTime(civil, type, fsp);
  if (error->code == kErTimestampInDstTransition) return context.Fail(*std::move(error));
  return context.HandleTruncation(*std::move(error));
}

// Completes `civil` with the fraction and the UTC offset of `date`, to a time in `zone`. Returns
// false if that takes arithmetic on a time that does not exist.
bool ResolveParsedDate(const ParsedDate& date, int fsp, const TimeZone& zone, Civil* civil) {
  *civil = date.civil;
  const int micros = FractionToMicros(date.fraction, fsp);
  if (micros < kMicrosPerSecond) {
    civil->microsecond = micros;
  } else {
    const std::optional<std::int64_t> instant = zone.InstantOf(*civil);
    if (!instant) return false;
    *civil = zone.At(*instant + micros);
  }
  if (!date.utc_offset) return true;
  if (!civil->Exists()) return false;
  *civil = zone.At(civil->ToMicros() - *date.utc_offset * kMicrosPerSecond);
  return true;
}

std::optional<DateTime> ParsedToDateTime(const ParsedDate& date, const FieldType& type,
                                         Context& context) {
  Civil civil;
  if (!ResolveParsedDate(date, type.scale, context.session().zone, &civil)) {
    return context.HandleTruncation(NonexistentTime(civil));
  }
  return ValidDateTime(civil, type.sql, type.scale, context);
}

ParsedDate ParseDateWithWarnings(StringRef text, Context& context) {
  ParsedDate date = ParseDate(text);
  for (int i = 0; i < date.truncations; ++i) context.Warn(SqlError::Truncated("datetime", text));
  return date;
}

// Parses a TIME, or takes the time of day of a datetime. Reports the result unless it is exact.
ParsedDuration ReadDuration(StringRef text, int fsp, Context& context) {
  ParsedDuration parsed = ParseDuration(text, fsp);
  if (parsed.is_exact) return parsed;
  if (StartsLikeDateTime(text)) {
    const ParsedDate date = ParseDateWithWarnings(ascii::Trim(text), context);
    Civil civil;
    if (date.error == ParsedDate::Error::kNone &&
        ResolveParsedDate(date, kMaxFsp, context.session().zone, &civil) &&
        !CheckCivil(civil, SqlType::kDateTime, context.session())) {
      const Duration time_of_day = DateTime(civil, SqlType::kDateTime, 0).time_of_day();
      return {.value = RoundDuration(time_of_day, fsp), .is_exact = true};
    }
    parsed.value.reset();
  }
  context.HandleTruncation(SqlError::Truncated("time", text));
  return parsed;
}

}  // namespace

std::optional<DateTime> StringToDateTime(StringRef text, const FieldType& type, Context& context) {
  const ParsedDate date = ParseDateWithWarnings(text, context);
  if (date.error == ParsedDate::Error::kNone) return ParsedToDateTime(date, type, context);
  SqlError error = date.error == ParsedDate::Error::kUnknownLength ? IncorrectTime(text)
                                                                   : SqlError::WrongTime(text);
  if (date.error == ParsedDate::Error::kNotANumber) error.code = kErIncorrectDatetimeValue;
  return context.HandleTruncation(std::move(error));
}

std::optional<DateTime> IntToDateOrDateTime(std::int64_t number, Context& context) {
  const ParsedDate date = ParseDate(number);
  if (date.error != ParsedDate::Error::kNone) {
    return context.HandleTruncation(IncorrectTime(std::to_string(number)));
  }
  return ValidDateTime(date.civil, date.has_seconds ? SqlType::kDateTime : SqlType::kDate, 0,
                       context);
}

std::optional<DateTime> IntToDateTime(std::int64_t number, const FieldType& type,
                                      Context& context) {
  const std::optional<DateTime> time = IntToDateOrDateTime(number, context);
  if (!time) return std::nullopt;
  return ValidDateTime(time->civil(), type.sql, number == 0 ? 0 : type.scale, context);
}

std::optional<DateTime> FractionalToDateTime(std::string_view text, const FieldType& type,
                                             Context& context) {
  if (text.starts_with("0.0")) return DateTime(Civil(), type.sql, 0);
  std::string_view rest = text;
  const std::optional<std::int64_t> whole = ascii::ToInt(ascii::ConsumeDigits(&rest));
  ParsedDate date = ParseDate(whole.value_or(-1));
  if (date.error != ParsedDate::Error::kNone ||
      CheckCivil(date.civil, SqlType::kDateTime, context.session())) {
    return context.HandleTruncation(SqlError::WrongTime(text));
  }
  if (!rest.empty() && (date.has_seconds || whole == 0)) date.fraction = rest.substr(1);
  return ParsedToDateTime(date, type, context);
}

std::optional<DateTime> ConvertDateTime(DateTime time, const FieldType& type, Context& context) {
  const Civil civil = time.civil();
  const Session& session = context.session();
  std::optional<SqlError> error;
  if (time.type() != type.sql) error = CheckCivil(civil, type.sql, session);
  if (!error) return RoundDateTime(DateTime(civil, type.sql, time.fsp()), type.scale, context);
  if (error->code != kErTimestampInDstTransition) {
    return context.HandleTruncation(*std::move(error));
  }
  context.Warn(*std::move(error));
  return DateTime(session.zone.At(*session.zone.NearestInstantOf(civil)), type.sql, type.scale);
}

std::optional<DateTime> DurationToDateTime(Duration duration, const FieldType& type,
                                           Context& context) {
  const std::int64_t midnight = CurrentTime(context).ToMicros() / kMicrosPerDay * kMicrosPerDay;
  const Civil civil = Civil::FromMicros(midnight + ToMicroseconds(duration));
  return ConvertDateTime(DateTime(civil, SqlType::kDateTime, kMaxFsp), type, context);
}

std::optional<DateTime> RoundDateTime(DateTime time, int fsp, Context& context) {
  if (time.type() == SqlType::kDate || time.is_zero() || time.fsp() == fsp) return time;
  const Civil civil = time.civil();
  std::optional<Civil> rounded = civil.Rounded(fsp);
  if (!rounded) return context.Fail(IncorrectTime(time.ToString()));
  if (rounded->second != civil.second) {
    const TimeZone& zone = context.session().zone;
    if (const std::optional<std::int64_t> instant = zone.InstantOf(civil)) {
      rounded = zone.At(*instant - civil.microsecond + kMicrosPerSecond);
    }
  }
  return DateTime(*rounded, time.type(), fsp);
}

Civil CurrentTime(const Context& context) {
  return context.session().zone.At(static_cast<std::int64_t>(context.WallMillis() * 1000));
}

std::optional<Duration> StringToDuration(StringRef text, int fsp, Context& context) {
  return ReadDuration(text, fsp, context).value;
}

std::optional<Duration> FractionalToDuration(std::string_view text, int fsp, Context& context) {
  const ParsedDuration parsed = ReadDuration(text, fsp, context);
  return parsed.is_exact ? parsed.value : std::nullopt;
}

std::optional<Duration> IntToDuration(std::int64_t number, Context& context) {
  if (const std::optional<Duration> duration = ParseDuration(number)) return duration;
  if (number >= -kMaxTimeNumber && number <= kMaxTimeNumber) {
    return context.HandleTruncation(SqlError::Truncated("time", std::to_string(std::abs(number))));
  }
  constexpr std::int64_t kMinDateTimeNumber = 1'00'00'00'00'00;
  if (const ParsedDate date = ParseDate(number);
      number >= kMinDateTimeNumber && date.civil.Exists() && date.civil.year <= kMaxYear) {
    return DateTime(date.civil, SqlType::kDateTime, 0).time_of_day();
  }
  return context.HandleTruncation(SqlError::OutOfRange("Duration", std::to_string(number)));
}

Int128 SecondsToMicros(const Decimal& seconds) {
  return Decimal::Multiply(seconds.Truncated(kMaxFsp), Decimal(kMicrosPerSecond)).value.ToInteger();
}

std::nullopt_t RejectDate(DateTime time, Context& context) {
  return context.HandleTruncation(SqlError::WrongTime(time.ToString()));
}

SqlError NonexistentTime(const Civil& civil) { return IncorrectTime(ListFields(civil)); }

}  // namespace rutile::cop
