#include "cop/codec/row.h"

#include <algorithm>
#include <bit>
#include <cstring>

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
  switch (bytes.size()) {
    case 1: return cell.SetNumber(LoadShortNumber<std::int8_t>(bytes.data(), is_signed));
    case 2: return cell.SetNumber(LoadShortNumber<std::int16_t>(bytes.data(), is_signed));
    case 4: return cell.SetNumber(LoadShortNumber<std::int32_t>(bytes.data(), is_signed));
    case 8: return cell.SetNumber(LoadNumber<std::int64_t>(bytes.data()));
    default: return false;
  }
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

std::optional<std::size_t> Row::FindId(std::int64_t id, std::size_t begin, std::size_t end) const {
  // This is a binary search. Most rows have the ids 1, 2, 3 and so on, so the first probe is at
  // position id - 1.
  for (std::size_t middle = std::max(begin, std::min(static_cast<std::size_t>(id) - 1, end - 1));
       begin < end; middle = (begin + end) / 2) {
    const std::int64_t middle_id = is_large_ ? LoadNumber<std::uint32_t>(ids_ + 4 * middle)
                                             : LoadNumber<std::uint8_t>(ids_ + middle);
    if (middle_id == id) return middle;
    if (middle_id < id) {
      begin = middle + 1;
    } else {
      end = middle;
    }
  }
  return std::nullopt;
}

std::size_t Row::EndOfValue(std::size_t index) const {
  return is_large_ ? LoadNumber<std::uint32_t>(ends_ + 4 * index)
                   : LoadNumber<std::uint16_t>(ends_ + 2 * index);
}

Row::ReadResult Row::Read(std::int64_t id, const Cell& cell) const {
  if (is_v1_) {
    const auto found = std::ranges::find(datums_, id, &decltype(datums_)::value_type::first);
    if (found == datums_.end()) return ReadResult::kAbsent;
    return cell.SetDatum(found->second) ? ReadResult::kValue : ReadResult::kCorrupt;
  }
  if (const std::optional<std::size_t> index = FindId(id, 0, value_count_)) {
    const std::size_t begin = *index == 0 ? 0 : EndOfValue(*index - 1);
    const std::size_t end = EndOfValue(*index);
    const bool is_read =
        begin <= end && end <= data_.size() && SetRowValue(data_.substr(begin, end - begin), cell);
    return is_read ? ReadResult::kValue : ReadResult::kCorrupt;
  }
  if (!FindId(id, value_count_, value_count_ + null_count_)) return ReadResult::kAbsent;
  cell.column.SetNull(cell.row);
  return ReadResult::kValue;
}

}  // namespace rutile::cop
