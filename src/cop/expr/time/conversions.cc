#include "cop/expr/time/conversions.h"

#include <string>
#include <utility>

#include "cop/expr/cast/number_text.h"
#include "cop/types/ascii.h"
#include "cop/types/calendar.h"
#include "cop/types/date_parser.h"
#include "cop/types/duration_parser.h"

namespace rutile::cop {
namespace {

bool IsValidAs(SqlType type, const Civil& at, const Session& session) {
  if (at.year < 0 || at.year > kMaxYear) return false;
  if (DateTime(at, SqlType::kDateTime, 0).is_zero()) return !session.forbids_zero_date();
  if (type != SqlType::kTimestamp) {
    if (at.has_zero_month_or_day()) return !session.forbids_zero_in_date();
    return session.allows_invalid_dates() || at.Exists();
  }
  const std::optional<std::int64_t> instant = session.zone.InstantOf(at);
  return instant && *instant >= 0 && *instant / kMicrosPerSecond <= INT32_MAX;
}

// Applies the fraction and the UTC offset of `date`. Returns nullopt unless the result is valid.
std::optional<DateTime> ResolveDate(const std::optional<ParsedDate>& date, SqlType type, int fsp,
                                    const Session& session) {
  if (!date) return std::nullopt;
  std::optional<Civil> civil = date->civil;
  civil->microsecond = FractionToMicros(date->fraction, fsp);
  civil = civil->Rounded(fsp);
  if (!civil || !IsValidAs(type, *civil, session)) return std::nullopt;
  const DateTime written(*civil, type, fsp);
  if (!date->utc_offset) return written;
  if (!civil->Exists()) return std::nullopt;
  // As in TiKV, a DATE has lost its time of day before the offset applies.
  const Civil local =
      session.zone.At(written.civil().ToMicros() - *date->utc_offset * kMicrosPerSecond);
  if (!IsValidAs(type, local, session)) return std::nullopt;
  return DateTime(local, type, fsp);
}

// Like ResolveDate(), but reports an invalid `input`.
template <class Input>
std::optional<DateTime> ResolveOrReport(const std::optional<ParsedDate>& date, Input input,
                                        SqlType type, int fsp, Context& context) {
  const std::optional<DateTime> time = ResolveDate(date, type, fsp, context.session());
  if (time) return time;
  if constexpr (std::is_integral_v<Input>) {
    return context.HandleInvalidTime(SqlError::WrongTime(std::to_string(input)));
  } else {
    return context.HandleInvalidTime(SqlError::WrongTime(input));
  }
}

SqlType SpelledType(const std::optional<ParsedDate>& date) {
  return date && date->has_clock ? SqlType::kDateTime : SqlType::kDate;
}

// Parses a TIME, or takes the time of day of a datetime.
ParsedDuration ReadDuration(StringRef text, int fsp, const Session& session) {
  text = TrimSpace(text);
  const ParsedDuration parsed = ParseDuration(text, fsp);
  if (parsed.value && !parsed.has_trailing_input) return parsed;
  if (text.starts_with('-')) text = ascii::Trim(text.substr(1));
  if (!StartsLikeDateTime(text)) return parsed;
  const std::optional<DateTime> time =
      ResolveDate(ParseDate(text), SqlType::kDateTime, fsp, session);
  if (!time) return {};
  return {.value = time->time_of_day()};
}

}  // namespace

std::optional<DateTime> StringToDateTime(StringRef text, const FieldType& type, Context& context) {
  return ResolveOrReport(ParseDate(TrimSpace(text)), text, type.sql, type.scale, context);
}

std::optional<DateTime> JsonStringToDateTime(StringRef text, const FieldType& type,
                                             Context& context) {
  const std::optional<DateTime> time =
      ResolveDate(ParseDate(TrimSpace(text)), type.sql, type.scale, context.session());
  return time ? time : context.HandleTruncation(SqlError::WrongTime(text));
}

std::optional<DateTime> StringToDateOrDateTime(StringRef text, Context& context) {
  const std::optional<ParsedDate> date = ParseDate(TrimSpace(text));
  return ResolveOrReport(date, text, SpelledType(date), kMaxFsp, context);
}

std::optional<DateTime> IntToDateOrDateTime(std::int64_t number, Context& context) {
  const std::optional<ParsedDate> date = ParseDate(number);
  return ResolveOrReport(date, number, SpelledType(date), 0, context);
}

std::optional<DateTime> IntToDateTime(std::int64_t number, const FieldType& type,
                                      Context& context) {
  return ResolveOrReport(ParseDate(number), number, type.sql, type.scale, context);
}

std::optional<DateTime> FractionalToDateTime(std::string_view text, const FieldType& type,
                                             Context& context) {
  std::string_view rest = text;
  std::optional<ParsedDate> date =
      ParseDate(ascii::ToInt(ascii::ConsumeDigits(&rest)).value_or(-1));
  if (date && !IsValidAs(type.sql, date->civil, context.session())) date.reset();
  if (date && date->has_clock && !rest.empty() && type.sql != SqlType::kDate) {
    date->fraction = rest.substr(1);
  }
  return ResolveOrReport(date, text, type.sql, type.scale, context);
}

std::optional<DateTime> ConvertDateTime(DateTime time, const FieldType& type, Context& context) {
  const Civil civil = time.civil();
  if (type.sql == SqlType::kDate || time.is_zero()) return DateTime(civil, type.sql, time.fsp());
  if (type.scale > time.fsp() && type.sql == SqlType::kDateTime) {
    return DateTime(civil, type.sql, type.scale);
  }
  const Civil rounded = civil.Rounded(type.scale).value_or(Civil());
  if (!IsValidAs(type.sql, rounded, context.session())) return RejectDate(time, context);
  return DateTime(rounded, type.sql, type.scale);
}

std::optional<DateTime> DurationToDateTime(Duration duration, const FieldType& type,
                                           Context& context) {
  const auto now = static_cast<std::int64_t>(context.WallMillis() * 1000);
  const Civil civil = Civil::FromMicros(now - now % kMicrosPerDay + ToMicroseconds(duration));
  return ConvertDateTime(DateTime(civil, SqlType::kDateTime, kMaxFsp), type, context);
}

std::optional<Duration> StringToDuration(StringRef text, int fsp, Context& context) {
  const ParsedDuration parsed = ReadDuration(text, fsp, context.session());
  if (!parsed.value) return context.HandleTruncation(SqlError::Truncated("time", text));
  if (parsed.is_clamped) {
    context.HandleOverflow(SqlError::Truncated("time", text), SqlError::OutOfRange("TIME", text));
  } else if (parsed.has_trailing_input && !context.session().fails_on_truncation()) {
    // As in TiKV, trailing input never fails a statement.
    context.HandleTruncation(SqlError::DataTruncated());
  }
  return parsed.value;
}

std::optional<Duration> FractionalToDuration(std::string_view text, int fsp, Context& context) {
  const ParsedDuration parsed = ReadDuration(text, fsp, context.session());
  if (parsed.value && !parsed.is_clamped) return parsed.value;
  return context.HandleTruncation(SqlError::Truncated("time", text));
}

std::optional<Duration> IntToDuration(std::int64_t number, Context& context) {
  if (const std::optional<Duration> duration = ParseDuration(number)) return duration;
  if (number >= -kMaxTimeNumber && number <= kMaxTimeNumber) {
    return context.HandleTruncation(SqlError::Truncated("time", std::to_string(std::abs(number))));
  }
  constexpr std::int64_t kMinDateTimeNumber = 1'00'00'00'00'00;
  const std::optional<DateTime> time =
      ResolveDate(ParseDate(number), SqlType::kDateTime, 0, context.session());
  if (time && number >= kMinDateTimeNumber) return time->time_of_day();
  return context.HandleTruncation(SqlError::OutOfRange("Duration", std::to_string(number)));
}

Int128 SecondsToMicros(const Decimal& seconds) {
  return Decimal::Multiply(seconds.Truncated(kMaxFsp), Decimal(kMicrosPerSecond)).value.ToInteger();
}

std::nullopt_t RejectDate(DateTime time, Context& context) {
  return context.HandleInvalidTime(SqlError::WrongTime(time.ToString()));
}

}  // namespace rutile::cop
