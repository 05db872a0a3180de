// The CAST functions whose result is a DATE, a DATETIME, a TIMESTAMP or a TIME.
#include <fmt/core.h>

#include <algorithm>

#include "cop/expr/signatures.h"
#include "cop/types/date_parser.h"

namespace rutile::cop {
namespace {

bool FitsType(const Function& call, const Civil& civil) {
  const Session& session = call.context().session();
  if (civil.year == 0 && civil.month == 0 && civil.day == 0) return true;
  const bool has_zero = civil.month == 0 || civil.day == 0;
  if (call.type().sql != SqlType::kTimestamp) return !has_zero || session.allows_zero_in_date();
  const auto at = [](const Civil& utc) { return DateTime(utc, SqlType::kDateTime, 0); };
  const DateTime utc_time = at(session.zone.ToUtc(civil));
  return !has_zero && civil.year > 0 && utc_time >= at({1970, 1, 1, 0, 0, 1, 0}) &&
         utc_time < at({2038, 1, 19, 3, 14, 8, 0});
}

// Returns `civil` as the call's result type, or reports it as invalid. `format_argument` returns
// the argument as a string, for the message.
template <class FormatArgument>
std::optional<DateTime> ProduceDateTime(const Function& call, const std::optional<Civil>& civil,
                                        const FormatArgument& format_argument) {
  if (!civil || !FitsType(call, *civil)) {
    return call.context().HandleTruncation(SqlError::WrongTime(format_argument()));
  }
  return DateTime(*civil, call.type().sql, call.type().scale);
}

std::optional<DateTime> CastIntAsTime(const Function& call, const Int& number) {
  if (call.argument_type(0).sql == SqlType::kYear) {
    return DateTime({.year = static_cast<int>(std::clamp<Int>(number, 0, 9999))},
                    number == 0 ? SqlType::kDate : SqlType::kDateTime, 0);
  }
  if (number == 0) return DateTime(Civil(), call.type().sql, 0);
  return ProduceDateTime(call, ParseCivil(number), [&] { return std::to_string(number); });
}

std::optional<DateTime> CastDecimalAsTime(const Function& call, const Decimal& number) {
  // As in TiDB, a value close to zero becomes the zero datetime without fractional seconds.
  if (!number.is_negative() && number.scale() > 0 && number.Truncated(1).is_zero()) {
    return DateTime(Civil(), call.type().sql, 0);
  }
  return ProduceDateTime(call, ParseCivil(number, call.type().scale),
                         [&] { return number.ToString(); });
}

std::optional<DateTime> CastRealAsTime(const Function& call, const double& real) {
  if (real == 0) return DateTime();
  return CastDecimalAsTime(call, Decimal::Parse(fmt::format("{}", real)).value);
}

std::optional<DateTime> CastStringAsTime(const Function& call, const StringRef& text) {
  const Session& session = call.context().session();
  const std::optional<ParsedCivil> parsed = ParseCivil(text, call.type().scale, session.zone);
  if (parsed && parsed->has_trailing_input)
    call.context().Warn(SqlError::Truncated("datetime", text));
  const std::optional<DateTime> time = ProduceDateTime(
      call, parsed ? std::optional(parsed->civil) : std::nullopt, [&] { return text; });
  if (!time || !time->is_zero() || !session.forbids_zero_date()) return time;
  return call.context().HandleTruncation(SqlError::WrongTime(text));
}

std::optional<DateTime> CastTimeAsTime(const Function& call, const DateTime& time) {
  const FieldType& type = call.type();
  if (time.is_zero()) return DateTime(Civil(), type.sql, time.fsp());
  const std::optional<Civil> civil =
      type.sql == SqlType::kDate ? time.civil() : time.civil().Rounded(type.scale);
  if (!civil) return call.context().Fail(SqlError::WrongTime(time.ToString()));
  if (time.type() == type.sql) return DateTime(*civil, type.sql, type.scale);
  return ProduceDateTime(call, civil, [&] { return time.ToString(); });
}

std::optional<Duration> CastDurationAsDuration(const Function& call, const Duration& duration) {
  return RoundDuration(duration, call.type().scale);
}

}  // namespace

void AddTimeCasts(Signatures* all) {
  all->Add<Strict<CastIntAsTime>>(tipb::CastIntAsTime, "cast");
  all->Add<Strict<CastRealAsTime>>(tipb::CastRealAsTime, "cast");
  all->Add<Strict<CastDecimalAsTime>>(tipb::CastDecimalAsTime, "cast");
  all->Add<Strict<CastStringAsTime>>(tipb::CastStringAsTime, "cast");
  all->Add<Strict<CastTimeAsTime>>(tipb::CastTimeAsTime, "cast");
  all->Add<Strict<CastDurationAsDuration>>(tipb::CastDurationAsDuration, "cast");
}

}  // namespace rutile::cop
