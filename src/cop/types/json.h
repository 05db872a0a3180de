#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace rutile::cop {

// The type codes of TiDB's binary JSON format.
enum class JsonType : std::uint8_t {
  kObject = 1,
  kArray = 3,
  kLiteral = 4,  // null, true or false.
  kInt = 9,
  kUnsigned = 10,
  kDouble = 11,
  kString = 12,
  kOpaque = 13,  // A binary string and its SQL type.
  kDate = 14,
  kDateTime = 15,
  kTimestamp = 16,
  kDuration = 17,
};

// A JSON value: a type code and a view of its body in TiDB's binary format.
//
// An array or an object starts with its element count and its size. A table of keys (objects only,
// sorted by their bytes) and a table of values follow, and then the bytes that their offsets refer
// to. So an element is found without parsing, and is itself a view. Untrusted bytes are validated
// once, by Consume(), and the accessors check nothing.
//
// It is immutable and does not own its bytes, which are usually in an Arena.
class Json {
 public:
  // This many arrays and objects may be nested, which bounds recursion. TiDB stores about 100.
  static constexpr int kMaxDepth = 400;
  static constexpr std::size_t kHeaderBytes = 8;
  static constexpr std::size_t kKeyEntryBytes = 6;    // An offset and a length.
  static constexpr std::size_t kValueEntryBytes = 5;  // A type code, and an offset or a literal.

  // Constructs JSON's null.
  Json() = default;
  // REQUIRES: `body` is a valid value of `type`.
  Json(JsonType type, std::string_view body) : type_(type), body_(body) {}
  static Json Boolean(bool value) { return {JsonType::kLiteral, value ? "\1" : "\2"}; }
  // Removes a type code and a body from the front of `input`. Returns nullopt if they are
  // malformed.
  static std::optional<Json> Consume(std::string_view* input);

  JsonType type() const { return type_; }
  std::string_view body() const { return body_; }
  bool is_object() const { return type_ == JsonType::kObject; }
  bool is_array() const { return type_ == JsonType::kArray; }
  bool is_container() const { return is_object() || is_array(); }
  bool is_null() const { return type_ == JsonType::kLiteral && body_.front() == '\0'; }
  bool is_true() const { return type_ == JsonType::kLiteral && body_.front() == '\1'; }
  // Returns the result of JSON_TYPE().
  std::string_view TypeName() const;
  // Returns whether the value equals the number zero, which makes it false as a condition.
  bool IsZero() const;

  // Returns the first eight bytes of a number, a date (as in DateTime::bits()) or a duration.
  std::uint64_t bits() const;
  // REQUIRES: it is a number.
  double ToDouble() const;
  // Returns the bytes of a string or an opaque value.
  std::string_view string() const;
  // Returns the SQL type code of an opaque value.
  std::uint8_t opaque_type() const { return static_cast<std::uint8_t>(body_.front()); }

  // These functions require an array or an object, and an index below size().
  std::size_t size() const;
  Json element(std::size_t index) const;
  // These functions require an object. LowerBound() returns the index that `name` has or would get.
  std::string_view key(std::size_t index) const;
  std::size_t LowerBound(std::string_view name) const;
  std::optional<Json> Find(std::string_view name) const;

  // Appends the type code and the body.
  void Encode(std::string* out) const;
  // Appends a key by which TiDB groups values: 3 and 3.0 have the same key. It is at most twice as
  // long as the body.
  void AppendGroupKey(std::string* out) const;

  // Values of different types are ordered by their types, except for numbers. As in TiKV, a double
  // equals every number within 2^-52 of it, and objects compare by their bytes.
  friend std::partial_ordering operator<=>(const Json& a, const Json& b);
  friend bool operator==(const Json& a, const Json& b) { return std::is_eq(a <=> b); }
  // Compares as TiDB does. Sorting needs this order, because TiDB merges the results of regions by
  // it.
  friend std::partial_ordering CompareForSorting(const Json& a, const Json& b);

 private:
  JsonType type_ = JsonType::kLiteral;
  std::string_view body_ = {"\0", 1};
};

}  // namespace rutile::cop
