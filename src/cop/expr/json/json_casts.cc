// The CAST functions to and from JSON.
#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <bit>

#include "codec/integers.h"
#include "cop/expr/cast/casts.h"
#include "cop/expr/cast/number_text.h"
#include "cop/expr/json/json_function.h"
#include "cop/expr/json/parser.h"
#include "cop/expr/json/printer.h"
#include "cop/expr/signatures.h"
#include "cop/expr/time/conversions.h"
#include "cop/types/ascii.h"

namespace rutile::cop {
namespace {

// --- Casts to JSON.

// Returns a number, a date or a duration in the batch's arena.
Json JsonOfBits(const Function& call, JsonType type, std::uint64_t bits) {
  // A duration is followed by its fsp, which is always six.
  std::array<char, 12> body = {0, 0, 0, 0, 0, 0, 0, 0, 6, 0, 0, 0};
  codec::EncodeFixed64(body.data(), bits);
  const std::size_t size = type == JsonType::kDuration ? body.size() : sizeof bits;
  return call.context().arena().Copy(Json(type, {body.data(), size}));
}

std::optional<Json> CastIntAsJson(const Function& call, const Int& bits) {
  const FieldType& from = call.argument_type(0);
  if (from.is_boolean) return Json::Boolean(bits != 0);
  const bool is_unsigned = from.is_unsigned || from.sql == SqlType::kYear;
  return JsonOfBits(call, is_unsigned ? JsonType::kUnsigned : JsonType::kInt,
                    static_cast<std::uint64_t>(bits));
}

std::optional<Json> CastRealAsJson(const Function& call, const double& real) {
  return JsonOfBits(call, JsonType::kDouble, std::bit_cast<std::uint64_t>(real));
}

std::optional<Json> CastDecimalAsJson(const Function& call, const Decimal& number) {
  return CastRealAsJson(call, number.ToDouble());
}

std::optional<Json> CastTimeAsJson(const Function& call, const DateTime& time) {
  JsonType type = JsonType::kDateTime;
  if (time.type() == SqlType::kDate) type = JsonType::kDate;
  if (time.type() == SqlType::kTimestamp) type = JsonType::kTimestamp;
  // The lowest four bits hold the type and the fsp, which JSON does not keep there.
  return JsonOfBits(call, type, time.bits() >> 4 << 4);
}

std::optional<Json> CastDurationAsJson(const Function& call, const Duration& duration) {
  return JsonOfBits(call, JsonType::kDuration, static_cast<std::uint64_t>(duration.count()));
}

// A binary string becomes an opaque value. Other strings are parsed, unless they are to become a
// value inside a document or an operand of a comparison.
std::optional<Json> CastStringAsJson(JsonRow& row) {
  const std::optional<StringRef> text = row.argument<StringRef>(0);
  if (!text) return std::nullopt;
  const FieldType& from = row.call().argument_type(0);
  if (from.is_binary) {
    const bool is_padded = from.sql == SqlType::kChar && from.length > 0;
    row.writer().AddOpaque(from.sql, *text,
                           is_padded ? static_cast<std::size_t>(from.length) : text->size());
  } else if (row.call().type().parses_to_json) {
    return ParseJson(*text, row.writer());
  } else {
    row.writer().AddString(*text);
  }
  return row.writer().Finish();
}

// --- Casts from JSON.

std::optional<Json> CastJsonAsJson(const Function& /*call*/, const Json& json) { return json; }

std::optional<StringRef> CastJsonAsString(JsonRow& row) {
  const std::optional<Json> json = row.argument<Json>(0);
  if (!json) return std::nullopt;
  return TruncateString(row.call(), row.context().CopyString(row.Print(*json)));
}

bool IsJsonDate(const Json& json) {
  return json.type() == JsonType::kDate || json.type() == JsonType::kDateTime ||
         json.type() == JsonType::kTimestamp;
}

// Reports a value that has no meaning as `type`.
std::nullopt_t RejectJson(const Function& call, std::string_view type, const Json& json) {
  Scratch<char> text(call.context().memory());
  PrintJson(json, text);
  return call.context().HandleTruncation(SqlError::Truncated(type, text.view()));
}

// Returns the number for any value but a double or a string. What is neither an integer nor a
// boolean is reported, and becomes zero.
Int128 JsonToInteger(const Function& call, std::string_view type, const Json& json) {
  if (json.type() == JsonType::kInt) return static_cast<Int>(json.bits());
  if (json.type() == JsonType::kUnsigned) return json.bits();
  if (json.type() != JsonType::kLiteral || json.is_null()) RejectJson(call, type, json);
  return BoolToInt(json.is_true());
}

// Unlike a cast of a SQL string, this rounds a fraction. The first character decides whether the
// range is signed, and the result keeps its bits whatever the target type is.
Int JsonStringToInt(std::string_view given, Context& context) {
  const bool is_signed = given.size() > 1 && given.front() == '-';
  const std::string_view text = TrimSpace(given);
  const Decimal::Outcome parsed = Decimal::Parse(text);
  // The text is checked as that of a real.
  if (parsed.loss != Decimal::Loss::kOverflow) ParseReal(text, context);
  const Int128 whole = parsed.value.Rounded(0).ToInteger();
  const Int128 nearest =
      is_signed ? std::max<Int128>(whole, INT64_MIN) : std::clamp<Int128>(whole, 0, UINT64_MAX);
  if (nearest != whole) {
    context.HandleTruncation(SqlError::OutOfRange(is_signed ? "BIGINT" : "BIGINT UNSIGNED", text));
  }
  return static_cast<Int>(nearest);
}

std::optional<Int> CastJsonAsInt(const Function& call, const Json& json) {
  if (json.type() == JsonType::kDouble) return CastRealAsInt(call, json.ToDouble());
  if (json.type() == JsonType::kString) return JsonStringToInt(json.string(), call.context());
  const Int128 whole = JsonToInteger(call, "INTEGER", json);
  Int128 kept = call.type().is_unsigned ? whole : std::min<Int128>(whole, INT64_MAX);
  if (call.type().is_unsigned && call.context().session().clamps_negative_to_unsigned()) {
    kept = std::max<Int128>(whole, 0);
  }
  if (kept != whole) {
    call.context().HandleTruncation(
        {.code = 1690, .message = fmt::format("constant {} overflows bigint", whole)});
  }
  return static_cast<Int>(kept);
}

std::optional<double> CastJsonAsReal(const Function& call, const Json& json) {
  if (json.type() == JsonType::kDouble) return json.ToDouble();
  if (json.type() == JsonType::kString) return ParseReal(json.string(), call.context());
  return static_cast<double>(JsonToInteger(call, "FLOAT", json));
}

// Unlike a cast of a SQL string, this has a code of its own for a number that loses its end.
std::optional<Decimal> JsonTextToDecimal(const Function& call, std::string_view text) {
  const Decimal::Outcome parsed = Decimal::Parse(TrimSpace(text));
  const std::size_t digit = text.find_first_not_of(" \t+-.");
  const bool has_number = digit < text.size() && ascii::IsDigit(text[digit]);
  if (parsed.loss != Decimal::Loss::kTruncated || !has_number)
    return CastStringAsDecimal(call, text);
  // TiDB does not fill in this message.
  call.context().HandleTruncation(
      {.code = 1265, .message = "Data truncated for column '%s' at row %d"});
  return CastDecimalAsDecimal(call, parsed.value);
}

std::optional<Decimal> CastJsonAsDecimal(const Function& call, const Json& json) {
  if (json.type() == JsonType::kDouble) return JsonTextToDecimal(call, FormatReal(json.ToDouble()));
  if (json.type() == JsonType::kString) return JsonTextToDecimal(call, json.string());
  return CastDecimalAsDecimal(call, Decimal(JsonToInteger(call, "DECIMAL", json)));
}

// In this cast and the next, a datetime is not rounded to the precision of the result type.
std::optional<DateTime> CastJsonAsTime(const Function& call, const Json& json) {
  const FieldType& type = call.type();
  if (IsJsonDate(json)) {
    return DateTime(CivilOfJson(json), type.sql, json.type() == JsonType::kDate ? 0 : type.scale);
  }
  if (json.type() == JsonType::kDuration) {
    return DurationToDateTime(DurationOfJson(json), type, call.context());
  }
  if (json.type() != JsonType::kString) {
    return RejectJson(call, type.sql == SqlType::kDate ? "date" : "datetime", json);
  }
  const std::optional<StringRef> text = UnquoteJson(json.string(), call.context());
  return text ? StringToDateTime(*text, type, call.context()) : std::nullopt;
}

std::optional<Duration> CastJsonAsDuration(const Function& call, const Json& json) {
  const int fsp = call.type().scale;
  if (json.type() == JsonType::kDuration) return DurationOfJson(json);
  if (IsJsonDate(json)) {
    return DateTime(CivilOfJson(json), SqlType::kDateTime, fsp).time_of_day();
  }
  if (json.type() != JsonType::kString) return RejectJson(call, "time", json);
  const std::optional<StringRef> text = UnquoteJson(json.string(), call.context());
  if (!text) return std::nullopt;
  return StringToDuration(*text, fsp, call.context()).value_or(Duration());
}

}  // namespace

void AddJsonCasts(Signatures* all) {
  AddEachCast<CastIntAsJson, CastRealAsJson, CastDecimalAsJson, CastTimeAsJson, CastDurationAsJson>(
      all);
  AddEachCast<CastJsonAsInt, CastJsonAsReal, CastJsonAsDecimal, CastJsonAsTime, CastJsonAsDuration,
              CastJsonAsJson>(all);
  all->Add<JsonFunction<CastStringAsJson, kOneString>>(tipb::CastStringAsJson, "cast");
  all->Add<JsonFunction<CastJsonAsString, kOneJson>>(tipb::CastJsonAsString, "cast");
}

}  // namespace rutile::cop
