#include "base/printable.h"

#include <array>
#include <cstdint>

namespace rutile {
namespace {

// Returns the length of the character that `text` begins with, or 0 if that is a control character
// or is not valid UTF-8 (RFC 3629). `text` is not empty.
std::size_t PrintableCharacterBytes(std::string_view text) {
  const auto lead = static_cast<std::uint8_t>(text.front());
  if (lead < 0x80) return lead >= 0x20 && lead != 0x7F ? 1 : 0;
  if (lead < 0xC0 || lead >= 0xF8) return 0;
  const std::size_t length = lead < 0xE0 ? 2 : lead < 0xF0 ? 3 : 4;
  if (text.size() < length) return 0;
  std::uint32_t code = lead & (0x7FU >> length);
  for (const char c : text.substr(1, length - 1)) {
    const auto byte = static_cast<std::uint8_t>(c);
    if ((byte & 0xC0) != 0x80) return 0;
    code = (code << 6) | (byte & 0x3FU);
  }
  // A smaller code point is an overlong encoding or, below U+00A0, a control character.
  constexpr std::array<std::uint32_t, 5> kMinCodeByLength = {0, 0, 0xA0, 0x800, 0x10000};
  const bool is_surrogate = code >= 0xD800 && code <= 0xDFFF;
  return code >= kMinCodeByLength[length] && code <= 0x10FFFF && !is_surrogate ? length : 0;
}

}  // namespace

std::string Printable(std::string_view text, std::size_t max_bytes) {
  constexpr std::string_view kHexDigits = "0123456789abcdef";
  constexpr std::string_view kEllipsis = "...";
  std::string out;
  std::size_t truncated_size = 0;  // The last boundary after which the ellipsis still fits.
  while (!text.empty()) {
    if (const std::size_t length = PrintableCharacterBytes(text); length > 0) {
      out.append(text.substr(0, length));
      text.remove_prefix(length);
    } else {
      const auto byte = static_cast<std::uint8_t>(text.front());
      out += {'\\', 'x', kHexDigits[byte >> 4], kHexDigits[byte & 15]};
      text.remove_prefix(1);
    }
    if (out.size() > max_bytes) return out.substr(0, truncated_size).append(kEllipsis);
    if (out.size() + kEllipsis.size() <= max_bytes) truncated_size = out.size();
  }
  return out;
}

Status CheckPrintable(std::string_view what, std::string_view text, std::size_t max_bytes) {
  const std::string shown = Printable(text, max_bytes);
  if (shown == text) return {};
  const std::string why = text.size() > max_bytes
                              ? "has " + std::to_string(text.size()) + " bytes; the limit is " +
                                    std::to_string(max_bytes)
                              : "must be valid UTF-8 without control characters";
  return Status(Code::kInvalidArgument, std::string(what) + " '" + shown + "' " + why);
}

}  // namespace rutile
