// Parsers for MySQL's many datetime formats. They only find the fields. Whether those make a valid
// date depends on the session; see expr/time/conversions.h.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "cop/types/date_time.h"

namespace rutile::cop {

struct ParsedDate {
  Civil civil = {};        // Each field fits its bits in a DateTime. It has no microseconds.
  bool has_clock = false;  // Whether the format has a time of day.
  std::string_view fraction = {};      // The digits of the fractional seconds.
  std::optional<int> utc_offset = {};  // In seconds east of UTC.
};

// Parses a number such as 20261226, 261226, 20261226053000 or 261226053000.
std::optional<ParsedDate> ParseDate(std::int64_t number);
// Parses fields that are separated by any punctuation, or not at all. They may be followed by
// fractional seconds and a UTC offset. As in TiKV, nothing else may follow.
std::optional<ParsedDate> ParseDate(std::string_view text);

// Returns the microseconds of the digits after a decimal point, rounded to `fsp` digits. The result
// may be a whole second.
int FractionToMicros(std::string_view digits, int fsp);

}  // namespace rutile::cop
