// Parsers for MySQL's many datetime formats. They only find the fields. Whether those make a valid
// date depends on the session; see expr/time/conversions.h.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "cop/types/date_time.h"

namespace rutile::cop {

struct ParsedDate {
  // TiDB reports each of these with another message.
  enum class Error : std::uint8_t {
    kNone,
    kMalformed,
    kUnknownLength,  // No format without separators has that many digits.
    kNotANumber,     // A field is empty, has other characters or exceeds 64 bits.
  };

  Error error = Error::kNone;
  Civil civil = {};          // Each field fits its bits in a DateTime. It has no microseconds.
  bool has_seconds = false;  // Whether the format goes up to the seconds.
  std::string_view fraction = {};      // The digits of the fractional seconds.
  std::optional<int> utc_offset = {};  // In seconds east of UTC.
  int truncations = 0;                 // The number of places at which input was ignored.
};

// Parses a number such as 20261226, 261226, 20261226053000 or 261226053000.
ParsedDate ParseDate(std::int64_t number);
// Parses fields that are separated by any punctuation, or not at all. They may be followed by
// fractional seconds and a UTC offset.
ParsedDate ParseDate(std::string_view text);

// Returns whether `text` has the form of a date without a time of day.
bool LooksLikeDateOnly(std::string_view text);

// Returns the microseconds of the digits after a decimal point, rounded to `fsp` digits. The result
// may be a whole second.
int FractionToMicros(std::string_view digits, int fsp);

}  // namespace rutile::cop
