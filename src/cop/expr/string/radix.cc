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
StringRef FormatInBase(Context& context, std::uint64_t number, int base, bool has_minus = false) {
  std::array<char, 1 + 64> text = {'-'};
  char* const end =
      std::to_chars(&text[has_minus ? 1 : 0], text.data() + text.size(), number, base).ptr;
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

// Implements CONV. A negative base means that the number is signed.
std::optional<StringRef> ConvertBase(const Function& call, const StringRef& text, const Int& from,
                                     const Int& to) {
  const auto is_base = [](Int base) { return base >= -36 && base <= 36 && std::abs(base) >= 2; };
  if (!is_base(from) || !is_base(to)) return std::nullopt;
  StringRef digits = TrimSpace(text);
  const bool is_negative = ascii::ConsumeSign(&digits);
  std::uint64_t number = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), number,
                                            static_cast<int>(std::abs(from)));
  if (error == std::errc::invalid_argument) return "0";
  if (error != std::errc()) {
    return call.context().Fail(
        SqlError::OutOfRange("BIGINT UNSIGNED", StringRef(digits.data(), end)));
  }
  if (from < 0) number = std::min(number, std::uint64_t{INT64_MAX} + (is_negative ? 1 : 0));
  // In TiKV, a signed result has the sign of the text, whatever its highest bit is.
  if (is_negative && to > 0 && number <= INT64_MAX) number = -number;
  return FormatInBase(call.context(), number, static_cast<int>(std::abs(to)),
                      is_negative && to < 0);
}

}  // namespace

void AddRadixConversions(Signatures* all) {
  all->Add<Strict<HexOfInteger>>(tipb::HexIntArg, "hex");
  all->Add<Strict<HexOfString>>(tipb::HexStrArg, "hex");
  all->Add<Strict<ConvertBase>>(tipb::Conv, "conv");
}

}  // namespace rutile::cop
