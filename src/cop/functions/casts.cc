// CAST between integers, reals, decimals, texts and dates, and from TIME.
#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <cfloat>
#include <charconv>
#include <cmath>
#include <string>

#include "cop/expr/signatures.h"
#include "cop/types/date_parser.h"

namespace rutile::cop {
namespace {

constexpr std::string_view kBlanks = " \t\n\v\f\r";

std::string_view WithoutBlanks(std::string_view text) {
  text.remove_prefix(std::min(text.find_first_not_of(kBlanks), text.size()));
  return text.substr(0, text.find_last_not_of(kBlanks) + 1);
}

// With the fewest digits that read back as it, and zeros in place of an exponent.
template <class Real>
std::string PlainDigits(Real real) {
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

bool DropsSign(const Function& call) { return call.is_in_union() && call.type().is_unsigned; }

// An integer argument, as a cast to another number takes it.
Wide CastArgument(const Function& call, Int bits) {
  if (call.argument_type(0).is_unsigned) return static_cast<std::uint64_t>(bits);
  if (!call.type().is_unsigned) return bits;
  return call.is_in_union() && bits < 0 ? 0 : static_cast<std::uint64_t>(bits);
}

Decimal NumberOf(const Function& /*call*/, DateTime time) { return time.ToNumber(); }

Decimal NumberOf(const Function& call, Duration duration) {
  return DurationToNumber(duration, call.argument_type(0).scale);
}

// --- To an integer.

std::optional<Int> IntToInt(const Function& call, const Int& bits) {
  return DropsSign(call) && bits < 0 ? 0 : bits;
}

// The nearest that the type has.
Wide Clamped(const Function& call, Wide value) {
  return call.type().is_unsigned ? std::clamp<Wide>(value, 0, UINT64_MAX)
                                 : std::clamp<Wide>(value, INT64_MIN, INT64_MAX);
}

std::optional<Int> RealToInt(const Function& call, const double& real) {
  if (DropsSign(call) && real < 0) return 0;
  const auto whole =
      static_cast<Wide>(std::clamp(std::nearbyint(std::isnan(real) ? 0 : real), -1e30, 1e30));
  const Wide nearest = Clamped(call, whole);
  // The greatest integer is no real: the one beyond it stands for it.
  if (nearest == whole || (whole == nearest + 1 && nearest == INT64_MAX)) {
    return static_cast<Int>(nearest);
  }
  call.context().NoteLoss(SqlError::OutOfRange("BIGINT", PlainDigits(real)));
  if (whole > 0 || (call.type().is_unsigned && call.context().session().is_insert())) {
    return static_cast<Int>(nearest);
  }
  return static_cast<Int>(std::max<Wide>(whole, INT64_MIN));
}

std::optional<Int> DecimalToInt(const Function& call, const Decimal& number) {
  const Wide whole = number.Rounded(0).ToInteger();
  const Wide nearest = Clamped(call, whole);
  if (nearest != whole && !(DropsSign(call) && whole < 0)) {
    call.context().NoteOverflow("DECIMAL", number.ToString());
  }
  return static_cast<Int>(nearest);
}

std::optional<Int> TextToInt(const Function& call, const Text& given) {
  const std::string_view text = WithoutBlanks(given);
  const bool is_negative = text.size() > 1 && text.front() == '-';
  if (is_negative && DropsSign(call)) return 0;
  const std::size_t begin = is_negative || text.starts_with('+') ? 1 : 0;
  const std::size_t end = std::min(text.find_first_not_of("0123456789", begin), text.size());
  if (end == begin || end < text.size()) {
    call.context().NoteLoss(SqlError::Truncated("INTEGER", text));
  }
  Wide value = 0;
  for (const char digit : text.substr(begin, end - begin)) {
    value = std::min(value * 10 + (digit - '0'), Wide{UINT64_MAX} + 1);
  }
  if (is_negative) value = -value;
  // Whatever has 64 bits keeps them, even if its sign changes so.
  const Wide kept = std::clamp<Wide>(value, INT64_MIN, UINT64_MAX);
  if (kept != value) {
    call.context().NoteOverflow("INTEGER", text);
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

std::optional<Int> TimeToInt(const Function& call, const DateTime& time) {
  const std::optional<Civil> civil = time.civil().Rounded(0);
  if (!civil) return call.context().Fail(SqlError::WrongTime(time.ToString()));
  return static_cast<Int>(DateTime(*civil, time.type(), 0).ToNumber().ToInteger());
}

std::optional<Int> DurationToInt(const Function& /*call*/, const Duration& duration) {
  return static_cast<Int>(DurationToNumber(RoundDuration(duration, 0), 0).ToInteger());
}

// --- To a real.

std::optional<double> IntToReal(const Function& call, const Int& bits) {
  return static_cast<double>(CastArgument(call, bits));
}

std::optional<double> RealToReal(const Function& call, const double& real) {
  return DropsSign(call) && real < 0 ? 0 : real;
}

std::optional<double> DecimalToReal(const Function& call, const Decimal& number) {
  return RealToReal(call, number.ToDouble());
}

// Of the longest beginning that is a number.
double ParseReal(std::string_view text, Context& context) {
  if (text.empty()) return 0;
  const bool is_negative = text.front() == '-';
  const std::string_view body = text.substr(is_negative || text.front() == '+' ? 1 : 0);
  double real = 0;
  std::from_chars_result read{.ptr = body.data(), .ec = std::errc::invalid_argument};
  // The library would also take "inf", "nan" and a second sign.
  if (body.find_first_of("0123456789.") == 0) {
    read = std::from_chars(body.begin(), body.end(), real);
  }
  const std::string_view rest(read.ptr, body.end());
  if (read.ec == std::errc::invalid_argument ||
      !(rest.empty() || rest == "e" || rest == "E" || rest.front() == '\0')) {
    context.NoteLoss(SqlError::Truncated("DOUBLE", text));
  }
  if (read.ec == std::errc::invalid_argument) return 0;
  if (read.ec == std::errc::result_out_of_range && Decimal::Parse(body).value.WholeDigits() > 0) {
    context.NoteLoss(SqlError::Truncated("DOUBLE", text));
    real = DBL_MAX;
  }
  return is_negative ? -real : real;
}

std::optional<double> TextToReal(const Function& call, const Text& text) {
  const FieldType& type = call.type();
  double real = *RealToReal(call, ParseReal(WithoutBlanks(text), call.context()));
  double greatest = type.sql == SqlType::kFloat ? FLT_MAX : DBL_MAX;
  if (type.length >= 0 && type.scale >= 0) {
    const double unit = std::pow(10, type.scale);
    if (std::isfinite(real * unit)) real = std::nearbyint(real * unit) / unit;
    greatest = std::min(greatest, std::pow(10, type.length - type.scale) - 1 / unit);
  }
  if (std::abs(real) <= greatest && (real >= 0 || !type.is_unsigned)) return real;
  return call.context().Fail(SqlError::OutOfRange("DOUBLE", text));
}

template <class T>
std::optional<double> TemporalToReal(const Function& call, const T& value) {
  return NumberOf(call, value).ToDouble();
}

// --- To a decimal.

std::optional<Decimal> DecimalToDecimal(const Function& call, const Decimal& number) {
  const FieldType& type = call.type();
  const bool lacks_sign = number.is_negative() && type.is_unsigned;
  Decimal fitted = lacks_sign && call.is_in_union() ? Decimal() : number;
  if (type.length >= 0 && type.scale >= 0) {
    const bool loses = fitted.scale() > type.scale && fitted.Truncated(type.scale) != fitted;
    if (fitted.scale() != type.scale) fitted = fitted.Rounded(type.scale);
    if (fitted.WholeDigits() > type.length - type.scale) {
      call.context().NoteLoss(
          SqlError::OutOfRange("DECIMAL", fmt::format("({}, {})", type.length, type.scale)));
      const Decimal greatest = Decimal::Greatest(type.length, type.scale);
      fitted = number.is_negative() ? -greatest : greatest;
    } else if (loses) {
      call.context().Warn(SqlError::Truncated("DECIMAL", number.ToString()));
    }
  }
  return fitted.is_negative() && type.is_unsigned ? Decimal() : fitted;
}

std::optional<Decimal> IntToDecimal(const Function& call, const Int& bits) {
  return DecimalToDecimal(call, Decimal(CastArgument(call, bits)));
}

std::optional<Decimal> RealToDecimal(const Function& call, const double& real) {
  const std::string text = PlainDigits(call.is_in_union() && real < 0 ? 0 : real);
  const Decimal::Outcome parsed = Decimal::Parse(text);
  if (parsed.loss == Decimal::Loss::kOverflow) call.context().NoteOverflow("DECIMAL", text);
  return DecimalToDecimal(call, parsed.value);
}

std::optional<Decimal> TextToDecimal(const Function& call, const Text& given) {
  const std::string_view text = WithoutBlanks(given);
  const Decimal::Outcome parsed = Decimal::Parse(text);
  if (parsed.loss == Decimal::Loss::kOverflow) {
    call.context().NoteLoss(SqlError::OutOfRange("DECIMAL", text));
  }
  if (parsed.loss == Decimal::Loss::kTruncated) {
    call.context().NoteLoss(SqlError::Truncated("DECIMAL", text));
  }
  return DecimalToDecimal(call, parsed.value);
}

template <class T>
std::optional<Decimal> TemporalToDecimal(const Function& call, const T& value) {
  return DecimalToDecimal(call, NumberOf(call, value));
}

// --- To a text.

std::optional<Text> TextToText(const Function& call, const Text& text) {
  const FieldType& type = call.type();
  if (type.length < 0) return text;
  const auto length = static_cast<std::size_t>(type.length);
  const bool is_binary = type.is_binary;
  if (text.size() <= length) {
    if (!is_binary || type.sql != SqlType::kChar) return text;
    const std::span<char> padded = call.context().texts().Allocate(length);
    if (padded.size() < length) return std::nullopt;
    std::fill(std::ranges::copy(text, padded.begin()).out, padded.end(), '\0');
    return Text(padded.data(), padded.size());
  }
  Text rest = is_binary ? text.substr(length) : text;
  for (std::size_t i = 0; !is_binary && i < length && !rest.empty(); ++i) TakeCharacter(&rest);
  const bool loses_only_blanks =
      !is_binary && type.sql == SqlType::kChar && rest.find_first_not_of(" \t\n\r") == Text::npos;
  if (!rest.empty() && !loses_only_blanks) {
    call.context().NoteLoss(
        {.code = 1406, .message = fmt::format("Data Too Long, field len {}", length)});
  }
  return text.substr(0, text.size() - rest.size());
}

std::optional<Text> MadeText(const Function& call, const std::string& text) {
  return TextToText(call, call.context().Keep(text));
}

std::optional<Text> IntToText(const Function& call, const Int& bits) {
  const FieldType& from = call.argument_type(0);
  if (from.sql == SqlType::kYear && bits == 0) return MadeText(call, "0000");
  return MadeText(call, Decimal(Widen(bits, from)).ToString());
}

std::optional<Text> RealToText(const Function& call, const double& real) {
  const bool is_float = call.argument_type(0).sql == SqlType::kFloat && std::abs(real) <= FLT_MAX;
  return MadeText(call, is_float ? PlainDigits(static_cast<float>(real)) : PlainDigits(real));
}

template <class T>
std::optional<Text> PrintedText(const Function& call, const T& value) {
  return MadeText(call, value.ToString());
}

std::optional<Text> DurationToText(const Function& call, const Duration& duration) {
  return MadeText(call, DurationToString(duration, call.argument_type(0).scale));
}

// --- To a date. What is none becomes NULL.

bool FitsType(const Function& call, const Civil& civil) {
  const Session& session = call.context().session();
  if (civil.year == 0 && civil.month == 0 && civil.day == 0) return true;
  const bool has_zero = civil.month == 0 || civil.day == 0;
  if (call.type().sql != SqlType::kTimestamp) return !has_zero || session.allows_zero_in_date();
  const auto at = [](const Civil& utc) { return DateTime(utc, SqlType::kDateTime, 0); };
  const DateTime moment = at(session.zone.ToUtc(civil));
  return !has_zero && civil.year > 0 && moment >= at({1970, 1, 1, 0, 0, 1, 0}) &&
         moment < at({2038, 1, 19, 3, 14, 8, 0});
}

// `shown` gives the argument as text.
template <class Shown>
std::optional<DateTime> TimeOf(const Function& call, const std::optional<Civil>& civil,
                               const Shown& shown) {
  if (!civil || !FitsType(call, *civil)) {
    return call.context().NoteLoss(SqlError::WrongTime(shown()));
  }
  return DateTime(*civil, call.type().sql, call.type().scale);
}

std::optional<DateTime> IntToTime(const Function& call, const Int& number) {
  if (call.argument_type(0).sql == SqlType::kYear) {
    return DateTime({.year = static_cast<int>(std::clamp<Int>(number, 0, 9999))},
                    number == 0 ? SqlType::kDate : SqlType::kDateTime, 0);
  }
  if (number == 0) return DateTime(Civil(), call.type().sql, 0);
  return TimeOf(call, ParseCivil(number), [&] { return std::to_string(number); });
}

std::optional<DateTime> DecimalToTime(const Function& call, const Decimal& number) {
  // As TiDB has it, what is about zero has no fraction.
  if (!number.is_negative() && number.scale() > 0 && number.Truncated(1).is_zero()) {
    return DateTime(Civil(), call.type().sql, 0);
  }
  return TimeOf(call, ParseCivil(number, call.type().scale), [&] { return number.ToString(); });
}

std::optional<DateTime> RealToTime(const Function& call, const double& real) {
  if (real == 0) return DateTime();
  return DecimalToTime(call, Decimal::Parse(PlainDigits(real)).value);
}

std::optional<DateTime> TextToTime(const Function& call, const Text& text) {
  const Session& session = call.context().session();
  const std::optional<ParsedCivil> parsed = ParseCivil(text, call.type().scale, session.zone);
  if (parsed && parsed->has_rest) call.context().Warn(SqlError::Truncated("datetime", text));
  const std::optional<DateTime> time =
      TimeOf(call, parsed ? std::optional(parsed->civil) : std::nullopt, [&] { return text; });
  if (!time || !time->is_zero() || !session.forbids_zero_date()) return time;
  return call.context().NoteLoss(SqlError::WrongTime(text));
}

std::optional<DateTime> TimeToTime(const Function& call, const DateTime& time) {
  const FieldType& type = call.type();
  if (time.is_zero()) return DateTime(Civil(), type.sql, time.digits());
  const std::optional<Civil> civil =
      type.sql == SqlType::kDate ? time.civil() : time.civil().Rounded(type.scale);
  if (!civil) return call.context().Fail(SqlError::WrongTime(time.ToString()));
  if (time.type() == type.sql) return DateTime(*civil, type.sql, type.scale);
  return TimeOf(call, civil, [&] { return time.ToString(); });
}

std::optional<Duration> DurationToDuration(const Function& call, const Duration& duration) {
  return RoundDuration(duration, call.type().scale);
}

template <auto... kCasts>
void AddEachCast(Signatures* all) {
  const auto add = [all]<class F>() {
    all->Add<F>(CastSignature(*F::Argument(0, 1), KindOf<typename F::Value>()), "cast");
  };
  (add.template operator()<Unary<kCasts>>(), ...);
}

}  // namespace

int CastSignature(Kind from, Kind to) {
  // In the order of Kind. The protocol has texts before decimals, but only among the targets.
  constexpr std::array kFirst = {tipb::CastIntAsInt,     tipb::CastRealAsInt,
                                 tipb::CastDecimalAsInt, tipb::CastStringAsInt,
                                 tipb::CastTimeAsInt,    tipb::CastDurationAsInt};
  constexpr std::array kFurther = {0, 1, 3, 2, 4, 5};
  return kFirst[static_cast<std::size_t>(from)] + kFurther[static_cast<std::size_t>(to)];
}

void AddCasts(Signatures* all) {
  AddEachCast<IntToInt, RealToInt, DecimalToInt, TextToInt, TimeToInt, DurationToInt>(all);
  AddEachCast<IntToReal, RealToReal, DecimalToReal, TextToReal, TemporalToReal<DateTime>,
              TemporalToReal<Duration>>(all);
  AddEachCast<IntToDecimal, RealToDecimal, DecimalToDecimal, TextToDecimal,
              TemporalToDecimal<DateTime>, TemporalToDecimal<Duration>>(all);
  AddEachCast<IntToText, RealToText, PrintedText<Decimal>, TextToText, PrintedText<DateTime>,
              DurationToText>(all);
  AddEachCast<IntToTime, RealToTime, DecimalToTime, TextToTime, TimeToTime, DurationToDuration>(
      all);
}

}  // namespace rutile::cop
