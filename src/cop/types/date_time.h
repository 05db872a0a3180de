#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>

#include "base/time.h"
#include "cop/types/decimal.h"
#include "cop/types/field_type.h"

namespace rutile::cop {

// What a calendar and a clock show. MySQL lets month and day be zero.
struct Civil {
  int year = 0;
  int month = 0;
  int day = 0;
  int hour = 0;
  int minute = 0;
  int second = 0;
  int microsecond = 0;

  // All fields are in range, and the month has such a day.
  bool IsValid() const;
  // Requires a month and a day.
  Civil Plus(std::int64_t seconds) const;
  // With so many digits of the second. Nothing where that leads to a day that there is not.
  std::optional<Civil> Rounded(int digits) const;
};

// A DATE, DATETIME or TIMESTAMP in the zone of the session, in the eight bytes that chunks have.
class DateTime {
 public:
  DateTime() = default;
  // Each field must fit its bits, as valid ones do. A DATE loses the time of day.
  DateTime(const Civil& civil, SqlType type, int digits);
  // From and to the number that rows and keys have.
  static DateTime Unpack(std::uint64_t packed, SqlType type, int digits);
  std::uint64_t Pack() const;

  std::uint64_t bits() const { return bits_; }
  bool is_zero() const { return moment() == 0; }
  Civil civil() const;
  SqlType type() const;
  int digits() const;  // Of the fraction of a second.

  std::string ToString() const;
  Decimal ToNumber() const;  // As 20261226053000.5

  friend std::strong_ordering operator<=>(DateTime a, DateTime b) {
    return a.moment() <=> b.moment();
  }
  friend bool operator==(DateTime a, DateTime b) { return a.moment() == b.moment(); }

 private:
  std::uint64_t moment() const { return bits_ >> 4; }

  std::uint64_t bits_ = 0;
};

// Halves go up, as TiDB has it: also those of a negative one.
Duration RoundDuration(Duration duration, int digits);
// Of a TIME: as "-838:59:59.5", and as -8385959.5.
std::string DurationToString(Duration duration, int digits);
Decimal DurationToNumber(Duration duration, int digits);

}  // namespace rutile::cop
