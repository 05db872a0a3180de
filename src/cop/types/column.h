#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "base/time.h"
#include "cop/memory_budget.h"
#include "cop/types/date_time.h"
#include "cop/types/decimal.h"
#include "cop/types/field_type.h"

namespace rutile::cop {

// Holds the bytes of strings until it is cleared. They stay where they are when it moves.
class Arena {
 public:
  explicit Arena(MemoryBudget& budget) : memory_(budget) {}

  // These return nothing if the budget refuses.
  std::span<char> Allocate(std::size_t bytes);
  std::string_view Keep(std::string_view bytes);
  void Clear() { *this = Arena(memory_.budget()); }
  std::size_t bytes() const { return memory_.bytes(); }

 private:
  Reservation memory_;
  std::vector<std::unique_ptr<char[]>> blocks_;
  std::span<char> free_;
};

// An unsigned integer has the same bits as the std::int64_t that holds it.
using Text = std::string_view;

// The values of one column or expression, for many rows. Texts lie in somebody's Arena.
class Column {
 public:
  explicit Column(Kind kind);

  Kind kind() const { return static_cast<Kind>(values_.index()); }
  std::size_t size() const { return nulls_.size(); }
  // Further rows are NULL.
  void Resize(std::size_t rows);

  bool is_null(std::size_t row) const { return nulls_[row] != 0; }
  // T is of its kind. The place of a NULL holds anything.
  template <class T>
  const std::vector<T>& values() const {
    return std::get<std::vector<T>>(values_);
  }
  // Calls `visit` with values().
  template <class Visit>
  decltype(auto) WithValues(Visit&& visit) const {
    return std::visit(std::forward<Visit>(visit), values_);
  }

  void SetNull(std::size_t row) { nulls_[row] = 1; }
  template <class T>
  void Set(std::size_t row, const T& value) {
    std::get<std::vector<T>>(values_)[row] = value;
    nulls_[row] = 0;
  }
  template <class T>
  void Set(std::size_t row, const std::optional<T>& value) {
    value ? Set(row, *value) : SetNull(row);
  }
  // To a value of another of its kind. A text is copied to `arena` if there is one.
  void SetFrom(std::size_t row, const Column& other, std::size_t other_row, Arena* arena = nullptr);
  void Append(const Column& other, std::size_t other_row, Arena* arena);

 private:
  std::vector<std::uint8_t> nulls_;
  std::variant<std::vector<std::int64_t>, std::vector<double>, std::vector<Decimal>,
               std::vector<Text>, std::vector<DateTime>, std::vector<Duration>>
      values_;
};

// Returns the memory that one row takes in a column of this kind, without the bytes of a string.
std::size_t CellBytes(Kind kind);
// Returns the same for a row of such columns.
std::size_t RowBytes(std::span<const FieldType> types);

template <class T>
constexpr Kind KindOf() {
  if constexpr (std::is_same_v<T, std::int64_t>) return Kind::kInt;
  if constexpr (std::is_same_v<T, double>) return Kind::kReal;
  if constexpr (std::is_same_v<T, Decimal>) return Kind::kDecimal;
  if constexpr (std::is_same_v<T, Text>) return Kind::kString;
  if constexpr (std::is_same_v<T, DateTime>) return Kind::kTime;
  return Kind::kDuration;
}

inline Wide Widen(std::int64_t bits, const FieldType& type) {
  return type.is_unsigned ? Wide{static_cast<std::uint64_t>(bits)} : Wide{bits};
}

// Of two values of one type, which has an order.
template <class T>
std::partial_ordering CompareValues(const T& a, const T& b, const FieldType& type) {
  if constexpr (std::is_same_v<T, std::int64_t>) {
    return Widen(a, type) <=> Widen(b, type);
  } else if constexpr (std::is_same_v<T, Text>) {
    return type.collation.Compare(a, b);
  } else {
    return a <=> b;
  }
}
// NULL comes first.
std::partial_ordering CompareRows(const Column& a, std::size_t a_row, const Column& b,
                                  std::size_t b_row, const FieldType& type);
// Appends what is the same for values that are equal, and begins no other's key.
void PutGroupKey(const Column& column, std::size_t row, const FieldType& type, std::string* out);

using Rows = std::span<const std::uint32_t>;

// Returns the size of the longest string in these rows, or zero for a column of another kind.
std::size_t LongestString(const Column& column, Rows rows);
// Returns an upper bound of what PutGroupKey() appends for a value whose string has `bytes` bytes.
inline std::size_t MaxGroupKeyBytes(std::size_t bytes) { return 2 * bytes + 128; }

// Columns of `size` rows, of which those in `rows` count. It owns nothing.
struct Batch {
  std::vector<const Column*> columns = {};
  std::size_t size = 0;
  Rows rows = {};
};

// Rows that outlive the batches that they are from.
class Table {
 public:
  Table(std::span<const FieldType> types, MemoryBudget& budget);

  // Reserves memory for one more row in each column, and for its place in a sort order. Returns
  // false if the budget refuses.
  bool ReserveRow() { return cells_.Grow(row_bytes_); }
  std::size_t bytes() const { return cells_.bytes() + texts.bytes(); }

  std::vector<Column> columns;
  Arena texts;

 private:
  std::size_t row_bytes_;
  Reservation cells_;
};

// 0, 1, 2 and so on. Valid until `numbers` changes.
Rows FirstRows(std::size_t count, std::vector<std::uint32_t>* numbers);

}  // namespace rutile::cop
