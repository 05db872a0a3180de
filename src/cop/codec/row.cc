#include "cop/codec/row.h"

#include <algorithm>
#include <bit>
#include <cstring>
#include <optional>

namespace rutile::cop {
namespace {

static_assert(std::endian::native == std::endian::little, "rows and chunks are little-endian");

constexpr char kRowFormatV2 = '\x80';
constexpr std::size_t kRowHeaderBytes = 6;
// A table of TiDB has at most 4,096 columns.
constexpr std::size_t kMaxRowDatums = 8192;

template <class Number>
Number LoadNumber(const char* bytes) {
  Number number = 0;
  std::memcpy(&number, bytes, sizeof number);
  return number;
}

// Format v2 stores an integer in the fewest bytes that hold it: 1, 2, 4 or 8.
template <class Signed>
std::int64_t LoadShortNumber(const char* bytes, bool is_signed) {
  if (is_signed) return LoadNumber<Signed>(bytes);
  return LoadNumber<std::make_unsigned_t<Signed>>(bytes);
}

bool SetRowValue(std::string_view bytes, const Cell& cell) {
  const FieldType& type = cell.type;
  if (IsByteView(type.eval_type)) return cell.SetBytes(bytes);
  if (type.eval_type == EvalType::kDecimal) return cell.SetDecimal(bytes);
  if (type.eval_type == EvalType::kReal) {
    return bytes.size() == sizeof(double) && cell.SetReal(DecodeComparableReal(bytes.data()));
  }
  const bool is_signed =
      type.eval_type == EvalType::kDuration || type.sql == SqlType::kYear ||
      (type.eval_type == EvalType::kInt && !type.is_unsigned && !type.is_hybrid());
  std::int64_t number = 0;
  switch (bytes.size()) {
    case 1: number = LoadShortNumber<std::int8_t>(bytes.data(), is_signed); break;
    case 2: number = LoadShortNumber<std::int16_t>(bytes.data(), is_signed); break;
    case 4: number = LoadShortNumber<std::int32_t>(bytes.data(), is_signed); break;
    case 8: number = LoadNumber<std::int64_t>(bytes.data()); break;
    default: return false;
  }
  return cell.SetNumber(number);
}

}  // namespace

bool Row::Open(std::string_view bytes) {
  is_v1_ = !bytes.starts_with(kRowFormatV2);
  if (is_v1_) return OpenDatums(bytes);
  if (bytes.size() < kRowHeaderBytes) return false;
  is_large_ = (bytes[1] & 1) != 0;
  value_count_ = LoadNumber<std::uint16_t>(&bytes[2]);
  null_count_ = LoadNumber<std::uint16_t>(&bytes[4]);
  const std::size_t ends = kRowHeaderBytes + (value_count_ + null_count_) * (is_large_ ? 4 : 1);
  const std::size_t data = ends + value_count_ * (is_large_ ? 4 : 2);
  if (data > bytes.size()) return false;
  ids_ = bytes.data() + kRowHeaderBytes;
  ends_ = bytes.data() + ends;
  data_ = bytes.substr(data);  // A checksum may follow the values.
  return true;
}

bool Row::OpenDatums(std::string_view bytes) {
  datums_.clear();
  if (bytes.size() == 1)
    return bytes.front() == static_cast<char>(DatumFlag::kNull);  // No columns.
  while (!bytes.empty()) {
    const std::optional<std::string_view> id_datum = ConsumeDatum(&bytes);
    const std::optional<std::int64_t> id = id_datum ? DecodeIntDatum(*id_datum) : std::nullopt;
    const std::optional<std::string_view> value = ConsumeDatum(&bytes);
    if (!id || !value || datums_.size() == kMaxRowDatums) return false;
    datums_.emplace_back(*id, *value);
  }
  return true;
}

std::int64_t Row::IdAt(std::size_t index) const {
  return is_large_ ? LoadNumber<std::uint32_t>(ids_ + 4 * index)
                   : LoadNumber<std::uint8_t>(ids_ + index);
}

std::size_t Row::FindId(std::int64_t id, std::size_t begin, std::size_t end) const {
  for (std::size_t low = begin, high = end; low < high;) {
    const std::size_t middle = (low + high) / 2;
    const std::int64_t middle_id = IdAt(middle);
    if (middle_id == id) return middle;
    if (middle_id < id) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return end;
}

std::size_t Row::EndOfValue(std::size_t index) const {
  return is_large_ ? LoadNumber<std::uint32_t>(ends_ + 4 * index)
                   : LoadNumber<std::uint16_t>(ends_ + 2 * index);
}

Row::ReadResult Row::Read(std::int64_t id, const Cell& cell, std::size_t* hint) const {
  if (is_v1_) {
    const auto found = std::ranges::find(datums_, id, &decltype(datums_)::value_type::first);
    if (found == datums_.end()) return ReadResult::kAbsent;
    return cell.SetDatum(found->second) ? ReadResult::kValue : ReadResult::kCorrupt;
  }
  std::size_t& index = *hint;
  if (index >= value_count_ || IdAt(index) != id) index = FindId(id, 0, value_count_);
  if (index < value_count_) {
    const std::size_t begin = index == 0 ? 0 : EndOfValue(index - 1);
    const std::size_t end = EndOfValue(index);
    const bool is_read =
        begin <= end && end <= data_.size() && SetRowValue(data_.substr(begin, end - begin), cell);
    return is_read ? ReadResult::kValue : ReadResult::kCorrupt;
  }
  const std::size_t id_count = value_count_ + null_count_;
  if (FindId(id, value_count_, id_count) == id_count) return ReadResult::kAbsent;
  cell.column.SetNull(cell.row);
  return ReadResult::kValue;
}

std::optional<std::size_t> Row::DatumSize(std::int64_t id, const FieldType& type) const {
  if (is_v1_) {
    const auto found = std::ranges::find(datums_, id, &decltype(datums_)::value_type::first);
    if (found == datums_.end()) return std::nullopt;
    return found->second.size() - 1;
  }
  const std::size_t index = FindId(id, 0, value_count_);
  if (index == value_count_) {
    const std::size_t id_count = value_count_ + null_count_;
    if (FindId(id, value_count_, id_count) == id_count) return std::nullopt;
    return 0;
  }
  if (!IsByteView(type.eval_type) && type.eval_type != EvalType::kDecimal)
    return sizeof(std::int64_t);
  const std::size_t size = EndOfValue(index) - (index == 0 ? 0 : EndOfValue(index - 1));
  if (type.eval_type != EvalType::kString) return size;
  // A string's datum begins with its length, as a signed varint.
  return size + (static_cast<std::size_t>(std::bit_width(2 * size + 1)) + 6) / 7;
}

}  // namespace rutile::cop
