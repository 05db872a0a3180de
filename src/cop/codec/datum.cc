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

// Reads bytes that are preceded by their length as a signed varint.
std::string_view ConsumeCompactBytes(codec::Reader& reader) {
  return reader.Raw(static_cast<std::size_t>(Unzigzag(reader.Varint())));
}

// Skips a value that `consume` decodes. Returns false if it is malformed.
template <class Consume>
bool SkipValue(codec::Reader& reader, Consume consume) {
  std::string_view rest = reader.rest();
  if (!consume(&rest)) return false;
  reader = codec::Reader(rest);
  return true;
}

// Sets a cell to a copy of the JSON value or vector that `bytes` encodes.
template <class T>
bool SetEncoded(const Cell& cell, std::string_view bytes) {
  const std::optional<T> value = T::Consume(&bytes);
  if (!value || !bytes.empty()) return false;
  cell.column.Set(cell.row, cell.context.arena().Copy(*value));
  return true;
}

DateTime WithCivil(DateTime time, const Civil& civil) { return {civil, time.type(), time.fsp()}; }

void PutFlag(DatumFlag flag, std::string* out) { out->push_back(static_cast<char>(flag)); }

// Appends the datum for a non-NULL value of any EvalType.
struct DatumWriter {
  const FieldType& type;
  const TimeZone& zone;
  std::string* out;

  void operator()(std::int64_t value) const {
    const bool is_unsigned = type.is_unsigned || type.is_hybrid();
    PutFlag(is_unsigned ? DatumFlag::kUvarint : DatumFlag::kVarint, out);
    codec::PutVarint(out, is_unsigned ? static_cast<std::uint64_t>(value) : Zigzag(value));
  }
  void operator()(double value) const {
    PutFlag(DatumFlag::kReal, out);
    const auto bits = std::bit_cast<std::uint64_t>(value);
    codec::PutBigEndian64(out, value >= 0 ? bits | kSignBit : ~bits);
  }
  void operator()(const Decimal& value) const {
    PutFlag(DatumFlag::kDecimal, out);
    // Encode with the column's precision, because TiDB uses sampled datums as keys without
    // re-encoding them.
    PutDecimal(value, value.scale() == type.scale ? type.length - type.scale : 0, out);
  }
  void operator()(StringRef value) const {
    PutFlag(DatumFlag::kCompactBytes, out);
    codec::PutVarint(out, Zigzag(std::ssize(value)));
    out->append(value);
  }
  void operator()(DateTime value) const {
    if (type.sql == SqlType::kTimestamp) value = WithCivil(value, zone.ToUtc(value.civil()));
    PutFlag(DatumFlag::kComparableUint, out);
    codec::PutBigEndian64(out, value.Pack());
  }
  void operator()(Duration value) const {
    PutFlag(DatumFlag::kDuration, out);
    PutComparableInt(value.count(), out);
  }
  void operator()(const Json& value) const {
    PutFlag(DatumFlag::kJson, out);
    value.Encode(out);
  }
  void operator()(Vector value) const {
    PutFlag(DatumFlag::kVector, out);
    value.Encode(out);
  }
};

}  // namespace

void PutComparableInt(std::int64_t value, std::string* out) {
  codec::PutBigEndian64(out, static_cast<std::uint64_t>(value) ^ kSignBit);
}

double DecodeComparableReal(const char* bytes) {
  const std::uint64_t bits = codec::DecodeBigEndian64(bytes);
  return std::bit_cast<double>((bits & kSignBit) != 0 ? bits ^ kSignBit : ~bits);
}

