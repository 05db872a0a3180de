#include "cop/types/column.h"

#include <algorithm>
#include <bit>
#include <cstring>

#include "codec/integers.h"

namespace rutile::cop {
namespace {

void PutValueKey(std::int64_t value, const FieldType& /*type*/, std::string* out) {
  codec::PutFixed64(out, static_cast<std::uint64_t>(value));
}

void PutValueKey(double value, const FieldType& /*type*/, std::string* out) {
  codec::PutFixed64(out, std::bit_cast<std::uint64_t>(value == 0 ? 0 : value));  // Normalizes -0.
}

void PutValueKey(const Decimal& value, const FieldType& /*type*/, std::string* out) {
  std::string text = value.ToString();
  if (value.scale() > 0) text.resize(text.find_last_not_of('0') + 1);
  if (text.ends_with('.')) text.pop_back();
  codec::PutBytes(out, text);
}

void PutValueKey(StringRef value, const FieldType& type, std::string* out) {
  const std::size_t size_at = out->size();
  codec::PutFixed32(out, 0);
  type.collation.AppendSortKey(value, out);
  codec::EncodeFixed32(&(*out)[size_at], static_cast<std::uint32_t>(out->size() - size_at));
}

void PutValueKey(DateTime value, const FieldType& /*type*/, std::string* out) {
  codec::PutFixed64(out, value.Pack());
}

void PutValueKey(Duration value, const FieldType& type, std::string* out) {
  PutValueKey(std::int64_t{value.count()}, type, out);
}

void PutValueKey(const Json& value, const FieldType& /*type*/, std::string* out) {
  value.AppendGroupKey(out);
}

void PutValueKey(Vector value, const FieldType& /*type*/, std::string* out) { value.Encode(out); }

}  // namespace

bool Arena::AddBlock(std::size_t min_bytes) {
  constexpr std::size_t kMinBlockBytes = std::size_t{4} << 10;
  constexpr std::size_t kMaxBlockBytes = std::size_t{64} << 10;
  const std::size_t size =
      std::max(min_bytes, std::clamp(memory_.bytes(), kMinBlockBytes, kMaxBlockBytes));
  if (!memory_.Grow(size)) return false;
  blocks_.push_back(std::make_unique_for_overwrite<char[]>(size));
  free_ = {blocks_.back().get(), size};
  return true;
}

std::string_view Arena::CopyString(std::string_view bytes) {
  const std::span<char> kept = Allocate(bytes.size());
  if (kept.empty()) return {};
  std::memcpy(kept.data(), bytes.data(), bytes.size());
  return {kept.data(), kept.size()};
}

Column::Column(EvalType eval_type) {
  switch (eval_type) {
    case EvalType::kInt: break;
    case EvalType::kReal: values_.emplace<std::vector<double>>(); break;
    case EvalType::kDecimal: values_.emplace<std::vector<Decimal>>(); break;
    case EvalType::kString: values_.emplace<std::vector<StringRef>>(); break;
    case EvalType::kDateTime: values_.emplace<std::vector<DateTime>>(); break;
    case EvalType::kDuration: values_.emplace<std::vector<Duration>>(); break;
    case EvalType::kJson: values_.emplace<std::vector<Json>>(); break;
    case EvalType::kVector: values_.emplace<std::vector<Vector>>(); break;
  }
}

void Column::Resize(std::size_t rows) {
  nulls_.resize(rows, 1);
  std::visit([rows](auto& values) { values.resize(rows); }, values_);
}

std::size_t CellBytes(EvalType eval_type) {
  return Column(eval_type).WithValues([]<class T>(const std::vector<T>&) { return sizeof(T) + 1; });
}

std::size_t RowBytes(std::span<const FieldType> types) {
  std::size_t bytes = 0;
  for (const FieldType& type : types) bytes += CellBytes(type.eval_type);
  return bytes;
}

std::size_t LongestString(const Column& column, Rows rows) {
  if (!IsByteView(column.eval_type())) return 0;
  std::size_t longest = 0;
  column.WithValues([&](const auto& values) {
    for (const std::uint32_t row : rows) {
      if (!column.is_null(row)) longest = std::max(longest, BytesOf(values[row]).size());
    }
  });
  return longest;
}

void Column::SetFrom(std::size_t row, const Column& other, std::size_t other_row, Arena* arena) {
  if (other.is_null(other_row)) return SetNull(row);
  other.WithValues([&](const auto& values) {
    Set(row, arena == nullptr ? values[other_row] : arena->Copy(values[other_row]));
  });
}

void Column::Append(const Column& other, std::size_t other_row, Arena* arena) {
  Resize(size() + 1);
  SetFrom(size() - 1, other, other_row, arena);
}

std::partial_ordering CompareRows(const Column& a, std::size_t a_row, const Column& b,
                                  std::size_t b_row, const FieldType& type) {
  if (a.is_null(a_row) || b.is_null(b_row)) return !a.is_null(a_row) <=> !b.is_null(b_row);
  return a.WithValues([&]<class T>(const std::vector<T>& values) {
    return CompareValues(values[a_row], b.values<T>()[b_row], type);
  });
}

void PutGroupKey(const Column& column, std::size_t row, const FieldType& type, std::string* out) {
  out->push_back(column.is_null(row) ? '\0' : '\1');
  if (column.is_null(row)) return;
  column.WithValues([&](const auto& values) { PutValueKey(values[row], type, out); });
}

// A vector takes three times its size while it reallocates.
RowBuffer::RowBuffer(std::span<const FieldType> types, MemoryBudget& budget)
    : arena(budget), row_bytes_(3 * RowBytes(types) + 2 * sizeof(std::uint32_t)), cells_(budget) {
  columns.reserve(types.size());
  for (const FieldType& type : types) columns.emplace_back(type.eval_type);
}

Rows SelectAllRows(std::size_t count, std::vector<std::uint32_t>* numbers) {
  while (numbers->size() < count) numbers->push_back(static_cast<std::uint32_t>(numbers->size()));
  return {numbers->data(), count};
}

}  // namespace rutile::cop
