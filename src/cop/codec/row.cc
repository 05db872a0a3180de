#include "cop/codec/row.h"

#include <algorithm>
#include <bit>
#include <cstring>

namespace rutile::cop {
namespace {

static_assert(std::endian::native == std::endian::little, "as rows and chunks are");

constexpr char kSecondFormat = '\x80';
constexpr std::size_t kRowHeaderBytes = 6;
// A table of TiDB has at most 4,096 columns.
constexpr std::size_t kMaxRowDatums = 8192;

template <class Number>
Number LoadNumber(const char* bytes) {
  Number number = 0;
  std::memcpy(&number, bytes, sizeof number);
  return number;
}

// In as few bytes as it takes.
template <class Signed>
std::int64_t LoadShortNumber(const char* bytes, bool is_signed) {
  if (is_signed) return LoadNumber<Signed>(bytes);
  return LoadNumber<std::make_unsigned_t<Signed>>(bytes);
}

bool SetRowValue(std::string_view bytes, const Cell& cell) {
  const FieldType& type = cell.type;
  if (type.kind == Kind::kString) return cell.SetBytes(bytes);
  if (type.kind == Kind::kDecimal) return cell.SetDecimal(bytes);
  if (type.kind == Kind::kReal) {
    return bytes.size() == sizeof(double) && cell.SetReal(DecodeSortedReal(bytes.data()));
  }
  const bool is_signed = type.kind == Kind::kDuration || type.sql == SqlType::kYear ||
                         (type.kind == Kind::kInt && !type.is_unsigned && !type.is_hybrid());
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
  has_datums_ = !bytes.starts_with(kSecondFormat);
  if (has_datums_) return OpenDatums(bytes);
  if (bytes.size() < kRowHeaderBytes) return false;
  is_large_ = (bytes[1] & 1) != 0;
  values_ = LoadNumber<std::uint16_t>(&bytes[2]);
  nulls_ = LoadNumber<std::uint16_t>(&bytes[4]);
  const std::size_t ends = kRowHeaderBytes + (values_ + nulls_) * (is_large_ ? 4 : 1);
  const std::size_t data = ends + values_ * (is_large_ ? 4 : 2);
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
    const std::optional<std::string_view> id_datum = TakeDatum(&bytes);
    const std::optional<std::int64_t> id = id_datum ? IntOfDatum(*id_datum) : std::nullopt;
    const std::optional<std::string_view> value = TakeDatum(&bytes);
    if (!id || !value || datums_.size() == kMaxRowDatums) return false;
    datums_.emplace_back(*id, *value);
  }
  return true;
}

std::optional<std::size_t> Row::FindId(std::int64_t id, std::size_t begin, std::size_t end) const {
  // Most rows have the ids 1, 2, 3 and so on: the first look is where that would put it.
  for (std::size_t middle = std::max(begin, std::min(static_cast<std::size_t>(id) - 1, end - 1));
       begin < end; middle = (begin + end) / 2) {
    const std::int64_t there = is_large_ ? LoadNumber<std::uint32_t>(ids_ + 4 * middle)
                                         : LoadNumber<std::uint8_t>(ids_ + middle);
    if (there == id) return middle;
    if (there < id) {
      begin = middle + 1;
    } else {
      end = middle;
    }
  }
  return std::nullopt;
}

std::size_t Row::EndOfValue(std::size_t place) const {
  return is_large_ ? LoadNumber<std::uint32_t>(ends_ + 4 * place)
                   : LoadNumber<std::uint16_t>(ends_ + 2 * place);
}

Row::Found Row::Read(std::int64_t id, const Cell& cell) const {
  if (has_datums_) {
    const auto found = std::ranges::find(datums_, id, &decltype(datums_)::value_type::first);
    if (found == datums_.end()) return Found::kAbsent;
    return cell.SetDatum(found->second) ? Found::kValue : Found::kDamaged;
  }
  if (const std::optional<std::size_t> place = FindId(id, 0, values_)) {
    const std::size_t begin = *place == 0 ? 0 : EndOfValue(*place - 1);
    const std::size_t end = EndOfValue(*place);
    const bool is_read =
        begin <= end && end <= data_.size() && SetRowValue(data_.substr(begin, end - begin), cell);
    return is_read ? Found::kValue : Found::kDamaged;
  }
  if (!FindId(id, values_, values_ + nulls_)) return Found::kAbsent;
  cell.column.SetNull(cell.row);
  return Found::kValue;
}

}  // namespace rutile::cop
