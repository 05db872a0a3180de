// DATE_ADD() and DATE_SUB(), which are also called ADDDATE() and SUBDATE().
#include <algorithm>
#include <array>
#include <cmath>
#include <string>
#include <utility>

#include "cop/expr/signatures.h"
#include "cop/expr/time/conversions.h"
#include "cop/expr/time/interval.h"
#include "cop/types/calendar.h"

namespace rutile::cop {
namespace {

SqlError FieldOverflow(const std::string& type) {
  return {.code = 1441, .message = "Datetime function: " + type + " field overflow"};
}

// A day that the new month lacks becomes its last day. Both functions return nullopt unless the
// year of the result is from 0 to 9999.
std::optional<Civil> PlusMonths(Civil civil, Int128 months) {
  const Int128 sum = months + Int128{civil.year} * 12 + (civil.month - 1);
  if (sum < 0 || sum / 12 > kMaxYear) return std::nullopt;
  civil.year = static_cast<int>(sum) / 12;
  civil.month = static_cast<int>(sum) % 12 + 1;
  civil.day = std::min(civil.day, DaysInMonth(civil.year, civil.month));
  return civil;
}

std::optional<Civil> PlusMicros(const Civil& civil, Int128 micros) {
  // These are the starts of the years 0 and 10000.
  constexpr std::int64_t kBegin = -719'528 * kMicrosPerDay;
  constexpr std::int64_t kEnd = 2'932'897 * kMicrosPerDay;
  const Int128 sum = micros + civil.ToMicros();
  if (sum < kBegin || sum >= kEnd) return std::nullopt;
  return Civil::FromMicros(static_cast<std::int64_t>(sum));
}

// Returns the longest interval of `unit` that TiKV tries to add to a date, as an Interval's length.
Int128 MaxIntervalForDate(IntervalUnit unit) {
  if (unit.counts_months()) return INT64_MAX;
  if (unit.first == IntervalUnit::kMicrosecond) return INT64_MAX / 1000;
  return 3'650'000 * kMicrosPerDay + kMicrosPerSecond - 1;
}

// Returns the longest interval of `unit` that TiKV adds to a TIME, in microseconds.
Int128 MaxIntervalForTime(IntervalUnit unit) {
  if (unit.counts_months()) return -1;
  // TiKV's limit for MICROSECOND is a thousandth of the range of a TIME.
  if (unit.first == IntervalUnit::kMicrosecond) return ToMilliseconds(kMaxTime);
  return ToMicroseconds(kMaxTime);
}

// Moves a date or a TIME by an interval. The arguments are the start, the amount and the unit.
//
// This class serves all signatures, and looks at the types of its arguments and its result. A start
// that is a number or a string is first read as a date, and the result is then a string.
//
// Not thread-safe, like every expression.
class DateShift : public Function {
 public:
  DateShift(Call call, int sign)
      : Function(std::move(call)),
        sign_(sign),
        unit_(IntervalUnit::Of(*arguments()[2], context())) {
    const Column* amount = arguments()[1]->constant();
    if (amount != nullptr && !amount->is_null(0)) {
      constant_interval_ = Interval::Of(*amount, 0, argument_type(1), unit_);
    }
  }

 private:
  void Compute(const Batch& batch, Rows rows, Column& result) final {
    const Column& amounts = arguments()[1]->Evaluate(batch, rows);
    const Column& starts = arguments()[0]->Evaluate(batch, rows);
    for (const std::uint32_t row : rows) {
      result.SetNull(row);
      if (amounts.is_null(row) || starts.is_null(row)) continue;
      if (constant_interval_) {
        ComputeRow(starts, row, *constant_interval_, result);
      } else {
        ComputeRow(starts, row, Interval::Of(amounts, row, argument_type(1), unit_), result);
      }
    }
  }

