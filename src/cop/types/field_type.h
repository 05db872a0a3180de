#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "cop/collation/collation.h"

namespace tipb {
class ColumnInfo;
class FieldType;
}  // namespace tipb

namespace rutile::cop {

// How values are represented in memory and evaluated. Each SQL type maps to one EvalType. The order
// matches the alternatives of Column's variant.
enum class EvalType : std::uint8_t {
  kInt,
  kReal,
  kDecimal,
  kString,
  kDateTime,
  kDuration,
  kJson,
  kVector
};

// Returns whether values of this type view bytes that are stored elsewhere. See ByteView.
constexpr bool IsByteView(EvalType eval_type) {
  return eval_type == EvalType::kString || eval_type == EvalType::kJson ||
         eval_type == EvalType::kVector;
}

// MySQL's type codes. Only the types that need special handling within their EvalType are named.
enum class SqlType : std::uint8_t {
  kFloat = 4,
  kDouble = 5,
  kTimestamp = 7,
  kBigInt = 8,
  kDate = 10,
  kDuration = 11,
  kDateTime = 12,
  kYear = 13,
  kBit = 16,
  kVector = 225,
  kJson = 245,
  kDecimal = 246,
  kEnum = 247,
  kSet = 248,
  kVarString = 253,
  kChar = 254,
};

// The SQL type of a column or an expression. ENUM, SET and BIT values are represented as integers.
struct FieldType {
  static constexpr int kUnspecified = -1;
  struct Members {
    std::vector<std::string> names = {};
    // An upper bound of the length of any value as a string.
    std::size_t max_string_bytes = 0;
  };

  SqlType sql = SqlType::kBigInt;
  EvalType eval_type = EvalType::kInt;
  bool is_unsigned = false;
  bool is_not_null = false;
  // These two flags decide what a cast to JSON makes of a value: true or false of an integer, and
  // a parsed document of a string. The first is set on the argument, the second on the result.
  bool is_boolean = false;
  bool parses_to_json = false;
  bool is_binary = false;     // For a string, `length` then counts bytes.
  int length = kUnspecified;  // In digits, characters or bits.
  int scale = kUnspecified;   // The fractional digits of a number or of the seconds.
  Charset charset = Charset::kBinary;
  Collation collation = {};
  // The members of an ENUM or a SET, or null. Copies of the type share them.
  std::shared_ptr<const Members> members = {};

  // These two functions return kUnimplemented for an unknown type.
  static Result<FieldType> Of(const tipb::FieldType& type);
  static Result<FieldType> Of(const tipb::ColumnInfo& column);
  // Returns the widest SQL type of `eval_type`.
  static FieldType Of(EvalType eval_type);

  // Returns whether values have both a numeric and a string form.
  bool is_hybrid() const {
    return sql == SqlType::kEnum || sql == SqlType::kSet || sql == SqlType::kBit;
  }
  // Returns whether the coprocessor can compare values of this type.
  bool has_order() const { return eval_type != EvalType::kString || collation.is_supported(); }
  // Returns the string form of a hybrid type's numeric value.
  std::string HybridToString(std::uint64_t number) const;
  // Returns an upper bound of the size of HybridToString(), or zero if the type is not a hybrid.
  std::size_t max_string_bytes() const {
    if (sql == SqlType::kBit) return sizeof(std::uint64_t);
    return members == nullptr ? 0 : members->max_string_bytes;
  }
};

}  // namespace rutile::cop
