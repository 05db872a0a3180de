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
  return DateTime({.year = static_cast<int>(std::clamp<Int>(number, 0, kMaxYear))},
                  number == 0 ? SqlType::kDate : SqlType::kDateTime, 0);
}

std::optional<DateTime> CastRealAsTime(const Function& call, const double& real) {
  const std::string text = FormatReal(real);
  // As in TiDB, a negative zero is not the zero date.
  if (text == "0") return DateTime();
  return FractionalToDateTime(text, call.type(), call.context());
}

std::optional<DateTime> CastDecimalAsTime(const Function& call, const Decimal& number) {
  return FractionalToDateTime(number.ToString(), call.type(), call.context());
}

std::optional<DateTime> CastStringAsTime(const Function& call, const StringRef& text) {
  Context& context = call.context();
  const std::optional<DateTime> time = StringToDateTime(text, call.type(), context);
  if (time && time->is_zero() && context.session().forbids_zero_date()) {
    return RejectDate(*time, context);
  }
  return time;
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
  return FractionalToDuration(number.ToString(), call.type().scale, call.context());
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

std::optional<Int> CastTimeAsInt(const Function& call, const DateTime& time) {
  const std::optional<DateTime> rounded = RoundDateTime(time, 0, call.context());
  if (!rounded) return std::nullopt;
  return static_cast<Int>(rounded->ToNumber().ToInteger());
}

std::optional<Int> CastDurationAsInt(const Function& call, const Duration& duration) {
  if (call.type().sql != SqlType::kYear) {
    return static_cast<Int>(DurationToNumber(RoundDuration(duration, 0), 0).ToInteger());
  }
  const std::optional<DateTime> time =
      DurationToDateTime(duration, FieldType::Of(EvalType::kDateTime), call.context());
  return time ? std::optional<Int>(time->year()) : std::nullopt;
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
