// Parsers for MySQL's formats of a TIME.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "base/time.h"

namespace rutile::cop {

// The largest TIME as a number.
inline constexpr std::int64_t kMaxTimeNumber = 838'59'59;

struct ParsedDuration {
  std::optional<Duration> value = {};  // Unset if the input is not a TIME.
  bool is_clamped = false;             // Whether the input has more than 838 hours.
  bool has_trailing_input = false;
};

// Parses "[-][D ]H[:M[:S]][.F]" or "[-]HHMMSS[.F]", and rounds it to `fsp` fractional digits.
ParsedDuration ParseDuration(std::string_view text, int fsp);
// Parses a number such as -8385959. Returns nullopt if one of its fields is out of range.
std::optional<Duration> ParseDuration(std::int64_t number);

// Returns whether `text` starts like a date with a time of day. MySQL accepts that as a TIME too.
bool StartsLikeDateTime(std::string_view text);

}  // namespace rutile::cop
