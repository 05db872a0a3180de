// The CAST functions whose result is an integer, a real, a decimal or a string.
#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <cfloat>
#include <charconv>
#include <cmath>
#include <string>

#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

constexpr std::string_view kWhitespace = " \t\n\v\f\r";

std::string_view TrimWhitespace(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(kWhitespace), text.size()));
  return text.substr(0, text.find_last_not_of(kWhitespace) + 1);
}

// Formats `real` without an exponent, using the fewest significant digits that round-trip.
template <class Real>
std::string FormatFixedPoint(Real real) {
  std::array<char, 32> buffer = {};
  const char* end =
      std::to_chars(buffer.begin(), buffer.end(), std::abs(real), std::chars_format::scientific)
          .ptr;
  const std::string_view text(buffer.data(), end);
  const std::size_t e = text.find('e');
  if (e == std::string_view::npos) return std::string(text);
  std::string digits(text.substr(0, e));
  std::erase(digits, '.');
  int exponent = 0;
  std::from_chars(&text[e + 2], end, exponent);
  const auto places = static_cast<std::size_t>(exponent);
  if (text[e + 1] == '-') {
    digits.insert(0, "0." + std::string(places - 1, '0'));
  } else if (places + 1 < digits.size()) {
    digits.insert(places + 1, 1, '.');
  } else {
    digits.resize(places + 1, '0');
  }
  if (std::signbit(real)) digits.insert(0, 1, '-');
  return digits;
}

bool ClampsNegativeToZero(const Function& call) {
  return call.is_in_union() && call.type().is_unsigned;
}

// Returns the value of an integer argument for a cast to another numeric type. A negative value
// that is cast to an unsigned type wraps around, or becomes zero in a UNION.
Int128 CastArgument(const Function& call, Int bits) {
  if (call.argument_type(0).is_unsigned) return static_cast<std::uint64_t>(bits);
  if (!call.type().is_unsigned) return bits;
  return call.is_in_union() && bits < 0 ? 0 : static_cast<std::uint64_t>(bits);
}

Decimal NumberOf(const Function& /*call*/, DateTime time) { return time.ToNumber(); }

Decimal NumberOf(const Function& call, Duration duration) {
  return DurationToNumber(duration, call.argument_type(0).scale);
}

// --- Casts to an integer.

std::optional<Int> CastIntAsInt(const Function& call, const Int& bits) {
  return ClampsNegativeToZero(call) && bits < 0 ? 0 : bits;
}

// Clamps `value` to the range of the call's result type.
Int128 Clamped(const Function& call, Int128 value) {
  return call.type().is_unsigned ? std::clamp<Int128>(value, 0, UINT64_MAX)
                                 : std::clamp<Int128>(value, INT64_MIN, INT64_MAX);
}

std::optional<Int> CastRealAsInt(const Function& call, const double& real) {
  if (ClampsNegativeToZero(call) && real < 0) return 0;
  const auto whole =
      static_cast<Int128>(std::clamp(std::nearbyint(std::isnan(real) ? 0 : real), -1e30, 1e30));
  const Int128 nearest = Clamped(call, whole);
  // A double cannot represent INT64_MAX, so the next higher value counts as in range.
  if (nearest == whole || (whole == nearest + 1 && nearest == INT64_MAX)) {
    return static_cast<Int>(nearest);
  }
  call.context().HandleTruncation(SqlError::OutOfRange("BIGINT", FormatFixedPoint(real)));
  if (whole > 0 || (call.type().is_unsigned && call.context().session().is_insert())) {
    return static_cast<Int>(nearest);
  }
  return static_cast<Int>(std::max<Int128>(whole, INT64_MIN));
}

std::optional<Int> CastDecimalAsInt(const Function& call, const Decimal& number) {
  const Int128 whole = number.Rounded(0).ToInteger();
  const Int128 nearest = Clamped(call, whole);
  if (nearest != whole && !(ClampsNegativeToZero(call) && whole < 0)) {
    call.context().HandleOverflow("DECIMAL", number.ToString());
  }
  return static_cast<Int>(nearest);
}