std::optional<std::string_view> ConsumeDatum(std::string_view* input) {
  codec::Reader reader(*input);
  bool is_valid = true;
  switch (static_cast<DatumFlag>(reader.Fixed8())) {
    case DatumFlag::kNull: break;
    case DatumFlag::kComparableBytes:
      // The bytes come in groups of eight, each followed by a marker that is 0xff if more follow.
      while (reader.Raw(9).ends_with('\xff')) continue;
      break;
    case DatumFlag::kCompactBytes: ConsumeCompactBytes(reader); break;
    case DatumFlag::kComparableInt:
    case DatumFlag::kComparableUint:
    case DatumFlag::kReal:
    case DatumFlag::kDuration: reader.Fixed64(); break;
    case DatumFlag::kVarint:
    case DatumFlag::kUvarint: reader.Varint(); break;
    case DatumFlag::kJson: is_valid = SkipValue(reader, Json::Consume); break;
    case DatumFlag::kVector: is_valid = SkipValue(reader, Vector::Consume); break;
    case DatumFlag::kDecimal: is_valid = SkipValue(reader, ConsumeDecimal); break;
    default: return std::nullopt;
  }
  if (!is_valid || !reader.ok()) return std::nullopt;
  const std::string_view datum = input->substr(0, input->size() - reader.rest().size());
  *input = reader.rest();
  return datum;
}

std::optional<std::int64_t> DecodeIntDatum(std::string_view datum) {
  codec::Reader reader(datum);
  switch (static_cast<DatumFlag>(reader.Fixed8())) {
    case DatumFlag::kComparableInt:
    case DatumFlag::kDuration: return static_cast<std::int64_t>(reader.BigEndian64() ^ kSignBit);
    case DatumFlag::kComparableUint: return static_cast<std::int64_t>(reader.BigEndian64());
    case DatumFlag::kVarint: return Unzigzag(reader.Varint());
    case DatumFlag::kUvarint: return static_cast<std::int64_t>(reader.Varint());
    default: return std::nullopt;
  }
}

bool Cell::SetDatum(std::string_view datum) const {
  std::string_view body = datum.substr(1);
  switch (static_cast<DatumFlag>(datum.front())) {
    case DatumFlag::kNull: column.SetNull(row); return true;
    case DatumFlag::kComparableBytes: {
      const std::optional<std::string> bytes = codec::DecodeMemcomparable(&body);
      return bytes && SetBytes(*bytes);
    }
    case DatumFlag::kCompactBytes: {
      codec::Reader reader(body);
      return SetBytes(ConsumeCompactBytes(reader));
    }
    case DatumFlag::kReal: return SetReal(DecodeComparableReal(body.data()));
    case DatumFlag::kDecimal: return SetDecimal(body);
    case DatumFlag::kJson:
    case DatumFlag::kVector: return SetBytes(body);
    default: return SetNumber(DecodeIntDatum(datum).value_or(0));
  }
}

bool Cell::SetTime(std::int64_t number) const {
  switch (type.eval_type) {
    case EvalType::kDuration: column.Set(row, Duration(number)); return true;
    case EvalType::kDateTime: {
      DateTime time = DateTime::Unpack(static_cast<std::uint64_t>(number), type.sql, type.scale);
      const TimeZone& zone = context.session().zone;
      if (type.sql == SqlType::kTimestamp && !zone.is_utc()) {
        time = WithCivil(time, zone.FromUtc(time.civil()));
      }
      column.Set(row, time);
      return true;
    }
    default: return false;
  }
}

bool Cell::SetReal(double real) const {
  if (type.eval_type != EvalType::kReal) return false;
  column.Set(row, type.sql == SqlType::kFloat ? double{static_cast<float>(real)} : real);
  return true;
}

bool Cell::SetDecimal(std::string_view input) const {
  std::optional<Decimal> number = ConsumeDecimal(&input);
  if (!number || type.eval_type != EvalType::kDecimal) return false;
  // The column may have had a larger scale when the row was written.
  if (type.scale >= 0 && number->scale() > type.scale) *number = number->Rounded(type.scale);
  column.Set(row, *number);
  return true;
}

bool Cell::SetBytes(std::string_view bytes) const {
  if (type.eval_type == EvalType::kJson) return SetEncoded<Json>(*this, bytes);
  if (type.eval_type == EvalType::kVector) return SetEncoded<Vector>(*this, bytes);
  if (type.eval_type != EvalType::kString) return false;
  column.Set(row, context.arena().CopyString(bytes));
  return true;
}

void PutDatum(const Column& column, std::size_t row, const FieldType& type, const TimeZone& zone,
              std::string* out) {
  if (column.is_null(row)) return PutFlag(DatumFlag::kNull, out);
  const DatumWriter write{.type = type, .zone = zone, .out = out};
  column.WithValues([&](const auto& values) { write(values[row]); });
}

}  // namespace rutile::cop
