#include "cop/codec/datum.h"

#include <bit>

#include "codec/integers.h"
#include "codec/memcomparable.h"
#include "cop/codec/decimal_formats.h"

namespace rutile::cop {
namespace {

constexpr std::uint64_t kSignBit = std::uint64_t{1} << 63;

std::int64_t Unzigzag(std::uint64_t bits) {
  return static_cast<std::int64_t>(bits >> 1 ^ (0 - (bits & 1)));
}

std::uint64_t Zigzag(std::int64_t value) {
  return static_cast<std::uint64_t>(value) << 1 ^ static_cast<std::uint64_t>(value >> 63);
}

// With their number in front, signed.
std::string_view TakeCountedBytes(codec::Reader& reader) {
  return reader.Raw(static_cast<std::size_t>(Unzigzag(reader.Varint())));
}

void SkipJson(codec::Reader& reader) {
  switch (reader.Fixed8()) {
    case 1:  // An object, an array: how many elements, and the size of it all.
    case 3:
      reader.Fixed32();
      reader.Raw(std::size_t{reader.Fixed32()} - 8);
      return;
    case 4: reader.Fixed8(); return;  // null, true, false
    case 12: reader.Bytes(); return;  // A string.
    case 13:                          // Bytes of another type.
      reader.Fixed8();
      reader.Bytes();
      return;
    case 17: reader.Raw(12); return;  // A TIME and its digits.
    default: reader.Fixed64();        // Numbers and dates.
  }
}

DateTime MovedTo(DateTime time, const Civil& civil) { return {civil, time.type(), time.digits()}; }

void PutFlag(DatumFlag flag, std::string* out) { out->push_back(static_cast<char>(flag)); }

struct DatumWriter {
  const FieldType& type;
  const TimeZone& zone;
  std::string* out;

