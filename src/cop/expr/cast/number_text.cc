#include "cop/expr/cast/number_text.h"

#include <unicode/uchar.h>

#include <array>
#include <cfloat>
#include <charconv>
#include <cmath>

#include "base/utf8.h"
#include "cop/types/ascii.h"

namespace rutile::cop {
namespace {

// Returns the size of the first character if it is white space, and otherwise zero.
std::size_t LeadingSpaceBytes(std::string_view text) {
  if (text.empty() || (text.front() > ' ' && text.front() <= '~')) return 0;
  const Utf8Character first = FirstCharacter(text);
  return u_isUWhiteSpace(static_cast<UChar32>(first.code_point)) != 0 ? first.size : 0;
}

std::size_t TrailingSpaceBytes(std::string_view text) {
  for (std::size_t size = 1; size <= kMaxCharacterBytes && size <= text.size(); ++size) {
    if (LeadingSpaceBytes(text.substr(text.size() - size)) == size) return size;
  }
  return 0;
}

// The fixed format of std::to_chars would print all the digits of a large number, not zeros.
template <class Real>
std::string FormatFixedPoint(Real real) {
  if (std::isnan(real)) return "NaN";
  if (std::isinf(real)) return real < 0 ? "-Inf" : "+Inf";
  std::array<char, 32> buffer = {};
  const char* end =
      std::to_chars(buffer.begin(), buffer.end(), std::abs(real), std::chars_format::scientific)
          .ptr;
  const std::string_view text(buffer.data(), end);
  const std::size_t e = text.find('e');
  std::string digits(text.substr(0, e));
  std::erase(digits, '.');
  std::size_t places = 0;
  std::from_chars(&text[e + 2], end, places);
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

}  // namespace

std::string_view TrimSpace(std::string_view text) {
  while (const std::size_t size = LeadingSpaceBytes(text)) text.remove_prefix(size);
  while (const std::size_t size = TrailingSpaceBytes(text)) text.remove_suffix(size);
  return text;
}

std::string FormatReal(double real) { return FormatFixedPoint(real); }
std::string FormatReal(float real) { return FormatFixedPoint(real); }

double ParseReal(std::string_view text, Context& context) {
  text = TrimSpace(text);
  const bool is_negative = text.starts_with('-');
  const std::string_view body = text.substr(is_negative || text.starts_with('+') ? 1 : 0);
  double real = 0;
  std::from_chars_result read{.ptr = body.data(), .ec = std::errc::invalid_argument};
  // std::from_chars would also accept "inf", "nan" and a second sign.
  if (body.find_first_of("0123456789.") == 0) {
    read = std::from_chars(body.data(), body.data() + body.size(), real);
  }
  const bool is_number = read.ec != std::errc::invalid_argument;
  if (!is_number || read.ptr != body.data() + body.size()) {
    context.HandleTruncation(SqlError::Truncated("DOUBLE", text));
  }
  if (!is_number) return 0;
  if (read.ec == std::errc::result_out_of_range && Decimal::Parse(body).value.IntegerDigits() > 0) {
    context.HandleTruncation(SqlError::Truncated("DOUBLE", text));
    real = DBL_MAX;
  }
  return is_negative ? -real : real;
}

std::optional<Decimal::Outcome> ParseDecimal(std::string_view text) {
  text = ascii::Trim(text);
  std::string_view rest = text;
  ascii::ConsumeSign(&rest);
  std::size_t digits = ascii::ConsumeDigits(&rest).size();
  if (rest.starts_with('.')) {
    rest.remove_prefix(1);
    digits += ascii::ConsumeDigits(&rest).size();
  }
  if (digits == 0) return std::nullopt;
  if (rest.starts_with('e') || rest.starts_with('E')) {
    std::string_view after = rest.substr(std::min(rest.find_first_not_of(" \t", 1), rest.size()));
    ascii::ConsumeSign(&after);
    const bool has_exponent = !ascii::ConsumeDigits(&after).empty();
    text.remove_suffix(has_exponent ? after.size() : rest.size());
  }
  return Decimal::Parse(text);
}

}  // namespace rutile::cop
