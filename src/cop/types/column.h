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
#include "cop/types/json.h"
#include "cop/types/vector.h"

namespace rutile::cop {

// A SQL string value. It does not own its bytes, which are usually in an Arena.
using StringRef = std::string_view;

// The value types that view bytes of any length. Whoever keeps such a value must copy its bytes.
template <class T>
concept ByteView =
    std::is_same_v<T, StringRef> || std::is_same_v<T, Json> || std::is_same_v<T, Vector>;

// Returns the bytes that a value views. Values of other types have none.
template <class T>
std::string_view BytesOf(const T& value) {
  if constexpr (std::is_same_v<T, StringRef>) {
    return value;
  } else if constexpr (ByteView<T>) {
    return value.body();
  } else {
    return {};
  }
}

// Returns `value` as a view of `copy`. REQUIRES: `copy` equals BytesOf(value).
template <ByteView T>
T WithBytes(const T& value, std::string_view copy) {
  if constexpr (std::is_same_v<T, Json>) {
    return Json(value.type(), copy);
  } else {
    return T(copy);
  }
}

// A bump allocator for the bytes of values, charged to a memory budget. Allocations are valid
// until Clear(), even if the arena is moved. Not thread-safe.
class Arena {
 public:
  explicit Arena(MemoryBudget& budget) : memory_(budget) {}

  // These two functions return an empty result if the budget rejects the memory.
  std::span<char> Allocate(std::size_t bytes) {
    if (bytes > free_.size() && !AddBlock(bytes)) return {};
    const std::span<char> allocated = free_.first(bytes);
    free_ = free_.subspan(bytes);
    return allocated;
  }
  std::string_view CopyString(std::string_view bytes);
  // Returns a value whose bytes, if it has any, are in the arena. Returns T() if the budget rejects
  // the memory.
  template <class T>
  T Copy(const T& value) {
    if constexpr (ByteView<T>) {
      const std::string_view copy = CopyString(BytesOf(value));
      return copy.empty() ? T() : WithBytes(value, copy);
    } else {
      return value;
    }
  }
  void Clear() { *this = Arena(memory_.budget()); }
  std::size_t bytes() const { return memory_.bytes(); }

 private:
  // Makes a new block the free space. Returns false if the budget rejects it.
  bool AddBlock(std::size_t min_bytes);

  Reservation memory_;
  std::vector<std::unique_ptr<char[]>> blocks_;
  std::span<char> free_;
};

// A vector of nullable values of one EvalType: one column or expression for many rows. An unsigned
// integer is stored as the std::int64_t with the same bits. The bytes of a ByteView are not owned.
// Not thread-safe.
class Column {
 public:
  explicit Column(EvalType eval_type);

  EvalType eval_type() const { return static_cast<EvalType>(values_.index()); }
  std::size_t size() const { return nulls_.size(); }
  // Added rows are NULL.
  void Resize(std::size_t rows);

  bool is_null(std::size_t row) const { return nulls_[row] != 0; }
  // REQUIRES: `T` is the C++ type of eval_type(). The value of a NULL row is unspecified.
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
  // Copies a value from a column of the same EvalType. If `arena` is set, also copies a ByteView's
  // bytes into it.
  void SetFrom(std::size_t row, const Column& other, std::size_t other_row, Arena* arena = nullptr);
  void Append(const Column& other, std::size_t other_row, Arena* arena);

 private:
  std::vector<std::uint8_t> nulls_;
  std::variant<std::vector<std::int64_t>, std::vector<double>, std::vector<Decimal>,
               std::vector<StringRef>, std::vector<DateTime>, std::vector<Duration>,
               std::vector<Json>, std::vector<Vector>>
      values_;
};

// Returns the memory of one row in a column of this type, excluding the bytes of a ByteView.
std::size_t CellBytes(EvalType eval_type);
// Returns the sum of CellBytes() for columns of these types.
std::size_t RowBytes(std::span<const FieldType> types);

template <class T>
constexpr EvalType EvalTypeOf() {
  if constexpr (std::is_same_v<T, std::int64_t>) return EvalType::kInt;
  if constexpr (std::is_same_v<T, double>) return EvalType::kReal;
  if constexpr (std::is_same_v<T, Decimal>) return EvalType::kDecimal;
  if constexpr (std::is_same_v<T, StringRef>) return EvalType::kString;
  if constexpr (std::is_same_v<T, DateTime>) return EvalType::kDateTime;
  if constexpr (std::is_same_v<T, Json>) return EvalType::kJson;
  if constexpr (std::is_same_v<T, Vector>) return EvalType::kVector;
  return EvalType::kDuration;
}

// Returns the value of an integer's bits, according to the signedness of `type`.
inline Int128 Widen(std::int64_t bits, const FieldType& type) {
  return type.is_unsigned ? Int128{static_cast<std::uint64_t>(bits)} : Int128{bits};
}

// Compares two values of `type` in their sort order. REQUIRES: type.has_order().
template <class T>
std::partial_ordering CompareValues(const T& a, const T& b, const FieldType& type) {
  if constexpr (std::is_same_v<T, std::int64_t>) {
    return Widen(a, type) <=> Widen(b, type);
  } else if constexpr (std::is_same_v<T, StringRef>) {
    return type.collation.Compare(a, b);
  } else if constexpr (std::is_same_v<T, Json>) {
    return CompareForSorting(a, b);
  } else {
    return a <=> b;
  }
}
// Compares two cells of `type`. NULL sorts first.
std::partial_ordering CompareRows(const Column& a, std::size_t a_row, const Column& b,
                                  std::size_t b_row, const FieldType& type);
// Appends a key that is identical for equal values and is never a prefix of another value's key.
void PutGroupKey(const Column& column, std::size_t row, const FieldType& type, std::string* out);

// A selection vector: the indexes of the selected rows of a batch.
using Rows = std::span<const std::uint32_t>;

// Returns the size of the longest ByteView in these rows, or zero for a column of another type.
std::size_t LongestString(const Column& column, Rows rows);
// Returns an upper bound of what PutGroupKey() appends for a value whose string has `bytes` bytes.
inline std::size_t MaxGroupKeyBytes(std::size_t bytes, const FieldType& type) {
  return type.collation.MaxSortKeyBytes(bytes) + 128;
}

// A batch of `size` rows in columnar form, of which only those in `rows` are selected. It does not
// own its columns.
struct Batch {
  std::vector<const Column*> columns = {};
  std::size_t size = 0;
  Rows rows = {};
};

// Owns copies of rows, with their strings, so that they can outlive their batches. Not thread-safe.
class RowBuffer {
 public:
  RowBuffer(std::span<const FieldType> types, MemoryBudget& budget);

  // Reserves memory for one more row in each column, and for its index in a sort order. Returns
  // false if the budget rejects it.
  bool ReserveRow() { return cells_.Grow(row_bytes_); }
  std::size_t bytes() const { return cells_.bytes() + arena.bytes(); }

  std::vector<Column> columns;
  Arena arena;

 private:
  std::size_t row_bytes_;
  Reservation cells_;
};

// Returns the selection 0, 1, ..., count - 1. It is backed by `numbers`, and is valid until that
// changes.
Rows SelectAllRows(std::size_t count, std::vector<std::uint32_t>* numbers);

}  // namespace rutile::cop