  void operator()(std::int64_t value) const {
    const bool is_unsigned = type.is_unsigned || type.is_hybrid();
    PutFlag(is_unsigned ? DatumFlag::kUnsigned : DatumFlag::kInt, out);
    codec::PutVarint(out, is_unsigned ? static_cast<std::uint64_t>(value) : Zigzag(value));
  }
  void operator()(double value) const {
    PutFlag(DatumFlag::kReal, out);
    const auto bits = std::bit_cast<std::uint64_t>(value);
    codec::PutBigEndian64(out, value >= 0 ? bits | kSignBit : ~bits);
  }
  void operator()(const Decimal& value) const {
    PutFlag(DatumFlag::kDecimal, out);
    // As wide as its column: TiDB makes keys of sampled values as they come.
    PutDecimal(value, value.scale() == type.scale ? type.length - type.scale : 0, out);
  }
  void operator()(Text value) const {
    if (type.is_opaque()) {
      PutFlag(type.sql == SqlType::kJson ? DatumFlag::kJson : DatumFlag::kVector, out);
    } else {
      PutFlag(DatumFlag::kBytes, out);
      codec::PutVarint(out, Zigzag(std::ssize(value)));
    }
    out->append(value);
  }
  void operator()(DateTime value) const {
    if (type.sql == SqlType::kTimestamp) value = MovedTo(value, zone.ToUtc(value.civil()));
    PutFlag(DatumFlag::kSortedUnsigned, out);
    codec::PutBigEndian64(out, value.Pack());
  }
  void operator()(Duration value) const {
    PutFlag(DatumFlag::kDuration, out);
    codec::PutBigEndian64(out, static_cast<std::uint64_t>(value.count()) ^ kSignBit);
  }
};

}  // namespace

std::int64_t DecodeSortedInt(const char* bytes) {
  return static_cast<std::int64_t>(codec::DecodeBigEndian64(bytes) ^ kSignBit);
}

double DecodeSortedReal(const char* bytes) {
  const std::uint64_t bits = codec::DecodeBigEndian64(bytes);
  return std::bit_cast<double>((bits & kSignBit) != 0 ? bits ^ kSignBit : ~bits);
}

std::optional<std::string_view> TakeDatum(std::string_view* input) {
  codec::Reader reader(*input);
  switch (static_cast<DatumFlag>(reader.Fixed8())) {
    case DatumFlag::kNull: break;
    case DatumFlag::kSortedBytes:
      // Groups of eight, each with a byte that says whether it is full.
      while (reader.Raw(9).ends_with('\xff')) continue;
      break;
    case DatumFlag::kBytes: TakeCountedBytes(reader); break;
    case DatumFlag::kSortedInt:
    case DatumFlag::kSortedUnsigned:
    case DatumFlag::kReal:
    case DatumFlag::kDuration: reader.Fixed64(); break;
    case DatumFlag::kInt:
    case DatumFlag::kUnsigned: reader.Varint(); break;
    case DatumFlag::kJson: SkipJson(reader); break;
    case DatumFlag::kVector: reader.Raw(reader.Fixed32() * sizeof(float)); break;
    case DatumFlag::kDecimal: {
      std::string_view rest = reader.rest();
      if (!TakeDecimal(&rest)) return std::nullopt;
      reader = codec::Reader(rest);
      break;
    }
    default: return std::nullopt;
  }
  if (!reader.ok()) return std::nullopt;
  const std::string_view datum = input->substr(0, input->size() - reader.rest().size());
  *input = reader.rest();
  return datum;
}

std::optional<std::int64_t> IntOfDatum(std::string_view datum) {
  codec::Reader reader(datum);
  switch (static_cast<DatumFlag>(reader.Fixed8())) {
    case DatumFlag::kSortedInt:
    case DatumFlag::kDuration: return static_cast<std::int64_t>(reader.BigEndian64() ^ kSignBit);
    case DatumFlag::kSortedUnsigned: return static_cast<std::int64_t>(reader.BigEndian64());
    case DatumFlag::kInt: return Unzigzag(reader.Varint());
    case DatumFlag::kUnsigned: return static_cast<std::int64_t>(reader.Varint());
    default: return std::nullopt;
  }
}

bool Cell::SetDatum(std::string_view datum) const {
  std::string_view body = datum.substr(1);
  switch (static_cast<DatumFlag>(datum.front())) {
    case DatumFlag::kNull: column.SetNull(row); return true;
    case DatumFlag::kSortedBytes: {
      const std::optional<std::string> bytes = codec::TakeMemcomparable(&body);
      return bytes && SetBytes(*bytes);
    }
    case DatumFlag::kBytes: {
      codec::Reader reader(body);
      return SetBytes(TakeCountedBytes(reader));
    }
    case DatumFlag::kReal: return SetReal(DecodeSortedReal(body.data()));
    case DatumFlag::kDecimal: return SetDecimal(body);
    case DatumFlag::kJson:
    case DatumFlag::kVector: return SetBytes(body);
    default: return SetNumber(IntOfDatum(datum).value_or(0));
  }
}

bool Cell::SetNumber(std::int64_t number) const {
  switch (type.kind) {
    case Kind::kInt: column.Set(row, number); return true;
    case Kind::kDuration: column.Set(row, Duration(number)); return true;
    case Kind::kTime: {
      DateTime time = DateTime::Unpack(static_cast<std::uint64_t>(number), type.sql, type.scale);
      const TimeZone& zone = context.session().zone;
      if (type.sql == SqlType::kTimestamp && !zone.is_utc()) {
        time = MovedTo(time, zone.FromUtc(time.civil()));
      }
      column.Set(row, time);
      return true;
    }
    default: return false;
  }
}

bool Cell::SetReal(double real) const {
  if (type.kind != Kind::kReal) return false;
  column.Set(row, type.sql == SqlType::kFloat ? double{static_cast<float>(real)} : real);
  return true;
}

bool Cell::SetDecimal(std::string_view input) const {
  const std::optional<Decimal> number = TakeDecimal(&input);
  if (!number || type.kind != Kind::kDecimal) return false;
  // The column may have had more digits when the row was written.
  const bool is_longer = type.scale >= 0 && number->scale() > type.scale;
  column.Set(row, is_longer ? number->Rounded(type.scale) : *number);
  return true;
}

bool Cell::SetBytes(std::string_view bytes) const {
  if (type.kind != Kind::kString) return false;
  column.Set(row, context.texts().Keep(bytes));
  return true;
}

void PutDatum(const Column& column, std::size_t row, const FieldType& type, const TimeZone& zone,
              std::string* out) {
  if (column.is_null(row)) return PutFlag(DatumFlag::kNull, out);
  const DatumWriter write{.type = type, .zone = zone, .out = out};
  column.WithValues([&](const auto& values) { write(values[row]); });
}

}  // namespace rutile::cop