  // Leaves the result as it is where it is NULL.
  void ComputeRow(const Column& starts, std::size_t row, const Interval& interval, Column& result) {
    if (type().eval_type == EvalType::kDuration) {
      result.Set(row, Shift(starts.values<Duration>()[row], interval));
      return;
    }
    const std::optional<DateTime> start = ReadStart(starts, row);
    if (!start) return;
    const std::optional<Civil> end = Shift(start->civil(), interval);
    if (!end) return;
    const bool is_date = start->type() == SqlType::kDate && !unit_.has_clock();
    const SqlType sql = is_date ? SqlType::kDate : SqlType::kDateTime;
    if (type().eval_type == EvalType::kDateTime) {
      result.Set(row, DateTime(*end, sql, type().scale));
    } else {
      const DateTime time(*end, sql, end->microsecond == 0 ? 0 : kMaxFsp);
      result.Set(row, context().CopyString(time.ToString()));
    }
  }

  std::optional<DateTime> ReadStart(const Column& starts, std::size_t row) {
    switch (starts.eval_type()) {
      case EvalType::kDateTime: return starts.values<DateTime>()[row];
      case EvalType::kInt: return IntToDateOrDateTime(starts.values<Int>()[row], context());
      case EvalType::kReal: return ReadReal(starts.values<double>()[row]);
      case EvalType::kDecimal: return ReadDecimal(starts.values<Decimal>()[row]);
      case EvalType::kDuration:
        return DurationToDateTime(starts.values<Duration>()[row], date_time_type_, context());
      default: return StringToDateOrDateTime(starts.values<StringRef>()[row], context());
    }
  }

  // Only a number with a time of day keeps its fraction.
  std::optional<DateTime> ReadNumber(Int whole, Int128 micros) {
    const std::optional<DateTime> time = IntToDateOrDateTime(whole, context());
    if (!time || time->type() == SqlType::kDate) return time;
    Civil civil = time->civil();
    civil.microsecond = static_cast<int>(micros);
    return DateTime(civil.Rounded(kMaxFsp).value_or(Civil()), time->type(), kMaxFsp);
  }

  std::optional<DateTime> ReadReal(double real) {
    if (!(std::abs(real) < 0x1p63)) return ReadNumber(INT64_MIN, 0);
    return ReadNumber(static_cast<Int>(real), std::lround((real - std::trunc(real)) * 1e6));
  }

  std::optional<DateTime> ReadDecimal(const Decimal& number) {
    const Int128 whole = number.ToInteger();
    if (whole < INT64_MIN || whole > INT64_MAX) {
      return context().HandleInvalidTime(SqlError::WrongTime(number.ToString()));
    }
    return ReadNumber(static_cast<Int>(whole), SecondsToMicros(number) % kMicrosPerSecond);
  }

  std::optional<Civil> Shift(const Civil& start, const Interval& interval) {
    if (interval.truncation) context().HandleTruncation(*interval.truncation);
    if (interval.error) context().HandleInvalidTime(*interval.error);
    const Int128 length = sign_ * interval.length;
    if (std::max(length, -length) > MaxIntervalForDate(unit_)) {
      return context().HandleInvalidTime(FieldOverflow("datetime"));
    }
    if (!start.Exists()) return context().HandleInvalidTime(SqlError::DataTruncated());
    std::optional<Civil> end =
        unit_.counts_months() ? PlusMonths(start, length) : PlusMicros(start, length);
    if (!end && unit_.counts_months()) {
      return context().HandleInvalidTime(FieldOverflow("datetime"));
    }
    if (!end) return RejectDate(DateTime(start, SqlType::kDateTime, 0), context());
    // As in MySQL, all days of the year 0 become the zero date.
    if (end->year == 0) end->month = end->day = 0;
    return end;
  }

  std::optional<Duration> Shift(Duration start, const Interval& interval) {
    if (interval.truncation) context().HandleTruncation(*interval.truncation);
    if (interval.error) return context().HandleInvalidTime(*interval.error);
    if (std::max(interval.length, -interval.length) > MaxIntervalForTime(unit_)) {
      return context().HandleInvalidTime(FieldOverflow("time"));
    }
    const Int128 nanos = start.count() + sign_ * interval.length * 1000;
    if (std::max(nanos, -nanos) > kMaxTime.count()) {
      return context().HandleInvalidTime(SqlError::OutOfRange("TIME", DurationToString(start, 0)));
    }
    return Duration(static_cast<Int>(nanos));
  }