std::optional<Int> CastStringAsInt(const Function& call, const StringRef& given) {
  const std::string_view text = TrimWhitespace(given);
  const bool is_negative = text.size() > 1 && text.front() == '-';
  if (is_negative && ClampsNegativeToZero(call)) return 0;
  const std::size_t begin = is_negative || text.starts_with('+') ? 1 : 0;
  const std::size_t end = std::min(text.find_first_not_of("0123456789", begin), text.size());
  if (end == begin || end < text.size()) {
    call.context().HandleTruncation(SqlError::Truncated("INTEGER", text));
  }
  Int128 value = 0;
  for (const char digit : text.substr(begin, end - begin)) {
    value = std::min(value * 10 + (digit - '0'), Int128{UINT64_MAX} + 1);
  }
  if (is_negative) value = -value;
  // A value that fits in 64 bits keeps its bits, even if that changes its sign.
  const Int128 kept = std::clamp<Int128>(value, INT64_MIN, UINT64_MAX);
  if (kept != value) {
    call.context().HandleOverflow("INTEGER", text);
  } else if (is_negative && call.type().is_unsigned) {
    call.context().Warn(
        {.code = 8031,
         .message = "Cast to unsigned converted negative integer to its positive complement"});
  } else if (Clamped(call, value) != value) {
    call.context().Warn(
        {.code = 8030,
         .message =
             "Cast to signed converted positive out-of-range integer to its negative complement"});
  }
  return static_cast<Int>(kept);
}

std::optional<Int> CastTimeAsInt(const Function& call, const DateTime& time) {
  const std::optional<Civil> civil = time.civil().Rounded(0);
  if (!civil) return call.context().Fail(SqlError::WrongTime(time.ToString()));
  return static_cast<Int>(DateTime(*civil, time.type(), 0).ToNumber().ToInteger());
}

std::optional<Int> CastDurationAsInt(const Function& /*call*/, const Duration& duration) {
  return static_cast<Int>(DurationToNumber(RoundDuration(duration, 0), 0).ToInteger());
}

// --- Casts to a real.

std::optional<double> CastIntAsReal(const Function& call, const Int& bits) {
  return static_cast<double>(CastArgument(call, bits));
}

std::optional<double> CastRealAsReal(const Function& call, const double& real) {
  return ClampsNegativeToZero(call) && real < 0 ? 0 : real;
}

std::optional<double> CastDecimalAsReal(const Function& call, const Decimal& number) {
  return CastRealAsReal(call, number.ToDouble());
}

// Parses the longest prefix of `text` that is a number.
double ParseReal(std::string_view text, Context& context) {
  if (text.empty()) return 0;
  const bool is_negative = text.front() == '-';
  const std::string_view body = text.substr(is_negative || text.front() == '+' ? 1 : 0);
  double real = 0;
  std::from_chars_result read{.ptr = body.data(), .ec = std::errc::invalid_argument};
  // std::from_chars would also accept "inf", "nan" and a second sign.
  if (body.find_first_of("0123456789.") == 0) {
    read = std::from_chars(body.begin(), body.end(), real);
  }
  const std::string_view rest(read.ptr, body.end());
  if (read.ec == std::errc::invalid_argument ||
      !(rest.empty() || rest == "e" || rest == "E" || rest.front() == '\0')) {
    context.HandleTruncation(SqlError::Truncated("DOUBLE", text));
  }
  if (read.ec == std::errc::invalid_argument) return 0;
  if (read.ec == std::errc::result_out_of_range && Decimal::Parse(body).value.IntegerDigits() > 0) {
    context.HandleTruncation(SqlError::Truncated("DOUBLE", text));
    real = DBL_MAX;
  }
  return is_negative ? -real : real;
}

