#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>

#include "base/time.h"
#include "cop/types/decimal.h"
#include "cop/types/field_type.h"

namespace rutile::cop {

// The largest fractional seconds precision (fsp).
inline constexpr int kMaxFsp = 6;
inline constexpr int kMaxYear = 9999;
inline constexpr std::int64_t kMicrosPerSecond = 1'000'000;
inline constexpr std::int64_t kMicrosPerDay = 86'400 * kMicrosPerSecond;
// The largest value of a TIME column, 838:59:59. The smallest is its negative.
inline constexpr Duration kMaxTime = Seconds(839 * std::int64_t{3600} - 1);

// A civil time: the calendar and clock fields, without a time zone. MySQL allows a zero month and
// day.
struct Civil {
  int year = 0;
  int month = 0;
  int day = 0;
  int hour = 0;
  int minute = 0;
  int second = 0;
  int microsecond = 0;

  // These two functions convert from and to microseconds since 1970-01-01 00:00:00, in the
  // proleptic Gregorian calendar. ToMicros() carries a day or a clock field that is out of range.
  static Civil FromMicros(std::int64_t micros);
  std::int64_t ToMicros() const;

  bool has_zero_month_or_day() const { return month == 0 || day == 0; }
  // Returns whether the calendar has this day and the clock has this time.
  bool Exists() const;
  // Rounds to `fsp` fractional digits. Returns nullopt if that would carry into the next day or
  // month where that field is zero.
  std::optional<Civil> Rounded(int fsp) const;
};

// A DATE, DATETIME or TIMESTAMP value in the session's time zone. It has the eight-byte layout that
// TiDB uses in chunks, which includes the type and the fractional seconds precision (fsp).
class DateTime {
 public:
  DateTime() = default;
  // REQUIRES: each field fits its bits, as in any valid time. A DATE drops the time of day.
  DateTime(const Civil& civil, SqlType type, int fsp);
  // These two functions convert from and to the packed integer that rows and keys store.
  static DateTime Unpack(std::uint64_t packed, SqlType type, int fsp);
  std::uint64_t Pack() const;

  std::uint64_t bits() const { return bits_; }
  bool is_zero() const { return time_bits() == 0; }
  int year() const { return static_cast<int>(bits_ >> 50); }
  int month() const { return static_cast<int>(bits_ >> 46 & 15); }
  int day() const { return static_cast<int>(bits_ >> 41 & 31); }
  bool has_zero_month_or_day() const { return month() == 0 || day() == 0; }
  Duration time_of_day() const;
  Civil civil() const;
  SqlType type() const;
  int fsp() const;  // The number of fractional digits of a second.

  std::string ToString() const;
  Decimal ToNumber() const;  // Returns a number such as 20261226053000.5.

  friend std::strong_ordering operator<=>(DateTime a, DateTime b) {
    return a.time_bits() <=> b.time_bits();
  }
  friend bool operator==(DateTime a, DateTime b) { return a.time_bits() == b.time_bits(); }

 private:
  // Returns the bits without the type and the fsp.
  std::uint64_t time_bits() const { return bits_ >> 4; }

  std::uint64_t bits_ = 0;
};

// Returns the hours, minutes, seconds and microseconds of a TIME, without its sign.
Civil ClockOf(Duration duration);
// Rounds a TIME to `fsp` fractional digits. Ties round away from zero.
Duration RoundDuration(Duration duration, int fsp);
// These two functions convert a TIME to the forms "-838:59:59.5" and -8385959.5.
std::string DurationToString(Duration duration, int fsp);
Decimal DurationToNumber(Duration duration, int fsp);

}  // namespace rutile::cop