  const int sign_;
  const IntervalUnit unit_;
  const FieldType date_time_type_ = FieldType::Of(EvalType::kDateTime);
  std::optional<Interval> constant_interval_;  // Set if the amount is a constant other than NULL.
};

// Declares the types of one signature of DateShift.
template <class Start, class Amount, class End, int kSign>
class TypedDateShift final : public DateShift {
 public:
  using Value = End;
  explicit TypedDateShift(Call call) : DateShift(std::move(call), kSign) {}
  static std::optional<EvalType> ArgumentType(std::size_t index, std::size_t count) {
    constexpr std::array kTypes = {EvalTypeOf<Start>(), EvalTypeOf<Amount>(), EvalType::kString};
    return count == kTypes.size() ? std::optional(kTypes[index]) : std::nullopt;
  }
};

// The ids of the signatures whose amount is a string, an integer, a real and a decimal.
using IdsByAmount = std::array<tipb::ScalarFuncSig, 4>;

template <class Start, class End>
void AddDateShifts(Signatures* all, const IdsByAmount& add, const IdsByAmount& sub) {
  const auto add_both = [&]<class Amount>(std::size_t index) {
    all->Add<TypedDateShift<Start, Amount, End, 1>>(add[index], "date_add");
    all->Add<TypedDateShift<Start, Amount, End, -1>>(sub[index], "date_sub");
  };
  add_both.template operator()<StringRef>(0);
  add_both.template operator()<Int>(1);
  add_both.template operator()<double>(2);
  add_both.template operator()<Decimal>(3);
}

}  // namespace

void AddDateArithmetic(Signatures* all) {
  using enum tipb::ScalarFuncSig;
  AddDateShifts<StringRef, StringRef>(
      all, {AddDateStringString, AddDateStringInt, AddDateStringReal, AddDateStringDecimal},
      {SubDateStringString, SubDateStringInt, SubDateStringReal, SubDateStringDecimal});
  AddDateShifts<Int, StringRef>(
      all, {AddDateIntString, AddDateIntInt, AddDateIntReal, AddDateIntDecimal},
      {SubDateIntString, SubDateIntInt, SubDateIntReal, SubDateIntDecimal});
  AddDateShifts<double, StringRef>(
      all, {AddDateRealString, AddDateRealInt, AddDateRealReal, AddDateRealDecimal},
      {SubDateRealString, SubDateRealInt, SubDateRealReal, SubDateRealDecimal});
  AddDateShifts<Decimal, StringRef>(
      all, {AddDateDecimalString, AddDateDecimalInt, AddDateDecimalReal, AddDateDecimalDecimal},
      {SubDateDecimalString, SubDateDecimalInt, SubDateDecimalReal, SubDateDecimalDecimal});
  AddDateShifts<DateTime, DateTime>(
      all, {AddDateDatetimeString, AddDateDatetimeInt, AddDateDatetimeReal, AddDateDatetimeDecimal},
      {SubDateDatetimeString, SubDateDatetimeInt, SubDateDatetimeReal, SubDateDatetimeDecimal});
  AddDateShifts<Duration, Duration>(
      all, {AddDateDurationString, AddDateDurationInt, AddDateDurationReal, AddDateDurationDecimal},
      {SubDateDurationString, SubDateDurationInt, SubDateDurationReal, SubDateDurationDecimal});
  AddDateShifts<Duration, DateTime>(all,
                                    {AddDateDurationStringDatetime, AddDateDurationIntDatetime,
                                     AddDateDurationRealDatetime, AddDateDurationDecimalDatetime},
                                    {SubDateDurationStringDatetime, SubDateDurationIntDatetime,
                                     SubDateDurationRealDatetime, SubDateDurationDecimalDatetime});
}

}  // namespace rutile::cop
