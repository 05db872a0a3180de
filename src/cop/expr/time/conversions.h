// Conversions to dates and durations, as TiDB does them. They validate the result for the session,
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
std::optional<DateTime> IntToDateTime(std::int64_t number, const FieldType& type, Context& context);
// `text` is a real or a decimal without an exponent.
std::optional<DateTime> FractionalToDateTime(std::string_view text, const FieldType& type,
                                             Context& context);
std::optional<DateTime> ConvertDateTime(DateTime time, const FieldType& type, Context& context);
// The duration counts from the start of the current day.
std::optional<DateTime> DurationToDateTime(Duration duration, const FieldType& type,
                                           Context& context);

// Returns a DATE or a DATETIME, whichever the digits of `number` spell.
std::optional<DateTime> IntToDateOrDateTime(std::int64_t number, Context& context);

// Rounds to `fsp` fractional digits. A carry follows the clock of the session's time zone.
std::optional<DateTime> RoundDateTime(DateTime time, int fsp, Context& context);

// Returns the current time in the session's time zone.
Civil CurrentTime(const Context& context);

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
// Returns the error for fields that are not on the calendar or the clock.
SqlError NonexistentTime(const Civil& civil);

}  // namespace rutile::cop
