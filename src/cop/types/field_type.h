#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/status.h"
#include "cop/types/collation.h"

namespace tipb {
class ColumnInfo;
class FieldType;
}  // namespace tipb

namespace rutile::cop {

// How values are held, and computed with. In the order of Column's alternatives.
enum class Kind : std::uint8_t { kInt, kReal, kDecimal, kString, kTime, kDuration };

// MySQL's numbers, of the types that need telling apart from others of their kind.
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

// The type of a column or an expression. ENUM, SET and BIT are held as their numbers.
struct FieldType {
  static constexpr int kUnspecified = -1;
  struct Members {
    std::vector<std::string> names = {};
    // No value of the type has a longer text.
    std::size_t max_text_bytes = 0;
  };

  SqlType sql = SqlType::kBigInt;
  Kind kind = Kind::kInt;
  bool is_unsigned = false;
  bool is_not_null = false;
  bool is_binary = false;     // Of a text: its length counts bytes.
  int length = kUnspecified;  // Digits, characters or bits.
  int scale = kUnspecified;   // Digits behind the point, also of seconds.
  Collation collation = {};
  // The members of an ENUM or a SET, or null. Copies of the type share them.
  std::shared_ptr<const Members> members = {};

  // kUnimplemented for a type that is not known.
  static Result<FieldType> Of(const tipb::FieldType& type);
  static Result<FieldType> Of(const tipb::ColumnInfo& column);
  // The widest.
  static FieldType Of(Kind kind);

  // Whether it has a number and a text.
  bool is_hybrid() const {
    return sql == SqlType::kEnum || sql == SqlType::kSet || sql == SqlType::kBit;
  }
  // Such values are only carried, as bytes.
  bool is_opaque() const { return sql == SqlType::kJson || sql == SqlType::kVector; }
  bool has_order() const {
    return kind != Kind::kString || (!is_opaque() && collation.is_served());
  }
  // Of a hybrid's number.
  std::string TextOf(std::uint64_t number) const;
  // Returns an upper bound of the size of TextOf(), or zero if the type is not a hybrid.
  std::size_t max_text_bytes() const {
    if (sql == SqlType::kBit) return sizeof(std::uint64_t);
    return members == nullptr ? 0 : members->max_text_bytes;
  }
};

}  // namespace rutile::cop
