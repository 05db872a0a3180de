#include "base/hex.h"

#include <charconv>

namespace rutile {
namespace {

std::string ToHexWith(std::string_view alphabet, std::string_view bytes) {
  std::string digits;
  for (const char c : bytes) {
    const auto byte = static_cast<unsigned char>(c);
    digits += {alphabet[byte >> 4], alphabet[byte & 15]};
  }
  return digits;
}

}  // namespace

std::string ToHex(std::string_view bytes) { return ToHexWith("0123456789abcdef", bytes); }

std::string ToUpperHex(std::string_view bytes) { return ToHexWith("0123456789ABCDEF", bytes); }

std::optional<char> FirstHexByte(std::string_view text) {
  if (text.size() < 2) return std::nullopt;
  unsigned char byte = 0;
  const char* const end = text.data() + 2;
  if (std::from_chars(text.data(), end, byte, 16).ptr != end) return std::nullopt;
  return static_cast<char>(byte);
}

std::optional<std::string> FromHex(std::string_view digits) {
  std::string bytes;
  for (; !digits.empty(); digits.remove_prefix(2)) {
    const std::optional<char> byte = FirstHexByte(digits);
    if (!byte) return std::nullopt;
    bytes += *byte;
  }
  return bytes;
}

std::string EscapeBytes(std::string_view bytes) {
  std::string text;
  for (const char c : bytes) {
    text += c >= ' ' && c <= '~' && c != '\\' ? std::string(1, c) : "\\x" + ToHex({&c, 1});
  }
  return text;
}

}  // namespace rutile