std::optional<double> CastStringAsReal(const Function& call, const StringRef& text) {
  const FieldType& type = call.type();
  double real = *CastRealAsReal(call, ParseReal(TrimWhitespace(text), call.context()));
  double max_value = type.sql == SqlType::kFloat ? FLT_MAX : DBL_MAX;
  if (type.length >= 0 && type.scale >= 0) {
    const double unit = std::pow(10, type.scale);
    if (std::isfinite(real * unit)) real = std::nearbyint(real * unit) / unit;
    max_value = std::min(max_value, std::pow(10, type.length - type.scale) - 1 / unit);
  }
  if (std::abs(real) <= max_value && (real >= 0 || !type.is_unsigned)) return real;
  return call.context().Fail(SqlError::OutOfRange("DOUBLE", text));
}

template <class T>
std::optional<double> CastTemporalAsReal(const Function& call, const T& value) {
  return NumberOf(call, value).ToDouble();
}

// --- Casts to a decimal.

std::optional<Decimal> CastDecimalAsDecimal(const Function& call, const Decimal& number) {
  const FieldType& type = call.type();
  const bool is_negative_for_unsigned = number.is_negative() && type.is_unsigned;
  Decimal fitted = is_negative_for_unsigned && call.is_in_union() ? Decimal() : number;
  if (type.length >= 0 && type.scale >= 0) {
    const bool is_truncated = fitted.scale() > type.scale && fitted.Truncated(type.scale) != fitted;
    if (fitted.scale() != type.scale) fitted = fitted.Rounded(type.scale);
    if (fitted.IntegerDigits() > type.length - type.scale) {
      call.context().HandleTruncation(
          SqlError::OutOfRange("DECIMAL", fmt::format("({}, {})", type.length, type.scale)));
      const Decimal max_value = Decimal::MaxValue(type.length, type.scale);
      fitted = number.is_negative() ? -max_value : max_value;
    } else if (is_truncated) {
      call.context().Warn(SqlError::Truncated("DECIMAL", number.ToString()));
    }
  }
  return fitted.is_negative() && type.is_unsigned ? Decimal() : fitted;
}

std::optional<Decimal> CastIntAsDecimal(const Function& call, const Int& bits) {
  return CastDecimalAsDecimal(call, Decimal(CastArgument(call, bits)));
}

std::optional<Decimal> CastRealAsDecimal(const Function& call, const double& real) {
  const std::string text = FormatFixedPoint(call.is_in_union() && real < 0 ? 0 : real);
  const Decimal::Outcome parsed = Decimal::Parse(text);
  if (parsed.loss == Decimal::Loss::kOverflow) call.context().HandleOverflow("DECIMAL", text);
  return CastDecimalAsDecimal(call, parsed.value);
}

std::optional<Decimal> CastStringAsDecimal(const Function& call, const StringRef& given) {
  const std::string_view text = TrimWhitespace(given);
  const Decimal::Outcome parsed = Decimal::Parse(text);
  if (parsed.loss == Decimal::Loss::kOverflow) {
    call.context().HandleTruncation(SqlError::OutOfRange("DECIMAL", text));
  }
  if (parsed.loss == Decimal::Loss::kTruncated) {
    call.context().HandleTruncation(SqlError::Truncated("DECIMAL", text));
  }
  return CastDecimalAsDecimal(call, parsed.value);
}

template <class T>
std::optional<Decimal> CastTemporalAsDecimal(const Function& call, const T& value) {
  return CastDecimalAsDecimal(call, NumberOf(call, value));
}

// --- Casts to a string.

