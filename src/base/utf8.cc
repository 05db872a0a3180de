#include "base/utf8.h"

#include <array>
#include <bit>
#include <cstring>

namespace rutile {
namespace {

// Returns the number of ASCII bytes at the start of `text`.
std::size_t AsciiPrefixBytes(std::string_view text) {
  std::size_t size = 0;
  for (std::uint64_t word = 0; size + sizeof(word) <= text.size(); size += sizeof(word)) {
    std::memcpy(&word, &text[size], sizeof(word));
    if ((word & 0x8080808080808080) != 0) break;
  }
  while (size < text.size() && (text[size] & 0x80) == 0) ++size;
  return size;
}

}  // namespace

Utf8Character FirstMultibyteCharacter(std::string_view text) {
  const auto first = static_cast<unsigned char>(text.front());
  const auto size = static_cast<std::uint32_t>(std::countl_one(first));
  if (size < 2 || size > kMaxCharacterBytes || size > text.size()) return {};
  std::uint32_t code_point = first & (0x7FU >> size);
  for (const char next : text.substr(1, size - 1)) {
    if ((next & 0xC0) != 0x80) return {};
    code_point = code_point << 6 | (next & 0x3F);
  }
  const bool is_surrogate = code_point >> 11 == 0xD800 >> 11;
  if (CharacterBytes(code_point) != size || code_point > kMaxCodePoint || is_surrogate) return {};
  return {.code_point = code_point, .size = size};
}

char* WriteCharacter(std::uint32_t code_point, char* out) {
  constexpr std::array<std::uint32_t, kMaxCharacterBytes> kFirstByteMarks = {0, 0xC0, 0xE0, 0xF0};
  std::size_t rest = CharacterBytes(code_point) - 1;
  *out++ = static_cast<char>(kFirstByteMarks[rest] | code_point >> (6 * rest));
  while (rest-- > 0) *out++ = static_cast<char>(0x80 | (code_point >> (6 * rest) & 0x3F));
  return out;
}

bool IsAscii(std::string_view text) { return AsciiPrefixBytes(text) == text.size(); }

bool IsValidUtf8(std::string_view text) {
  text.remove_prefix(AsciiPrefixBytes(text));
  while (!text.empty()) {
    const Utf8Character first = FirstCharacter(text);
    if (!first.is_valid()) return false;
    text.remove_prefix(first.size);
  }
  return true;
}

std::size_t CountCharacters(std::string_view text) {
  std::size_t count = AsciiPrefixBytes(text);
  for (text.remove_prefix(count); !text.empty(); ++count) ConsumeCharacter(&text);
  return count;
}

std::string_view FirstCharacters(std::string_view text, std::size_t count) {
  const std::size_t ascii = AsciiPrefixBytes(text.substr(0, count));
  std::string_view rest = text.substr(ascii);
  for (count -= ascii; count > 0 && !rest.empty(); --count) ConsumeCharacter(&rest);
  return text.substr(0, text.size() - rest.size());
}

}  // namespace rutile
