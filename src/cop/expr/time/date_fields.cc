// The functions that extract a part of a date or of a TIME.
#include <array>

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
  const Session& session = call.context().session();
  if (time.is_zero() ? session.forbids_zero_date()
                     : time.has_zero_month_or_day() && session.forbids_zero_in_date()) {
    return RejectDate(time, call.context());
  }
  return DateTime(time.civil(), SqlType::kDate, 0);
}

std::optional<StringRef> MonthName(const Function& call, const DateTime& time) {
  if (time.month() > 12 || (time.is_zero() && call.context().session().forbids_zero_date())) {
    return RejectDate(time, call.context());
  }
  return time.month() == 0 ? std::nullopt : std::optional(NameOfMonth(time.month()));
}

std::optional<Int> DayOfWeekField(const Function& call, const DateTime& time) {
  if (time.has_zero_month_or_day()) return RejectDate(time, call.context());
  return WeekdayOf(time.civil()) + 1;
}

std::optional<Int> DayOfYearField(const Function& call, const DateTime& time) {
  if (time.has_zero_month_or_day()) return RejectDate(time, call.context());
  return DayOfYear(time.civil());
}

std::optional<Int> WeekNumber(DateTime time, Int mode, Context& context) {
  if (time.is_zero()) return RejectDate(time, context);
  return time.has_zero_month_or_day() ? 0 : WeekOf(time.civil(), mode).number;
}

template <Int kMode>
std::optional<Int> WeekInFixedMode(const Function& call, const DateTime& time) {
  return WeekNumber(time, kMode, call.context());
}

// WEEK(date, mode). It is not strict: a NULL mode counts as 0.
class WeekWithMode final : public Function {
 public:
  using Value = Int;
  using Function::Function;
  static std::optional<EvalType> ArgumentType(std::size_t index, std::size_t count) {
    constexpr std::array kTypes = {EvalType::kDateTime, EvalType::kInt};
    return count == kTypes.size() ? std::optional(kTypes[index]) : std::nullopt;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    const Column& times = arguments()[0]->Evaluate(batch, rows);
    const Column& modes = arguments()[1]->Evaluate(batch, rows);
    for (const std::uint32_t row : rows) {
      const Int mode = modes.is_null(row) ? 0 : modes.values<Int>()[row];
      result.Set(row, times.is_null(row)
                          ? std::nullopt
                          : WeekNumber(times.values<DateTime>()[row], mode, context()));
    }
  }
};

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
  all->Add<WeekWithMode>(tipb::WeekWithMode, "week");
  // A request does not carry the session's default_week_format. TiKV assumes 0 too.
  all->Add<Strict<WeekInFixedMode<0>>>(tipb::WeekWithoutMode, "week");
  all->Add<Strict<WeekInFixedMode<3>>>(tipb::WeekOfYear, "weekofyear");
}

}  // namespace rutile::cop
