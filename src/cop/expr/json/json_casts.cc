// The CAST functions to and from JSON.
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
  return JsonOfBits(call, from.is_unsigned ? JsonType::kUnsigned : JsonType::kInt,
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
  return JsonOfBits(call, type, time.bits());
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

// As in TiKV, the length of the result type is ignored.
std::optional<StringRef> CastJsonAsString(JsonRow& row) {
  const std::optional<Json> json = row.argument<Json>(0);
  if (!json) return std::nullopt;
  return row.context().CopyString(row.Print(*json));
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
// literal is reported, and becomes zero.
Int128 JsonToInteger(const Function& call, std::string_view type, const Json& json) {
  if (json.type() == JsonType::kInt) return static_cast<Int>(json.bits());
  if (json.type() == JsonType::kUnsigned) return json.bits();
  if (json.type() != JsonType::kLiteral) RejectJson(call, type, json);
  return BoolToInt(json.is_true());
}

// Unlike a cast of a SQL string, this rounds a fraction.
Int JsonStringToInt(std::string_view given, bool is_signed, Context& context) {
  const std::string_view text = TrimSpace(given);
  const Decimal::Outcome parsed = Decimal::Parse(text);
  // The text is checked as that of a real.
  if (parsed.loss != Decimal::Loss::kOverflow) ParseReal(text, context);
  const Int128 whole = parsed.value.Rounded(0).ToInteger();
  const Int128 nearest = is_signed ? std::clamp<Int128>(whole, INT64_MIN, INT64_MAX)
                                   : std::clamp<Int128>(whole, 0, UINT64_MAX);
  if (nearest != whole) {
    context.HandleTruncation(SqlError::OutOfRange(is_signed ? "BIGINT" : "BIGINT UNSIGNED", text));
  }
  return static_cast<Int>(nearest);
}

std::optional<Int> CastJsonAsInt(const Function& call, const Json& json) {
  if (json.type() == JsonType::kDouble) return CastRealAsInt(call, json.ToDouble());
  if (json.type() == JsonType::kString) {
    return JsonStringToInt(json.string(), !call.type().is_unsigned, call.context());
  }
  return static_cast<Int>(JsonToInteger(call, "INTEGER", json));
}

std::optional<double> CastJsonAsReal(const Function& call, const Json& json) {
  if (json.type() == JsonType::kDouble) return json.ToDouble();
  if (json.type() == JsonType::kString) return ParseReal(json.string(), call.context());
  return static_cast<double>(JsonToInteger(call, "FLOAT", json));
}

// As in TiKV, an integer goes through a double, and a string with any fault becomes zero.
std::optional<Decimal> CastJsonAsDecimal(const Function& call, const Json& json) {
  if (json.type() != JsonType::kString) {
    return CastStringAsDecimal(call, FormatReal(*CastJsonAsReal(call, json)));
  }
  const std::optional<Decimal::Outcome> parsed = ParseDecimal(json.string());
  if (parsed && parsed->loss == Decimal::Loss::kNone)
    return CastDecimalAsDecimal(call, parsed->value);
  call.context().HandleTruncation(
      {.code = 1105, .message = SqlError::Truncated("DECIMAL", json.string()).message});
  return CastDecimalAsDecimal(call, Decimal());
}

// TiKV replaces the escape sequences in a string once more before it parses a time.
StringRef TimeTextOfJson(const Json& json, Context& context) {
  return UnescapeJson(json.string(), context.arena()).value_or(json.string());
}

// A datetime is not rounded to the precision of the result type.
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
  return JsonStringToDateTime(TimeTextOfJson(json, call.context()), type, call.context());
}

std::optional<Duration> CastJsonAsDuration(const Function& call, const Json& json) {
  const int fsp = call.type().scale;
  if (json.type() == JsonType::kDuration) return DurationOfJson(json);
  if (IsJsonDate(json)) {
    return RoundDuration(DateTime(CivilOfJson(json), SqlType::kDateTime, fsp).time_of_day(), fsp);
  }
  if (json.type() != JsonType::kString) return RejectJson(call, "time", json);
  return StringToDuration(TimeTextOfJson(json, call.context()), fsp, call.context());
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
