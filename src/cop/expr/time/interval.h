// The INTERVAL arguments of DATE_ADD() and DATE_SUB(), and the units of TIMESTAMPDIFF().
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "cop/context.h"
#include "cop/expr/expression.h"

namespace rutile::cop {

// A unit of an interval: a simple one such as DAY, or a compound one such as DAY_SECOND.
struct IntervalUnit {
  // The fields that an interval can have. Quarters are counted as months, and weeks as days.
  enum Field : std::uint8_t { kYear, kMonth, kDay, kHour, kMinute, kSecond, kMicrosecond };

  // Returns the unit that the constant string `name` stands for. Otherwise it fails the request,
  // and returns any unit.
  static IntervalUnit Of(const Expression& name, Context& context);

  bool is_compound() const { return first != last; }
  bool counts_months() const { return last <= kMonth; }
  bool has_clock() const { return last >= kHour; }
  // Returns the length of the last field: in months if counts_months(), else in microseconds.
  std::int64_t length() const;

  Field first = kDay;
  Field last = kDay;
  int multiple = 1;  // 3 for QUARTER and 7 for WEEK.
};

// An amount of a unit, with the problems that reading it has found.
struct Interval {
  // Reads an integer, a real, a decimal or a string of `type`. REQUIRES: the row is not NULL.
  static Interval Of(const Column& column, std::size_t row, const FieldType& type,
                     IntervalUnit unit);

  Int128 length = 0;  // In months if the unit counts those, else in microseconds.
  // Set if the argument had to be truncated to a number.
  std::optional<SqlError> truncation = {};
  // Set if the number does not suit the unit. A date is still moved by `length`, but a TIME is not.
  std::optional<SqlError> error = {};
};

}  // namespace rutile::cop
