// MySQL's numbering of days and weeks.
#pragma once

#include <cstdint>
#include <string_view>

#include "cop/types/date_time.h"

namespace rutile::cop {

// Returns the year that a one- or two-digit year stands for, from 1970 to 2069. Other years are
// returned unchanged.
template <class Year>
constexpr Year WithCentury(Year year) {
  return year < 70 ? year + 2000 : year < 100 ? year + 1900 : year;
}

// Returns the number of a day as TO_DAYS() does: 0000-01-01 is day 1.
int DayNumberOf(const Civil& date);
// The inverse of DayNumberOf(). Returns the zero date for a number outside MySQL's range.
Civil DateOfDayNumber(std::int64_t number);

// Returns 1 for the first of January.
int DayOfYear(const Civil& date);
// Returns 0 for Sunday and 6 for Saturday.
int WeekdayOf(const Civil& date);
// REQUIRES: `month` is from 1 to 12.
int DaysInMonth(int year, int month);
// Returns the English name, or an empty string unless `month` is from 1 to 12.
std::string_view NameOfMonth(int month);

// A week and the year that it counts toward.
struct Week {
  int year = 0;
  int number = 0;
};
// Returns the week of a date. The lowest three bits of `mode` are the mode of WEEK().
Week WeekOf(const Civil& date, std::int64_t mode);

}  // namespace rutile::cop
