#include "cop/column.h"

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
  codec::PutFixed64(out, std::bit_cast<std::uint64_t>(value == 0 ? 0 : value));  // Not -0.
}

void PutValueKey(const Decimal& value, const FieldType& /*type*/, std::string* out) {
  std::string text = value.ToString();
  if (value.scale() > 0) text.resize(text.find_last_not_of('0') + 1);
  if (text.ends_with('.')) text.pop_back();
  codec::PutBytes(out, text);
}

void PutValueKey(Text value, const FieldType& type, std::string* out) {
  const std::size_t size_at = out->size();
  codec::PutFixed32(out, 0);
  (type.is_opaque() ? Collation() : type.collation).PutKey(value, out);
  codec::EncodeFixed32(&(*out)[size_at], static_cast<std::uint32_t>(out->size() - size_at));
}

void PutValueKey(DateTime value, const FieldType& /*type*/, std::string* out) {
  codec::PutFixed64(out, value.Pack());
}

void PutValueKey(Duration value, const FieldType& type, std::string* out) {
  PutValueKey(std::int64_t{value.count()}, type, out);
}

}  // namespace

std::string_view Arena::Keep(std::string_view bytes) {
  if (bytes.empty()) return {};
  if (bytes.size() > free_.size()) {
    constexpr std::size_t kLeastBlock = std::size_t{4} << 10;
    constexpr std::size_t kMostBlock = std::size_t{64} << 10;
    const std::size_t size = std::max(bytes.size(), std::clamp(bytes_, kLeastBlock, kMostBlock));
    blocks_.push_back(std::make_unique_for_overwrite<char[]>(size));
    free_ = {blocks_.back().get(), size};
    bytes_ += size;
  }
  const std::string_view kept(free_.data(), bytes.size());
  std::memcpy(free_.data(), bytes.data(), bytes.size());
  free_ = free_.subspan(bytes.size());
  return kept;
}

void Arena::Clear() { *this = Arena(); }

Column::Column(Kind kind) {
  switch (kind) {
    case Kind::kInt: break;
    case Kind::kReal: values_.emplace<std::vector<double>>(); break;
    case Kind::kDecimal: values_.emplace<std::vector<Decimal>>(); break;
    case Kind::kString: values_.emplace<std::vector<Text>>(); break;
    case Kind::kTime: values_.emplace<std::vector<DateTime>>(); break;
    case Kind::kDuration: values_.emplace<std::vector<Duration>>(); break;
  }
}

void Column::Resize(std::size_t rows) {
  nulls_.resize(rows, 1);
  std::visit([rows](auto& values) { values.resize(rows); }, values_);
}

std::size_t Column::bytes() const {
  return WithValues([](const auto& values) { return values.capacity() * (sizeof values[0] + 1); });
}

void Column::SetFrom(std::size_t row, const Column& other, std::size_t other_row, Arena* arena) {
  if (other.is_null(other_row)) return SetNull(row);
  if (arena != nullptr && kind() == Kind::kString) {
    return Set(row, arena->Keep(other.values<Text>()[other_row]));
  }
  other.WithValues([&](const auto& values) { Set(row, values[other_row]); });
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

Table::Table(std::span<const FieldType> types) {
  for (const FieldType& type : types) columns.emplace_back(type.kind);
}

std::size_t Table::bytes() const {
  std::size_t sum = texts.bytes();
  for (const Column& column : columns) sum += column.bytes();
  return sum;
}

Rows FirstRows(std::size_t count, std::vector<std::uint32_t>* numbers) {
  while (numbers->size() < count) numbers->push_back(static_cast<std::uint32_t>(numbers->size()));
  return {numbers->data(), count};
}

}  // namespace rutile::cop
