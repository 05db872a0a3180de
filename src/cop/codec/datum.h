#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "cop/context.h"
#include "cop/types/column.h"
#include "cop/types/field_type.h"

namespace rutile::cop {

// A datum is a value behind a byte that says how it is encoded. Keys, rows of the first format,
// default values and plain answers are made of them.
enum class DatumFlag : char {
  kNull = 0,
  kSortedBytes = 1,
  kBytes = 2,
  kSortedInt = 3,
  kSortedUnsigned = 4,
  kReal = 5,
  kDecimal = 6,
  kDuration = 7,
  kInt = 8,
  kUnsigned = 9,
  kJson = 10,
  kVector = 20,
};

// Takes a whole datum from the front of `input`; nothing when there is none.
std::optional<std::string_view> TakeDatum(std::string_view* input);
// Of a whole datum that is an integer of any encoding.
std::optional<std::int64_t> IntOfDatum(std::string_view datum);

// Of eight bytes that sort as the number does.
std::int64_t DecodeSortedInt(const char* bytes);
double DecodeSortedReal(const char* bytes);

// One place of a column, which stored values are read into.
struct Cell {
  Column& column;
  std::size_t row = 0;
  const FieldType& type;
  Context& context;

  // Each is false if the value is not of the column's type.
  bool SetDatum(std::string_view datum) const;
  // What is stored as a number: also an ENUM, a SET, a BIT, a TIME, and a date in its packed form.
  bool SetNumber(std::int64_t number) const;
  bool SetReal(double real) const;
  // Takes it from the front of `input`.
  bool SetDecimal(std::string_view input) const;
  bool SetBytes(std::string_view bytes) const;
};

void PutDatum(const Column& column, std::size_t row, const FieldType& type, const TimeZone& zone,
              std::string* out);

}  // namespace rutile::cop
