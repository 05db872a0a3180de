#include "cop/expr/json/printer.h"

#include <fmt/core.h>

#include <algorithm>
#include <array>
#include <bit>
#include <charconv>
#include <cmath>
#include <string>

#include "base/utf8.h"

namespace rutile::cop {
namespace {

// Dates and durations inside JSON are printed with all fractional digits.
constexpr int kJsonFsp = 6;

template <class Number, class... Format>
std::string_view FormatJsonNumber(std::array<char, 64>& buffer, Number number, Format... format) {
  return {buffer.data(), std::to_chars(buffer.begin(), buffer.end(), number, format...).ptr};
}

// A double always has a point or an exponent, so that it is parsed as a double again.
void PrintJsonNumber(const Json& json, Scratch<char>& out) {
  std::array<char, 64> buffer = {};
  const double real = json.ToDouble();
  if (json.type() == JsonType::kInt) {
    out.Append(FormatJsonNumber(buffer, static_cast<std::int64_t>(json.bits())));
  } else if (json.type() == JsonType::kUnsigned) {
    out.Append(FormatJsonNumber(buffer, json.bits()));
  } else if (real == 0 || (std::abs(real) >= 1e-5 && std::abs(real) < 1e16)) {
    out.Append(FormatJsonNumber(buffer, real, std::chars_format::fixed));
    if (real == std::trunc(real)) out.Append(".0");
  } else {
    // An exponent has neither a plus sign nor a leading zero.
    for (const char c : FormatJsonNumber(buffer, real, std::chars_format::scientific)) {
      if (c != '+' && (c != '0' || !out.view().ends_with("e-"))) out.Push(c);
    }
  }
}

// Besides what JSON requires, an invalid byte is escaped, as U+FFFD.
bool NeedsJsonEscape(Utf8Character character) {
  const std::uint32_t c = character.code_point;
  return c < ' ' || c == '"' || c == '\\' || !character.is_valid();
}

void PrintJsonEscape(std::uint32_t code_point, Scratch<char>& out) {
  constexpr std::u32string_view kCharacters = U"\"\\\b\f\n\r\t";
  constexpr std::string_view kLetters = "\"\\bfnrt";
  out.Push('\\');
  if (const std::size_t index = kCharacters.find(code_point); index < kLetters.size()) {
    out.Push(kLetters[index]);
  } else {
    out.Append(fmt::format("u{:04x}", code_point));
  }
}

void PrintJsonString(std::string_view text, Scratch<char>& out) {
  out.Push('"');
  for (std::size_t plain = 0; plain < text.size();) {
    const Utf8Character next = FirstCharacter(text.substr(plain));
    if (NeedsJsonEscape(next)) {
      out.Append(text.substr(0, plain));
      PrintJsonEscape(next.code_point, out);
      text.remove_prefix(plain + next.size);
      plain = 0;
    } else {
      plain += next.size;
    }
  }
  out.Append(text);
  out.Push('"');
}

void PrintJsonOpaque(const Json& json, Scratch<char>& out) {
  constexpr std::string_view kDigits =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
  out.Append(fmt::format("\"base64:type{}:", json.opaque_type()));
  for (std::string_view rest = json.string(); !rest.empty();) {
    const std::size_t count = std::min<std::size_t>(rest.size(), 3);
    std::uint32_t group = 0;
    for (std::size_t i = 0; i < count; ++i) {
      group |= std::uint32_t{static_cast<unsigned char>(rest[i])} << (16 - 8 * i);
    }
    for (std::size_t i = 0; i < 4; ++i) {
      out.Push(i <= count ? kDigits[group >> (18 - 6 * i) & 63] : '=');
    }
    rest.remove_prefix(count);
  }
  out.Push('"');
}

void PrintJsonContainer(const Json& json, Scratch<char>& out) {
  out.Push(json.is_object() ? '{' : '[');
  for (std::size_t i = 0; i < json.size(); ++i) {
    if (i > 0) out.Append(", ");
    if (json.is_object()) {
      PrintJsonString(json.key(i), out);
      out.Append(": ");
    }
    PrintJson(json.element(i), out);
  }
  out.Push(json.is_object() ? '}' : ']');
}

// TiKV takes the type from the value's bits. TiDB leaves it out of them, so a stored DATE has a
// time.
void PrintJsonDate(const Json& json, Scratch<char>& out) {
  const SqlType type = std::bit_cast<DateTime>(json.bits()).type();
  PrintJsonString(DateTime(CivilOfJson(json), type, kJsonFsp).ToString(), out);
}

}  // namespace

void PrintJson(const Json& json, Scratch<char>& out) {
  switch (json.type()) {
    case JsonType::kObject:
    case JsonType::kArray: return PrintJsonContainer(json, out);
    case JsonType::kInt:
    case JsonType::kUnsigned:
    case JsonType::kDouble: return PrintJsonNumber(json, out);
    case JsonType::kString: return PrintJsonString(json.string(), out);
    case JsonType::kOpaque: return PrintJsonOpaque(json, out);
    case JsonType::kDate:
    case JsonType::kDateTime:
    case JsonType::kTimestamp: return PrintJsonDate(json, out);
    case JsonType::kDuration:
      return PrintJsonString(DurationToString(DurationOfJson(json), kJsonFsp), out);
    case JsonType::kLiteral:
      out.Append(json.is_null() ? "null" : json.is_true() ? "true" : "false");
  }
}

Civil CivilOfJson(const Json& json) {
  Civil civil = std::bit_cast<DateTime>(json.bits()).civil();
  civil.month = std::min(civil.month, 12);  // Corrupt bits must not index a table of months.
  return civil;
}

Duration DurationOfJson(const Json& json) {
  return Duration(static_cast<std::int64_t>(json.bits()));
}

}  // namespace rutile::cop
