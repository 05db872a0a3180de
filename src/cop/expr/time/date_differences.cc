// The functions that count the days, months or other units between two dates, and those on periods
// of the form YYYYMM.
#include <array>
#include <string>
#include <tuple>
#include <utility>

#include "cop/expr/signatures.h"
#include "cop/expr/time/conversions.h"
#include "cop/expr/time/interval.h"
#include "cop/types/calendar.h"

namespace rutile::cop {
namespace {

// Reports the first date that has a zero month or day. Returns whether there is none.
bool CheckBothDates(DateTime a, DateTime b, Context& context) {
  if (!a.has_zero_month_or_day() && !b.has_zero_month_or_day()) return true;
  RejectDate(a.has_zero_month_or_day() ? a : b, context);
  return false;
}

Int DaysBetween(DateTime from, DateTime to) {
  return DayNumberOf(to.civil()) - DayNumberOf(from.civil());
}

Int MicrosBetween(DateTime from, DateTime to) {
  return DaysBetween(from, to) * kMicrosPerDay +
         ToMicroseconds(to.time_of_day() - from.time_of_day());
}

// Counts only complete months.
Int MonthsBetween(DateTime from, DateTime to) {
  const bool is_negative = to < from;
  if (is_negative) std::swap(from, to);
  const bool is_last_incomplete =
      std::tuple(to.day(), to.time_of_day()) < std::tuple(from.day(), from.time_of_day());
  const Int months = (to.year() - from.year()) * Int{12} + to.month() - from.month() -
                     BoolToInt(is_last_incomplete);
  return is_negative ? -months : months;
}

// As in TiKV, a date that is not on the calendar gives NULL without a warning.
std::optional<Int> DateDiff(const Function& /*call*/, const DateTime& to, const DateTime& from) {
  const Civil end{.year = to.year(), .month = to.month(), .day = to.day()};
  const Civil start{.year = from.year(), .month = from.month(), .day = from.day()};
  if (!end.Exists() || !start.Exists()) return std::nullopt;
  return (end.ToMicros() - start.ToMicros()) / kMicrosPerDay;
}

// TIMESTAMPDIFF(unit, from, to), which counts complete units.
class TimestampDiff final : public Function {
 public:
  using Value = Int;
  explicit TimestampDiff(Call call)
      : Function(std::move(call)), unit_(IntervalUnit::Of(*arguments()[0], context())) {}
  static std::optional<EvalType> ArgumentType(std::size_t index, std::size_t count) {
    constexpr std::array kTypes = {EvalType::kString, EvalType::kDateTime, EvalType::kDateTime};
    return count == kTypes.size() ? std::optional(kTypes[index]) : std::nullopt;
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) override {
    const Column& starts = arguments()[1]->Evaluate(batch, rows);
    const Column& ends = arguments()[2]->Evaluate(batch, rows);
    const auto between = unit_.counts_months() ? MonthsBetween : MicrosBetween;
    for (const std::uint32_t row : rows) {
      const DateTime from = starts.values<DateTime>()[row];
      const DateTime to = ends.values<DateTime>()[row];
      if (starts.is_null(row) || ends.is_null(row) || !CheckBothDates(from, to, context())) {
        result.SetNull(row);
      } else {
        result.Set(row, between(from, to) / unit_.length());
      }
    }
  }

  const IntervalUnit unit_;
};

// The arithmetic on periods is unsigned and wraps around, as it does in MySQL.

bool IsPeriod(Int period) { return period > 0 && period % 100 >= 1 && period % 100 <= 12; }

std::uint64_t PeriodToMonths(Int period) {
  return static_cast<std::uint64_t>(WithCentury(period / 100) * 12 + period % 100 - 1);
}

SqlError InvalidPeriod(const std::string& function) {
  return {.code = 1210, .message = "Incorrect arguments to " + function};
}

std::optional<Int> PeriodAdd(const Function& call, const Int& period, const Int& months) {
  if (!IsPeriod(period)) return call.context().Fail(InvalidPeriod("period_add"));
  const std::uint64_t sum = PeriodToMonths(period) + static_cast<std::uint64_t>(months);
  return sum == 0 ? 0 : static_cast<Int>(WithCentury(sum / 12) * 100 + sum % 12 + 1);
}

std::optional<Int> PeriodDiff(const Function& call, const Int& to, const Int& from) {
  if (!IsPeriod(to) || !IsPeriod(from)) return call.context().Fail(InvalidPeriod("period_diff"));
  return static_cast<Int>(PeriodToMonths(to) - PeriodToMonths(from));
}

}  // namespace

void AddDateDifferences(Signatures* all) {
  all->Add<Strict<DateDiff>>(tipb::DateDiff, "datediff");
  all->Add<TimestampDiff>(tipb::TimestampDiff, "timestampdiff");
  all->Add<Strict<PeriodAdd>>(tipb::PeriodAdd, "period_add");
  all->Add<Strict<PeriodDiff>>(tipb::PeriodDiff, "period_diff");
}

}  // namespace rutile::cop
