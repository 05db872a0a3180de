// Conversions between numbers and their text, as TiKV makes them.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "cop/context.h"
#include "cop/types/decimal.h"

namespace rutile::cop {

// Removes Unicode's white space from both ends.
std::string_view TrimSpace(std::string_view text);

// Formats a real without an exponent, using the fewest significant digits that round-trip.
std::string FormatReal(double real);
std::string FormatReal(float real);

// Parses the longest prefix of `text` that is a number, after white space. It reports a truncation
// if there is none, if more text follows, or if the number is too large.
double ParseReal(std::string_view text, Context& context);

// Like Decimal::Parse(), but ignores surrounding ASCII white space and whatever follows an
// exponent, even an empty one. Returns nullopt if `text` does not start with a number.
std::optional<Decimal::Outcome> ParseDecimal(std::string_view text);

}  // namespace rutile::cop
