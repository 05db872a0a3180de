#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "cop/types/decimal.h"

namespace rutile::cop {

// As rows and keys have it: a byte each for the digits in all and behind the point, then the
// digits, nine in four bytes, so that numbers with the same two bytes sort as their bytes do.
//
// Takes one from the front of `input`; nothing when there is none.
std::optional<Decimal> TakeDecimal(std::string_view* input);
// With at least `whole_digits` before the point.
void PutDecimal(const Decimal& number, int whole_digits, std::string* out);

// As TiDB keeps it in memory, and chunks have it.
inline constexpr std::size_t kChunkDecimalBytes = 40;
void PutChunkDecimal(const Decimal& number, std::string* out);

}  // namespace rutile::cop
