// Conversions to dates and durations, as TiKV does them. They validate the result for the session,
// and report invalid input as a warning or an error, depending on the statement's flags. A result
// of nullopt is then SQL's NULL.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "cop/context.h"

namespace rutile::cop {

// These functions return a DATE, a DATETIME or a TIMESTAMP, with the precision of `type`.
std::optional<DateTime> StringToDateTime(StringRef text, const FieldType& type, Context& context);
// As in TiKV, an invalid JSON string counts as truncated, which fails a strict write.
std::optional<DateTime> JsonStringToDateTime(StringRef text, const FieldType& type,
                                             Context& context);
std::optional<DateTime> IntToDateTime(std::int64_t number, const FieldType& type, Context& context);
// `text` is a real or a decimal without an exponent.
std::optional<DateTime> FractionalToDateTime(std::string_view text, const FieldType& type,
                                             Context& context);
// A carry from rounding ignores daylight saving time.
std::optional<DateTime> ConvertDateTime(DateTime time, const FieldType& type, Context& context);
// The duration counts from the start of the current day in UTC.
std::optional<DateTime> DurationToDateTime(Duration duration, const FieldType& type,
                                           Context& context);

// These two functions return a DATE or a DATETIME, whichever their input spells.
std::optional<DateTime> StringToDateOrDateTime(StringRef text, Context& context);
std::optional<DateTime> IntToDateOrDateTime(std::int64_t number, Context& context);

// A string that is out of range or has trailing input is reported, but still has a value.
std::optional<Duration> StringToDuration(StringRef text, int fsp, Context& context);
// Like StringToDuration() for a real or a decimal without an exponent. Whatever is reported is
// NULL.
std::optional<Duration> FractionalToDuration(std::string_view text, int fsp, Context& context);
std::optional<Duration> IntToDuration(std::int64_t number, Context& context);

// Returns the microseconds in a number of seconds, without further digits.
Int128 SecondsToMicros(const Decimal& seconds);

// Reports a date that a function cannot take, such as the zero date.
std::nullopt_t RejectDate(DateTime time, Context& context);

}  // namespace rutile::cop
