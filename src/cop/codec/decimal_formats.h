#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "cop/types/decimal.h"

namespace rutile::cop {

// Rows and keys store a decimal in MySQL's binary format: one byte for the precision, one for the
// scale, and then the digits, nine in every four bytes. Decimals of equal precision and scale sort
// like their bytes.
//
// Removes one decimal from the front of `input` and returns it. Returns nullopt if it is malformed.
std::optional<Decimal> ConsumeDecimal(std::string_view* input);
// Appends a decimal in that format, with at least `integer_digits` digits before the point.
void PutDecimal(const Decimal& number, int integer_digits, std::string* out);

// Chunks store a decimal in TiDB's in-memory layout (MyDecimal), which has this size.
inline constexpr std::size_t kChunkDecimalBytes = 40;
void PutChunkDecimal(const Decimal& number, std::string* out);

}  // namespace rutile::cop
