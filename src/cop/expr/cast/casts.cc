// The CAST functions whose result is an integer, a real, a decimal or a string.
#include "cop/expr/cast/casts.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <cfloat>
#include <charconv>
#include <cmath>
#include <string>

#include "base/utf8.h"
#include "cop/expr/cast/number_text.h"
#include "cop/expr/signatures.h"

namespace rutile::cop {
namespace {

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

// Clamps `value` to the range of the call's result type.
Int128 Clamped(const Function& call, Int128 value) {
  return call.type().is_unsigned ? std::clamp<Int128>(value, 0, UINT64_MAX)
                                 : std::clamp<Int128>(value, INT64_MIN, INT64_MAX);
}

// Returns TiDB's error for a real that `type` cannot hold.
SqlError RealOverflowError(double real, std::string_view type) {
  std::array<char, 32> buffer = {};
  const bool is_fixed = std::abs(real) >= 1e-4 && std::abs(real) < 1e6;
  const auto format = is_fixed ? std::chars_format::fixed : std::chars_format::scientific;
  const char* end = std::to_chars(buffer.begin(), buffer.end(), real, format).ptr;
  return {.code = 1690,
          .message =
              fmt::format("constant {} overflows {}", std::string_view(buffer.data(), end), type)};
}

std::optional<Int> CastIntAsInt(const Function& call, const Int& bits) {
  return ClampsNegativeToZero(call) && bits < 0 ? 0 : bits;
}

std::optional<double> CastIntAsReal(const Function& call, const Int& bits) {
  return static_cast<double>(CastArgument(call, bits));
}

std::optional<double> CastRealAsReal(const Function& call, const double& real) {
  return ClampsNegativeToZero(call) && real < 0 ? 0 : real;
}

std::optional<double> CastDecimalAsReal(const Function& call, const Decimal& number) {
  return CastRealAsReal(call, number.ToDouble());
}

template <class T>
std::optional<double> CastTemporalAsReal(const Function& call, const T& value) {
  return NumberOf(call, value).ToDouble();
}

std::optional<Decimal> CastIntAsDecimal(const Function& call, const Int& bits) {
  return CastDecimalAsDecimal(call, Decimal(CastArgument(call, bits)));
}

std::optional<Decimal> CastRealAsDecimal(const Function& call, const double& real) {
  const std::string text = FormatReal(call.is_in_union() && real < 0 ? 0 : real);
  const Decimal::Outcome parsed = Decimal::Parse(text);
  if (parsed.loss == Decimal::Loss::kOverflow) {
    call.context().HandleOverflow(SqlError::OutOfRange("DECIMAL", text),
                                  SqlError::Truncated("DECIMAL", text));
  }
  return CastDecimalAsDecimal(call, parsed.value);
}

template <class T>
std::optional<Decimal> CastTemporalAsDecimal(const Function& call, const T& value) {
  return CastDecimalAsDecimal(call, NumberOf(call, value));
}

std::optional<StringRef> CastIntAsString(const Function& call, const Int& bits) {
  const FieldType& from = call.argument_type(0);
  if (from.sql == SqlType::kYear && bits == 0) return ProduceString(call, "0000");
  std::array<char, 20> buffer = {};
  const std::to_chars_result written =
      from.is_unsigned
          ? std::to_chars(buffer.begin(), buffer.end(), static_cast<std::uint64_t>(bits))
          : std::to_chars(buffer.begin(), buffer.end(), bits);
  return ProduceString(call, std::string_view(buffer.data(), written.ptr));
}

std::optional<StringRef> CastRealAsString(const Function& call, const double& real) {
  const bool is_float = call.argument_type(0).sql == SqlType::kFloat && std::abs(real) <= FLT_MAX;
  return ProduceString(call, is_float ? FormatReal(static_cast<float>(real)) : FormatReal(real));
}

template <class T>
std::optional<StringRef> CastPrintableAsString(const Function& call, const T& value) {
  return ProduceString(call, value.ToString());
}

std::optional<StringRef> CastDurationAsString(const Function& call, const Duration& duration) {
  return ProduceString(call, DurationToString(duration, call.argument_type(0).scale));
}

}  // namespace

std::optional<Int> CastRealAsInt(const Function& call, const double& real) {
  if (ClampsNegativeToZero(call) && real < 0) return 0;
  if (std::isnan(real)) return 0;
  // As in TiKV, ties round to even only for a signed result.
  const double rounded = call.type().is_unsigned ? std::round(real) : std::nearbyint(real);
  const auto whole = static_cast<Int128>(std::clamp(rounded, -1e30, 1e30));
  const Int128 nearest = Clamped(call, whole);
  // A double cannot represent the largest integer, so the next higher one counts as in range.
  if (nearest == whole || whole == nearest + 1) {
    return static_cast<Int>(nearest);
  }
  call.context().HandleTruncation(RealOverflowError(rounded, "bigint"));
  if (whole > 0 || call.context().session().clamps_negative_to_unsigned()) {
    return static_cast<Int>(nearest);
  }
  return static_cast<Int>(std::max<Int128>(whole, INT64_MIN));
}

std::optional<Int> CastDecimalAsInt(const Function& call, const Decimal& number) {
  const Int128 whole = number.Rounded(0).ToInteger();
  const Int128 nearest = Clamped(call, whole);
  if (nearest != whole && !(ClampsNegativeToZero(call) && whole < 0)) {
    call.context().HandleTruncation(SqlError::Truncated("DECIMAL", number.Rounded(0).ToString()));
  }
  return static_cast<Int>(nearest);
}

std::optional<Int> CastStringAsInt(const Function& call, const StringRef& given) {
  const std::string_view text = TrimSpace(given);
  const bool is_negative = text.starts_with('-');
  if (is_negative && ClampsNegativeToZero(call)) return 0;
  const std::size_t begin = is_negative || text.starts_with('+') ? 1 : 0;
  const std::size_t end = std::min(text.find_first_not_of("0123456789", begin), text.size());
  const std::string_view digits = text.substr(begin, end - begin);
  Int128 value = 0;
  for (const char digit : digits) {
    value = std::min(value * 10 + (digit - '0'), Int128{UINT64_MAX} + 1);
  }
  if (is_negative) value = -value;
  // A value that fits in 64 bits keeps its bits, even if that changes its sign.
  const Int128 kept = std::clamp<Int128>(value, INT64_MIN, UINT64_MAX);
  Context& context = call.context();
  if (digits.empty() || end < text.size()) {
    context.HandleTruncation(SqlError::Truncated("INTEGER", text));
  }
  if (kept != value) {
    context.HandleOverflow(is_negative ? SqlError::OutOfRange("BIGINT", text.substr(0, end))
                                       : SqlError::OutOfRange("BIGINT UNSIGNED", digits),
                           SqlError::Truncated("INTEGER", text));
  }
  if (kept != value || context.has_failed()) return static_cast<Int>(kept);
  if (is_negative && call.type().is_unsigned) {
    context.Warn(
        {.code = 1105,
         .message = "Cast to unsigned converted negative integer to it's positive complement"});
  } else if (Clamped(call, value) != value) {
    context.Warn(
        {.code = 1105,
         .message =
             "Cast to signed converted positive out-of-range integer to its negative complement"});
  }
  return static_cast<Int>(kept);
}

std::optional<double> CastStringAsReal(const Function& call, const StringRef& given) {
  const FieldType& type = call.type();
  Context& context = call.context();
  double real = given.empty() ? 0 : *CastRealAsReal(call, ParseReal(given, context));
  if (type.length >= 0 && type.scale >= 0) {
    const double unit = std::pow(10, type.scale);
    if (std::isfinite(real * unit)) real = std::round(real * unit) / unit;
    const double max_value = std::pow(10, type.length - type.scale) - 1 / unit;
    if (std::abs(real) > max_value) {
      context.HandleTruncation(SqlError::OutOfRange("DOUBLE", given));
      real = std::copysign(max_value, real);
    }
  }
  if (real >= 0 || !type.is_unsigned) return real;
  context.HandleTruncation(RealOverflowError(real, "double"));
  return 0;
}

std::optional<Decimal> CastDecimalAsDecimal(const Function& call, const Decimal& number) {
  const FieldType& type = call.type();
  const bool is_negative_for_unsigned = number.is_negative() && type.is_unsigned;
  Decimal fitted = is_negative_for_unsigned && call.is_in_union() ? Decimal() : number;
  if (type.length >= 0 && type.scale >= 0) {
    // As in TiKV, the range is checked first, so rounding may add an integer digit.
    if (fitted.IntegerDigits() > type.length - type.scale) {
      call.context().HandleTruncation(
          SqlError::OutOfRange("DECIMAL", fmt::format("({}, {})", type.length, type.scale)));
      const Decimal max_value = Decimal::MaxValue(type.length, type.scale);
      fitted = number.is_negative() ? -max_value : max_value;
    } else if (fitted.scale() != type.scale) {
      fitted = fitted.Rounded(type.scale);
      if (number.scale() > type.scale && !fitted.is_zero() && fitted != number) {
        call.context().Warn(SqlError::DataTruncated());
      }
    }
  }
  return fitted.is_negative() && type.is_unsigned ? Decimal() : fitted;
}

std::optional<Decimal> CastStringAsDecimal(const Function& call, const StringRef& given) {
  // As in TiKV, a string without a number is zero, and is not reported.
  const Decimal::Outcome parsed = ParseDecimal(given).value_or(Decimal::Outcome());
  if (parsed.loss != Decimal::Loss::kNone) {
    call.context().HandleTruncation(parsed.loss == Decimal::Loss::kOverflow
                                        ? SqlError::OutOfRange("DECIMAL", given)
                                        : SqlError::DataTruncated());
  }
  return CastDecimalAsDecimal(call, parsed.value);
}

StringRef TruncateString(const Function& call, StringRef text) {
  const FieldType& type = call.type();
  const auto length = static_cast<std::size_t>(type.length);
  if (type.length < 0 || text.size() <= length) return text;
  const StringRef kept = type.is_binary ? text.substr(0, length) : FirstCharacters(text, length);
  // CHAR drops trailing white space silently.
  const std::string_view droppable = !type.is_binary && type.sql == SqlType::kChar ? " \t\n\r" : "";
  if (text.find_first_not_of(droppable, kept.size()) != StringRef::npos) {
    call.context().HandleTruncation(
        {.code = 1406,
         .message = fmt::format("Data Too Long, field len {}, data len {}", length,
                                type.is_binary ? text.size() : CountCharacters(text))});
  }
  return kept;
}

std::optional<StringRef> CastStringAsString(const Function& call, const StringRef& text) {
  const FieldType& type = call.type();
  if (!type.is_binary || type.sql != SqlType::kChar || std::ssize(text) > type.length) {
    return TruncateString(call, text);
  }
  const auto length = static_cast<std::size_t>(type.length);
  if (length > kMaxAllowedPacket) return call.context().HandlePacketOverflow("cast_as_binary");
  const std::span<char> padded = call.context().arena().Allocate(length);
  if (padded.size() < length) return std::nullopt;
  std::fill(std::ranges::copy(text, padded.begin()).out, padded.end(), '\0');
  return StringRef(padded.data(), padded.size());
}

std::optional<StringRef> ProduceString(const Function& call, std::string_view text) {
  return CastStringAsString(call, call.context().CopyString(text));
}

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
  AddEachCast<CastIntAsInt, CastRealAsInt, CastDecimalAsInt, CastStringAsInt>(all);
  AddEachCast<CastIntAsReal, CastRealAsReal, CastDecimalAsReal, CastStringAsReal,
              CastTemporalAsReal<DateTime>, CastTemporalAsReal<Duration>>(all);
  AddEachCast<CastIntAsDecimal, CastRealAsDecimal, CastDecimalAsDecimal, CastStringAsDecimal,
              CastTemporalAsDecimal<DateTime>, CastTemporalAsDecimal<Duration>>(all);
  AddEachCast<CastIntAsString, CastRealAsString, CastPrintableAsString<Decimal>, CastStringAsString,
              CastPrintableAsString<DateTime>, CastDurationAsString>(all);
}

}  // namespace rutile::cop
