#include "cop/types/json.h"

#include <algorithm>
#include <array>
#include <bit>
#include <cfloat>
#include <cmath>
#include <cstring>

#include "codec/integers.h"
#include "cop/types/decimal.h"

namespace rutile::cop {
namespace {

template <class Number>
Number LoadJsonField(std::string_view body, std::size_t offset) {
  Number number = 0;
  std::memcpy(&number, body.data() + offset, sizeof number);
  return number;
}

// Returns the body of `type` at the front of `input`, or an empty view if it does not fit. It does
// not look at the elements of a container.
std::string_view JsonBodyAt(JsonType type, std::string_view input) {
  std::size_t size = 0;
  switch (type) {
    case JsonType::kObject:
    case JsonType::kArray:
      if (input.size() >= Json::kHeaderBytes) size = LoadJsonField<std::uint32_t>(input, 4);
      break;
    case JsonType::kLiteral: size = 1; break;
    case JsonType::kInt:
    case JsonType::kUnsigned:
    case JsonType::kDouble:
    case JsonType::kDate:
    case JsonType::kDateTime:
    case JsonType::kTimestamp: size = 8; break;
    case JsonType::kDuration: size = 12; break;  // Nanoseconds and the fsp.
    case JsonType::kString:
    case JsonType::kOpaque: {
      codec::Reader reader(input);
      if (type == JsonType::kOpaque) reader.Fixed8();
      reader.Bytes();
      if (reader.ok()) size = input.size() - reader.rest().size();
      break;
    }
  }
  return size <= input.size() ? input.substr(0, size) : std::string_view();
}

// Returns the offset of an element's entry in the table of values.
std::size_t ValueEntryOffset(const Json& container, std::size_t index) {
  const std::size_t keys = container.is_object() ? container.size() : 0;
  return Json::kHeaderBytes + keys * Json::kKeyEntryBytes + index * Json::kValueEntryBytes;
}

// Checks a value whose body comes from JsonBodyAt(). Keys and elements must follow each other
// without overlap, so the work of any traversal is proportional to the size of the body.
bool IsWellFormed(const Json& json, int depth) {
  const std::string_view body = json.body();
  if (body.empty()) return false;
  if (json.type() == JsonType::kLiteral) return static_cast<std::uint8_t>(body.front()) <= 2;
  if (!json.is_container()) return true;
  if (depth > Json::kMaxDepth || body.size() < Json::kHeaderBytes) return false;
  const std::size_t count = json.size();
  std::size_t end = ValueEntryOffset(json, count);  // The end of what has been checked.
  if (end > body.size()) return false;
  for (std::size_t i = 0; json.is_object() && i < count; ++i) {
    const std::size_t entry = Json::kHeaderBytes + i * Json::kKeyEntryBytes;
    const std::size_t offset = LoadJsonField<std::uint32_t>(body, entry);
    if (offset < end) return false;
    end = offset + LoadJsonField<std::uint16_t>(body, entry + 4);
    if (end > body.size() || (i > 0 && json.key(i - 1) >= json.key(i))) return false;
  }
  for (std::size_t i = 0; i < count; ++i) {
    const std::size_t entry = ValueEntryOffset(json, i);
    const bool is_inline = static_cast<JsonType>(body[entry]) == JsonType::kLiteral;
    const std::size_t offset = LoadJsonField<std::uint32_t>(body, entry + 1);
    if (!is_inline && (offset < end || offset > body.size())) return false;
    const Json element = json.element(i);
    if (!IsWellFormed(element, depth + 1)) return false;
    if (!is_inline) end = offset + element.body().size();
  }
  return true;
}

// The classes of values that are compared with each other, in ascending order.
enum class JsonRank : std::uint8_t {
  kNull,
  kNumber,
  kString,
  kObject,
  kArray,
  kBoolean,
  kDate,
  kTime,
  kDateTime,
  kOpaque,
  kBit,
  kBlob,
};

JsonRank RankOfOpaque(int sql_type) {
  constexpr int kVarchar = 15;
  constexpr int kBit = 16;
  constexpr int kTinyBlob = 249;
  constexpr int kChar = 254;
  if (sql_type == kVarchar || (sql_type >= kTinyBlob && sql_type <= kChar)) return JsonRank::kBlob;
  return sql_type == kBit ? JsonRank::kBit : JsonRank::kOpaque;
}

JsonRank RankOf(const Json& json) {
  switch (json.type()) {
    case JsonType::kObject: return JsonRank::kObject;
    case JsonType::kArray: return JsonRank::kArray;
    case JsonType::kLiteral: return json.is_null() ? JsonRank::kNull : JsonRank::kBoolean;
    case JsonType::kString: return JsonRank::kString;
    case JsonType::kOpaque: return RankOfOpaque(json.opaque_type());
    case JsonType::kDate: return JsonRank::kDate;
    case JsonType::kDateTime:
    case JsonType::kTimestamp: return JsonRank::kDateTime;
    case JsonType::kDuration: return JsonRank::kTime;
    case JsonType::kInt:
    case JsonType::kUnsigned:
    case JsonType::kDouble: break;
  }
  return JsonRank::kNumber;
}

Int128 IntegerOfJson(const Json& json) {
  if (json.type() == JsonType::kUnsigned) return json.bits();
  return static_cast<std::int64_t>(json.bits());
}

enum class JsonOrder : std::uint8_t { kTikv, kTidb };

std::partial_ordering CompareJson(const Json& a, const Json& b, JsonOrder rules);

std::partial_ordering CompareJsonNumbers(const Json& a, const Json& b, JsonOrder rules) {
  const int doubles = int{a.type() == JsonType::kDouble} + int{b.type() == JsonType::kDouble};
  if (doubles == 0) return IntegerOfJson(a) <=> IntegerOfJson(b);
  const double distance = std::abs(a.ToDouble() - b.ToDouble());
  const bool is_close =
      rules == JsonOrder::kTikv ? distance < DBL_EPSILON : doubles == 1 && distance < 1e-8;
  return is_close ? std::partial_ordering::equivalent : a.ToDouble() <=> b.ToDouble();
}

// Arrays are ordered by their elements first, and objects by their sizes first.
std::partial_ordering CompareJsonContainers(const Json& a, const Json& b, JsonOrder rules) {
  if (a.is_object() && rules == JsonOrder::kTikv) return a.body() <=> b.body();
  const std::size_t common =
      a.is_object() && a.size() != b.size() ? 0 : std::min(a.size(), b.size());
  for (std::size_t i = 0; i < common; ++i) {
    if (a.is_object() && a.key(i) != b.key(i)) return a.key(i) <=> b.key(i);
    const std::partial_ordering order = CompareJson(a.element(i), b.element(i), rules);
    if (std::is_neq(order)) return order;
  }
  return a.size() <=> b.size();
}

std::partial_ordering CompareJson(const Json& a, const Json& b, JsonOrder rules) {
  const JsonRank rank = RankOf(a);
  const bool ignores_rank =
      rules == JsonOrder::kTikv && a.type() == JsonType::kOpaque && b.type() == JsonType::kOpaque;
  if (rank != RankOf(b) && !ignores_rank) return rank <=> RankOf(b);
  switch (rank) {
    case JsonRank::kNull:
    case JsonRank::kBoolean: return a.is_true() <=> b.is_true();
    case JsonRank::kNumber: return CompareJsonNumbers(a, b, rules);
    case JsonRank::kObject:
    case JsonRank::kArray: return CompareJsonContainers(a, b, rules);
    case JsonRank::kDate:
    case JsonRank::kDateTime: return a.bits() >> 4 <=> b.bits() >> 4;
    case JsonRank::kTime: return IntegerOfJson(a) <=> IntegerOfJson(b);
    case JsonRank::kString:
    case JsonRank::kOpaque:
    case JsonRank::kBit:
    case JsonRank::kBlob: break;
  }
  return a.string() <=> b.string();
}

}  // namespace

std::optional<Json> Json::Consume(std::string_view* input) {
  if (input->empty()) return std::nullopt;
  const auto type = static_cast<JsonType>(input->front());
  const Json json(type, JsonBodyAt(type, input->substr(1)));
  if (!IsWellFormed(json, 1)) return std::nullopt;
  input->remove_prefix(1 + json.body().size());
  return json;
}

std::string_view Json::TypeName() const {
  if (type_ == JsonType::kInt) return "INTEGER";
  if (type_ == JsonType::kUnsigned) return "UNSIGNED INTEGER";
  // The names are in the order of JsonRank.
  constexpr std::array kNames = {"NULL", "DOUBLE", "STRING",   "OBJECT", "ARRAY", "BOOLEAN",
                                 "DATE", "TIME",   "DATETIME", "OPAQUE", "BIT",   "BLOB"};
  return kNames[static_cast<std::size_t>(RankOf(*this))];
}

bool Json::IsZero() const { return *this == Json(JsonType::kInt, {"\0\0\0\0\0\0\0\0", 8}); }

std::uint64_t Json::bits() const { return LoadJsonField<std::uint64_t>(body_, 0); }

double Json::ToDouble() const {
  if (type_ == JsonType::kDouble) return std::bit_cast<double>(bits());
  return static_cast<double>(IntegerOfJson(*this));
}

std::string_view Json::string() const {
  return codec::Reader(body_.substr(type_ == JsonType::kOpaque ? 1 : 0)).Bytes();
}

std::size_t Json::size() const { return LoadJsonField<std::uint32_t>(body_, 0); }

Json Json::element(std::size_t index) const {
  const std::size_t entry = ValueEntryOffset(*this, index);
  const auto type = static_cast<JsonType>(body_[entry]);
  const std::size_t offset =
      type == JsonType::kLiteral ? entry + 1 : LoadJsonField<std::uint32_t>(body_, entry + 1);
  return {type, JsonBodyAt(type, body_.substr(offset))};
}

std::string_view Json::key(std::size_t index) const {
  const std::size_t entry = kHeaderBytes + index * kKeyEntryBytes;
  return body_.substr(LoadJsonField<std::uint32_t>(body_, entry),
                      LoadJsonField<std::uint16_t>(body_, entry + 4));
}

std::size_t Json::LowerBound(std::string_view name) const {
  std::size_t begin = 0;
  for (std::size_t end = size(); begin < end;) {
    const std::size_t middle = (begin + end) / 2;
    if (key(middle) < name) {
      begin = middle + 1;
    } else {
      end = middle;
    }
  }
  return begin;
}

std::optional<Json> Json::Find(std::string_view name) const {
  const std::size_t index = LowerBound(name);
  return index < size() && key(index) == name ? std::optional(element(index)) : std::nullopt;
}

void Json::Encode(std::string* out) const {
  out->push_back(static_cast<char>(type_));
  out->append(body_);
}

void Json::AppendGroupKey(std::string* out) const {
  const bool is_integer = type_ == JsonType::kInt || type_ == JsonType::kUnsigned;
  if (is_integer && static_cast<Int128>(ToDouble()) == IntegerOfJson(*this)) {
    out->push_back(static_cast<char>(JsonType::kDouble));
    return codec::PutFixed64(out, std::bit_cast<std::uint64_t>(ToDouble()));
  }
  if (!is_container()) return Encode(out);
  out->push_back(static_cast<char>(type_));
  codec::PutVarint(out, size());
  for (std::size_t i = 0; i < size(); ++i) {
    if (is_object()) codec::PutBytes(out, key(i));
    element(i).AppendGroupKey(out);
  }
}

std::partial_ordering operator<=>(const Json& a, const Json& b) {
  return CompareJson(a, b, JsonOrder::kTikv);
}

std::partial_ordering CompareForSorting(const Json& a, const Json& b) {
  return CompareJson(a, b, JsonOrder::kTidb);
}

}  // namespace rutile::cop
