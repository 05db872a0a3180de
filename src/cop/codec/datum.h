#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "codec/integers.h"
#include "cop/context.h"
#include "cop/types/column.h"
#include "cop/types/field_type.h"

namespace rutile::cop {

// A datum is a value preceded by a flag byte that identifies its encoding. Keys, rows of format v1,
// default values and responses in the default encoding consist of datums. The "comparable"
// encodings are memcomparable: their bytes sort like their values.
enum class DatumFlag : char {
  kNull = 0,
  kComparableBytes = 1,
  kCompactBytes = 2,
  kComparableInt = 3,
  kComparableUint = 4,
  kReal = 5,
  kDecimal = 6,
  kDuration = 7,
  kVarint = 8,
  kUvarint = 9,
  kJson = 10,
  kVector = 20,
};

// Removes one datum from the front of `input` and returns it. Returns nullopt if it is malformed.
std::optional<std::string_view> ConsumeDatum(std::string_view* input);
// Decodes a complete datum in any integer encoding. Returns nullopt for other datums.
std::optional<std::int64_t> DecodeIntDatum(std::string_view datum);

// These functions decode eight bytes in memcomparable format.
inline std::int64_t DecodeComparableInt(const char* bytes) {
  return static_cast<std::int64_t>(codec::DecodeBigEndian64(bytes) ^ std::uint64_t{1} << 63);
}
double DecodeComparableReal(const char* bytes);
// Appends what DecodeComparableInt() decodes.
void PutComparableInt(std::int64_t value, std::string* out);

// Returns the unsigned number that stands for `value` in a signed varint.
inline std::uint64_t Zigzag(std::int64_t value) {
  return static_cast<std::uint64_t>(value) << 1 ^ static_cast<std::uint64_t>(value >> 63);
}

// Refers to one row of a column, as the destination for decoding a stored value.
struct Cell {
  Column& column;
  std::size_t row = 0;
  const FieldType& type;
  Context& context;

  // Each setter returns false if the value does not match the column's type.
  bool SetDatum(std::string_view datum) const;
  // Sets any type that is stored as an integer, which includes ENUM, SET, BIT, TIME and packed
  // datetimes. Converts a TIMESTAMP to the session's time zone.
  bool SetNumber(std::int64_t number) const {
    if (type.eval_type != EvalType::kInt) return SetTime(number);
    column.Set(row, number);
    return true;
  }
  // The part of SetNumber() for TIME and datetimes.
  bool SetTime(std::int64_t number) const;
  bool SetReal(double real) const;
  // Decodes the decimal at the front of `input`.
  bool SetDecimal(std::string_view input) const;
  // Copies a string, or an encoded JSON value or vector, into the arena.
  bool SetBytes(std::string_view bytes) const;
};

// Appends one value as a datum. Converts a TIMESTAMP from `zone` to UTC.
void PutDatum(const Column& column, std::size_t row, const FieldType& type, const TimeZone& zone,
              std::string* out);

}  // namespace rutile::cop
