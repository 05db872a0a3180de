// HEX and CONV, which write numbers and bytes in other bases.
#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <cstdlib>
#include <system_error>

#include "cop/expr/cast/number_text.h"
#include "cop/expr/signatures.h"
#include "cop/expr/string/results.h"
#include "cop/types/ascii.h"

namespace rutile::cop {
namespace {

// Formats an integer with uppercase digits. REQUIRES: `base` is between 2 and 36.
template <class Integer>
StringRef FormatInBase(Context& context, Integer number, int base) {
  std::array<char, 1 + 64> text = {};
  char* const end = std::to_chars(text.data(), text.data() + text.size(), number, base).ptr;
  std::transform(text.data(), end, text.data(),
                 [](char c) { return c >= 'a' ? static_cast<char>(c - 'a' + 'A') : c; });
  return context.CopyString(StringRef(text.data(), end));
}

std::optional<StringRef> HexOfInteger(const Function& call, const Int& number) {
  return FormatInBase(call.context(), static_cast<std::uint64_t>(number), 16);
}

std::optional<StringRef> HexOfString(const Function& call, const StringRef& bytes) {
  return EncodeHex(call.context(), bytes, kUppercaseHexDigits);
}

// Returns the bits of the number at the start of `text`, or zero if there is none. A signed number
// saturates, and a negative unsigned one wraps around. Fails if the digits exceed 64 bits.
std::optional<std::uint64_t> ParseInBase(Context& context, StringRef text, int base,
                                         bool is_signed) {
  text = TrimSpace(text);
  const bool is_negative = ascii::ConsumeSign(&text);
  std::uint64_t magnitude = 0;
  const auto [end, error] =
      std::from_chars(text.data(), text.data() + text.size(), magnitude, base);
  if (error == std::errc::result_out_of_range) {
    return context.Fail(SqlError::OutOfRange("BIGINT UNSIGNED", StringRef(text.data(), end)));
  }
  if (is_signed) magnitude = std::min(magnitude, std::uint64_t{INT64_MAX} + (is_negative ? 1 : 0));
  return is_negative ? -magnitude : magnitude;
}

// Implements CONV. A negative base means that the number is signed.
std::optional<StringRef> ConvertBase(const Function& call, const StringRef& text, const Int& from,
                                     const Int& to) {
  const auto is_base = [](Int base) { return base >= -36 && base <= 36 && std::abs(base) >= 2; };
  if (!is_base(from) || !is_base(to)) return std::nullopt;
  const std::optional<std::uint64_t> bits =
      ParseInBase(call.context(), text, static_cast<int>(std::abs(from)), /*is_signed=*/from < 0);
  if (!bits) return std::nullopt;
  return to < 0 ? FormatInBase(call.context(), static_cast<Int>(*bits), static_cast<int>(-to))
                : FormatInBase(call.context(), *bits, static_cast<int>(to));
}

}  // namespace

void AddRadixConversions(Signatures* all) {
  all->Add<Strict<HexOfInteger>>(tipb::HexIntArg, "hex");
  all->Add<Strict<HexOfString>>(tipb::HexStrArg, "hex");
  all->Add<Strict<ConvertBase>>(tipb::Conv, "conv");
}

}  // namespace rutile::cop