std::optional<StringRef> CastStringAsString(const Function& call, const StringRef& text) {
  const FieldType& type = call.type();
  if (type.length < 0) return text;
  const auto length = static_cast<std::size_t>(type.length);
  const bool is_binary = type.is_binary;
  if (text.size() <= length) {
    if (!is_binary || type.sql != SqlType::kChar) return text;
    const std::span<char> padded = call.context().arena().Allocate(length);
    if (padded.size() < length) return std::nullopt;
    std::fill(std::ranges::copy(text, padded.begin()).out, padded.end(), '\0');
    return StringRef(padded.data(), padded.size());
  }
  StringRef rest = is_binary ? text.substr(length) : text;
  for (std::size_t i = 0; !is_binary && i < length && !rest.empty(); ++i) ConsumeCharacter(&rest);
  const bool truncates_only_whitespace = !is_binary && type.sql == SqlType::kChar &&
                                         rest.find_first_not_of(" \t\n\r") == StringRef::npos;
  if (!rest.empty() && !truncates_only_whitespace) {
    call.context().HandleTruncation(
        {.code = 1406, .message = fmt::format("Data Too Long, field len {}", length)});
  }
  return text.substr(0, text.size() - rest.size());
}

// Copies `text` into the batch's arena, and truncates or pads it for the call's result type.
std::optional<StringRef> ProduceString(const Function& call, const std::string& text) {
  return CastStringAsString(call, call.context().CopyString(text));
}

std::optional<StringRef> CastIntAsString(const Function& call, const Int& bits) {
  const FieldType& from = call.argument_type(0);
  if (from.sql == SqlType::kYear && bits == 0) return ProduceString(call, "0000");
  return ProduceString(call, Decimal(Widen(bits, from)).ToString());
}

std::optional<StringRef> CastRealAsString(const Function& call, const double& real) {
  const bool is_float = call.argument_type(0).sql == SqlType::kFloat && std::abs(real) <= FLT_MAX;
  return ProduceString(
      call, is_float ? FormatFixedPoint(static_cast<float>(real)) : FormatFixedPoint(real));
}

template <class T>
std::optional<StringRef> CastPrintableAsString(const Function& call, const T& value) {
  return ProduceString(call, value.ToString());
}

std::optional<StringRef> CastDurationAsString(const Function& call, const Duration& duration) {
  return ProduceString(call, DurationToString(duration, call.argument_type(0).scale));
}

template <auto... kCasts>
void AddEachCast(Signatures* all) {
  const auto add = [all]<class F>() {
    all->Add<F>(CastSignature(*F::ArgumentType(0, 1), EvalTypeOf<typename F::Value>()), "cast");
  };
  (add.template operator()<Strict<kCasts>>(), ...);
}

}  // namespace

int CastSignature(EvalType from, EvalType to) {
  // Both arrays are in the order of EvalType. Among target types, but not among source types, the
  // protocol numbers strings before decimals.
  constexpr std::array kFirst = {tipb::CastIntAsInt,     tipb::CastRealAsInt,
                                 tipb::CastDecimalAsInt, tipb::CastStringAsInt,
                                 tipb::CastTimeAsInt,    tipb::CastDurationAsInt,
                                 tipb::CastJsonAsInt,    tipb::CastVectorFloat32AsInt};
  constexpr std::array kTargetOffset = {0, 1, 3, 2, 4, 5, 6, 7};
  if (to == EvalType::kVector && from != to) {
    return from == EvalType::kString ? tipb::CastStringAsVectorFloat32 : tipb::Unspecified;
  }
  return kFirst[static_cast<std::size_t>(from)] + kTargetOffset[static_cast<std::size_t>(to)];
}

void AddCasts(Signatures* all) {
  AddEachCast<CastIntAsInt, CastRealAsInt, CastDecimalAsInt, CastStringAsInt, CastTimeAsInt,
              CastDurationAsInt>(all);
  AddEachCast<CastIntAsReal, CastRealAsReal, CastDecimalAsReal, CastStringAsReal,
              CastTemporalAsReal<DateTime>, CastTemporalAsReal<Duration>>(all);
  AddEachCast<CastIntAsDecimal, CastRealAsDecimal, CastDecimalAsDecimal, CastStringAsDecimal,
              CastTemporalAsDecimal<DateTime>, CastTemporalAsDecimal<Duration>>(all);
  AddEachCast<CastIntAsString, CastRealAsString, CastPrintableAsString<Decimal>, CastStringAsString,
              CastPrintableAsString<DateTime>, CastDurationAsString>(all);
}

}  // namespace rutile::cop
