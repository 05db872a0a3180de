#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "cop/types/date_time.h"
#include "cop/types/time_zone.h"

namespace rutile::cop {

// MySQL's many ways to write a moment. The result is valid, though month and day may be zero.
// Nothing: it is none.

// 20261226, 261226, 20261226053000 or 261226053000.
std::optional<Civil> ParseCivil(std::int64_t number);
// Likewise, with a fraction of which so many digits are kept.
std::optional<Civil> ParseCivil(const Decimal& number, int digits);

struct ParsedCivil {
  Civil civil = {};
  bool has_rest = false;  // Something behind it was passed over.
};
// Fields with any punctuation between them, or none; then perhaps a fraction, and an offset from
// which it is moved to `zone`.
std::optional<ParsedCivil> ParseCivil(std::string_view text, int digits, const TimeZone& zone);

}  // namespace rutile::cop
