#include "cop/types/field_type.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

#include "cop/types/date_time.h"
#include "proto/tipb.pb.h"

namespace rutile::cop {
namespace {

constexpr std::uint32_t kNotNullFlag = 1U << 0;
constexpr std::uint32_t kUnsignedFlag = 1U << 5;
constexpr std::uint32_t kParseToJsonFlag = 1U << 18;
constexpr std::uint32_t kIsBooleanFlag = 1U << 19;

std::optional<EvalType> EvalTypeOfSqlType(int number) {
  // The codes that SqlType does not name are integers of 1 to 4 bytes, NULL, VARCHAR and four sizes
  // of BLOB.
  constexpr std::array kInts = {1, 2, 3, 8, 9, 13, 16, 247, 248};
  constexpr std::array kStrings = {6, 15, 249, 250, 251, 252, 253, 254};
  if (std::ranges::count(kInts, number) > 0) return EvalType::kInt;
  if (std::ranges::count(kStrings, number) > 0) return EvalType::kString;
  if (number < 0 || number > UINT8_MAX) return std::nullopt;
  switch (static_cast<SqlType>(number)) {
    case SqlType::kFloat:
    case SqlType::kDouble: return EvalType::kReal;
    case SqlType::kDecimal: return EvalType::kDecimal;
    case SqlType::kDate:
    case SqlType::kDateTime:
    case SqlType::kTimestamp: return EvalType::kDateTime;
    case SqlType::kDuration: return EvalType::kDuration;
    case SqlType::kJson: return EvalType::kJson;
    case SqlType::kVector: return EvalType::kVector;
    default: return std::nullopt;
  }
}

template <class Proto>
Result<FieldType> TypeOfProto(const Proto& proto, int length, int collation) {
  const std::optional<EvalType> eval_type = EvalTypeOfSqlType(proto.tp());
  if (!eval_type) {
    return Status(Code::kUnimplemented, fmt::format("type {} is not supported", proto.tp()));
  }
  const auto flags = static_cast<std::uint32_t>(proto.flag());
  constexpr int kMaxFieldScale = 81;
  const bool is_temporal = eval_type == EvalType::kDateTime || eval_type == EvalType::kDuration;
  FieldType type{
      .sql = static_cast<SqlType>(proto.tp()),
      .eval_type = *eval_type,
      .is_unsigned = (flags & kUnsignedFlag) != 0,
      .is_not_null = (flags & kNotNullFlag) != 0,
      .is_boolean = (flags & kIsBooleanFlag) != 0,
      .parses_to_json = (flags & kParseToJsonFlag) != 0,
      .length = std::max(length, FieldType::kUnspecified),
      .scale = is_temporal ? std::clamp(proto.decimal(), 0, kMaxFsp)
                           : std::clamp(proto.decimal(), FieldType::kUnspecified, kMaxFieldScale),
      .charset = Collation(collation).charset(),
      .collation = Collation(collation)};
  if (type.sql == SqlType::kEnum || type.sql == SqlType::kSet) {
    FieldType::Members members{.names = {proto.elems().begin(), proto.elems().end()}};
    for (const std::string& name : members.names) {
      members.max_string_bytes = type.sql == SqlType::kEnum
                                     ? std::max(members.max_string_bytes, name.size())
                                     : members.max_string_bytes + name.size() + 1;
    }
    type.members = std::make_shared<const FieldType::Members>(std::move(members));
  }
  return type;
}

}  // namespace

Result<FieldType> FieldType::Of(const tipb::FieldType& type) {
  Result<FieldType> result = TypeOfProto(type, type.flen(), type.collate());
  if (!result.ok()) return result;
  result.value().is_binary = type.charset() == "binary";
  result.value().charset = FindCharset(type.charset()).value_or(result.value().charset);
  return result;
}

Result<FieldType> FieldType::Of(const tipb::ColumnInfo& column) {
  return TypeOfProto(column, column.columnlen(), column.collation());
}

FieldType FieldType::Of(EvalType eval_type) {
  constexpr std::array kWidest = {SqlType::kBigInt,    SqlType::kDouble,   SqlType::kDecimal,
                                  SqlType::kVarString, SqlType::kDateTime, SqlType::kDuration,
                                  SqlType::kJson,      SqlType::kVector};
  const bool is_temporal = eval_type == EvalType::kDateTime || eval_type == EvalType::kDuration;
  return {.sql = kWidest[static_cast<std::size_t>(eval_type)],
          .eval_type = eval_type,
          .scale = is_temporal ? 6 : kUnspecified};
}

std::string FieldType::HybridToString(std::uint64_t number) const {
  std::string text;
  if (sql == SqlType::kBit) {
    for (int byte = length < 0 ? 8 : (std::min(length, 64) + 7) / 8; byte-- > 0;) {
      text.push_back(static_cast<char>(number >> (8 * byte)));
    }
    return text;
  }
  if (members == nullptr) return text;
  const std::vector<std::string>& names = members->names;
  if (sql == SqlType::kEnum) return number - 1 < names.size() ? names[number - 1] : "";
  const char* separator = "";
  for (std::size_t i = 0; i < names.size() && number != 0; ++i, number >>= 1) {
    if ((number & 1) != 0) text.append(std::exchange(separator, ",")).append(names[i]);
  }
  return text;
}

}  // namespace rutile::cop
