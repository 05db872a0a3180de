#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "cop/types/date_time.h"
#include "cop/types/time_zone.h"

namespace rutile::cop {

// Parsers for MySQL's many datetime formats. A result is valid, although its month and day may be
// zero. Invalid input gives nullopt.

// Parses a number such as 20261226, 261226, 20261226053000 or 261226053000.
std::optional<Civil> ParseCivil(std::int64_t number);
// Parses such a number with fractional seconds, which are rounded to `fsp` digits.
std::optional<Civil> ParseCivil(const Decimal& number, int fsp);

struct ParsedCivil {
  Civil civil = {};
  bool has_trailing_input = false;  // True if input after the datetime was ignored.
};
// Parses fields that are separated by any punctuation, or not at all. They may be followed by
// fractional seconds, and by a UTC offset from which the result is converted to `zone`.
std::optional<ParsedCivil> ParseCivil(std::string_view text, int fsp, const TimeZone& zone);

}  // namespace rutile::cop
