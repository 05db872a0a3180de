// The CAST functions whose result is a DATE, a DATETIME, a TIMESTAMP or a TIME, and those that
// round one to an integer.
#include <algorithm>

#include "cop/expr/cast/number_text.h"
#include "cop/expr/signatures.h"
#include "cop/expr/time/conversions.h"

namespace rutile::cop {
namespace {

std::optional<DateTime> CastIntAsTime(const Function& call, const Int& number) {
  if (call.argument_type(0).sql != SqlType::kYear) {
    return IntToDateTime(number, call.type(), call.context());
  }
  return DateTime({.year = static_cast<int>(std::clamp<Int>(number, 0, kMaxYear))}, call.type().sql,
                  call.type().scale);
}

std::optional<DateTime> CastRealAsTime(const Function& call, const double& real) {
  // A negative zero is the zero date too.
  return FractionalToDateTime(real == 0 ? "0" : FormatReal(real), call.type(), call.context());
}

std::optional<DateTime> CastDecimalAsTime(const Function& call, const Decimal& number) {
  return FractionalToDateTime(number.ToDisplayString(), call.type(), call.context());
}

std::optional<DateTime> CastStringAsTime(const Function& call, const StringRef& text) {
  return StringToDateTime(text, call.type(), call.context());
}

std::optional<DateTime> CastTimeAsTime(const Function& call, const DateTime& time) {
  return ConvertDateTime(time, call.type(), call.context());
}

std::optional<DateTime> CastDurationAsTime(const Function& call, const Duration& duration) {
  return DurationToDateTime(duration, call.type(), call.context());
}

std::optional<Duration> CastIntAsDuration(const Function& call, const Int& number) {
  return IntToDuration(number, call.context());
}

std::optional<Duration> CastRealAsDuration(const Function& call, const double& real) {
  return FractionalToDuration(FormatReal(real), call.type().scale, call.context());
}

std::optional<Duration> CastDecimalAsDuration(const Function& call, const Decimal& number) {
  return FractionalToDuration(number.ToDisplayString(), call.type().scale, call.context());
}

std::optional<Duration> CastStringAsDuration(const Function& call, const StringRef& text) {
  return StringToDuration(text, call.type().scale, call.context());
}

std::optional<Duration> CastTimeAsDuration(const Function& call, const DateTime& time) {
  return RoundDuration(time.time_of_day(), call.type().scale);
}

std::optional<Duration> CastDurationAsDuration(const Function& call, const Duration& duration) {
  return RoundDuration(duration, call.type().scale);
}

std::optional<Int> CastTimeAsInt(const Function& /*call*/, const DateTime& time) {
  const DateTime rounded(time.civil().Rounded(0).value_or(Civil()), time.type(), 0);
  return static_cast<Int>(rounded.ToNumber().ToInteger());
}

std::optional<Int> CastDurationAsInt(const Function& /*call*/, const Duration& duration) {
  return static_cast<Int>(DurationToNumber(RoundDuration(duration, 0), 0).ToInteger());
}

}  // namespace

void AddTimeCasts(Signatures* all) {
  AddEachCast<CastIntAsTime, CastRealAsTime, CastDecimalAsTime, CastStringAsTime, CastTimeAsTime,
              CastDurationAsTime>(all);
  AddEachCast<CastIntAsDuration, CastRealAsDuration, CastDecimalAsDuration, CastStringAsDuration,
              CastTimeAsDuration, CastDurationAsDuration>(all);
  AddEachCast<CastTimeAsInt, CastDurationAsInt>(all);
}

}  // namespace rutile::cop
