#include "cop/types/calendar.h"

#include <array>
#include <chrono>

namespace rutile::cop {
namespace {

constexpr int kDayNumberOfEpoch = 719'528;

int DaysSinceEpoch(const Civil& date) {
  const Civil midnight{.year = date.year, .month = date.month, .day = date.day};
  return static_cast<int>(midnight.ToMicros() / kMicrosPerDay);
}

int DayNumberOfNewYear(int year) { return DayNumberOf({.year = year, .month = 1, .day = 1}); }

// Returns the remainder from 0 to 6, even of a negative number.
int DaysIntoWeek(int days) { return (days % 7 + 7) % 7; }

// Returns the number of the day on which week 1 of `year` starts.
int StartOfFirstWeek(int year, std::int64_t mode) {
  const bool starts_on_monday = (mode & 1) != 0;
  // Week 1 is the first that has either all of its days or most of them in the year.
  const bool needs_all_days = ((mode & 4) != 0) == starts_on_monday;
  const int new_year = DayNumberOfNewYear(year);
  const int days_before = DaysIntoWeek(new_year + (starts_on_monday ? 5 : 6));
  return new_year - days_before + (days_before > (needs_all_days ? 0 : 3) ? 7 : 0);
}

}  // namespace

int DayNumberOf(const Civil& date) {
  // MySQL's numbers leave out the leap day of the year 0.
  const bool is_before_gap = date.year < 0 || (date.year == 0 && date.month <= 2);
  return DaysSinceEpoch(date) + kDayNumberOfEpoch + (is_before_gap ? 1 : 0);
}

Civil DateOfDayNumber(std::int64_t number) {
  if (number <= 365 || number >= 3'652'425) return {};
  return Civil::FromMicros((number - kDayNumberOfEpoch) * kMicrosPerDay);
}

int DayOfYear(const Civil& date) {
  return DaysSinceEpoch(date) - DaysSinceEpoch({.year = date.year, .month = 1, .day = 1}) + 1;
}

int WeekdayOf(const Civil& date) {
  constexpr int kThursday = 4;
  return DaysIntoWeek(DaysSinceEpoch(date) + kThursday);
}

int DaysInMonth(int year, int month) {
  const std::chrono::day last = (std::chrono::year(year) / month / std::chrono::last).day();
  return static_cast<int>(static_cast<unsigned>(last));
}

std::string_view NameOfMonth(int month) {
  static constexpr std::array<std::string_view, 12> kNames = {
      "January", "February", "March",     "April",   "May",      "June",
      "July",    "August",   "September", "October", "November", "December"};
  return month < 1 || month > 12 ? "" : kNames[static_cast<std::size_t>(month - 1)];
}

Week WeekOf(const Civil& date, std::int64_t mode) {
  // In the other modes, the days before week 1 are week 0, and the last week ends with the year.
  const bool spans_years = (mode & 2) != 0;
  const int day = DayNumberOf(date);
  int year = date.year;
  if (day < StartOfFirstWeek(year, mode)) {
    if (!spans_years) return {.year = year, .number = 0};
    --year;
  } else if (spans_years && day >= StartOfFirstWeek(year + 1, mode)) {
    ++year;
  }
  return {.year = year, .number = (day - StartOfFirstWeek(year, mode)) / 7 + 1};
}

}  // namespace rutile::cop
