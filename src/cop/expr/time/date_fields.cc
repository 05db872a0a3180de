// The functions that extract a part of a date or of a TIME.

#include "cop/expr/signatures.h"
#include "cop/expr/time/conversions.h"
#include "cop/types/calendar.h"

namespace rutile::cop {
namespace {

template <int (DateTime::*kField)() const>
std::optional<Int> DateField(const Function& /*call*/, const DateTime& time) {
  return (time.*kField)();
}

template <int Civil::*kField>
std::optional<Int> ClockField(const Function& /*call*/, const Duration& duration) {
  return ClockOf(duration).*kField;
}

std::optional<Int> TimeToSec(const Function& /*call*/, const Duration& duration) {
  return duration / Seconds(1);
}

std::optional<DateTime> DatePart(const Function& call, const DateTime& time) {
  if (time.has_zero_month_or_day()) return RejectDate(time, call.context());
  return DateTime(time.civil(), SqlType::kDate, 0);
}

std::optional<StringRef> MonthName(const Function& call, const DateTime& time) {
  if (time.month() > 12 || time.has_zero_month_or_day()) return RejectDate(time, call.context());
  return NameOfMonth(time.month());
}

std::optional<Int> DayOfWeekField(const Function& call, const DateTime& time) {
  if (time.has_zero_month_or_day()) return RejectDate(time, call.context());
  return WeekdayOf(time.civil()) + 1;
}

std::optional<Int> DayOfYearField(const Function& call, const DateTime& time) {
  if (time.has_zero_month_or_day()) return RejectDate(time, call.context());
  return DayOfYear(time.civil());
}

std::optional<Int> WeekNumber(const Function& call, const DateTime& time, const Int& mode) {
  if (time.has_zero_month_or_day()) return RejectDate(time, call.context());
  return WeekOf(time.civil(), mode).number;
}

template <Int kMode>
std::optional<Int> WeekInFixedMode(const Function& call, const DateTime& time) {
  return WeekNumber(call, time, kMode);
}

}  // namespace

void AddDateFields(Signatures* all) {
  all->Add<Strict<DateField<&DateTime::year>>>(tipb::Year, "year");
  all->Add<Strict<DateField<&DateTime::month>>>(tipb::Month, "month");
  all->Add<Strict<DateField<&DateTime::day>>>(tipb::DayOfMonth, "dayofmonth");
  all->Add<Strict<ClockField<&Civil::hour>>>(tipb::Hour, "hour");
  all->Add<Strict<ClockField<&Civil::minute>>>(tipb::Minute, "minute");
  all->Add<Strict<ClockField<&Civil::second>>>(tipb::Second, "second");
  all->Add<Strict<ClockField<&Civil::microsecond>>>(tipb::MicroSecond, "microsecond");
  all->Add<Strict<TimeToSec>>(tipb::TimeToSec, "time_to_sec");
  all->Add<Strict<DatePart>>(tipb::Date, "date");
  all->Add<Strict<MonthName>>(tipb::MonthName, "monthname");
  all->Add<Strict<DayOfWeekField>>(tipb::DayOfWeek, "dayofweek");
  all->Add<Strict<DayOfYearField>>(tipb::DayOfYear, "dayofyear");
  all->Add<Strict<WeekNumber>>(tipb::WeekWithMode, "week");
  // A request does not carry the session's default_week_format. TiKV assumes 0 too.
  all->Add<Strict<WeekInFixedMode<0>>>(tipb::WeekWithoutMode, "week");
  all->Add<Strict<WeekInFixedMode<3>>>(tipb::WeekOfYear, "weekofyear");
}

}  // namespace rutile::cop
