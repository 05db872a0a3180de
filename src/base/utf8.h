// Operations on UTF-8 that need not be valid. As in Go, and therefore in TiDB, each invalid byte
// counts as one character, U+FFFD.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace rutile {

inline constexpr std::uint32_t kReplacementCharacter = 0xFFFD;
inline constexpr std::uint32_t kMaxCodePoint = 0x10FFFF;
// The maximum size of a character in any character set.
inline constexpr std::size_t kMaxCharacterBytes = 4;

struct Utf8Character {
  std::uint32_t code_point = kReplacementCharacter;
  std::uint32_t size = 1;  // In bytes.

  // Returns false for an invalid byte, and true for a properly encoded U+FFFD.
  bool is_valid() const { return size > 1 || code_point != kReplacementCharacter; }
};

// Implements FirstCharacter() for a first byte that is not ASCII.
Utf8Character FirstMultibyteCharacter(std::string_view text);

// Decodes the first character of `text`. REQUIRES: `text` is not empty.
inline Utf8Character FirstCharacter(std::string_view text) {
  const auto first = static_cast<unsigned char>(text.front());
  return first < 0x80 ? Utf8Character{.code_point = first} : FirstMultibyteCharacter(text);
}

// Removes the first character from `text` and returns its code point. REQUIRES: `text` is not
// empty.
inline std::uint32_t ConsumeCharacter(std::string_view* text) {
  const Utf8Character first = FirstCharacter(*text);
  text->remove_prefix(first.size);
  return first.code_point;
}

// Writes a character of at most kMaxCharacterBytes to `out`, and returns its end. REQUIRES:
// `code_point` is at most kMaxCodePoint.
char* WriteCharacter(std::uint32_t code_point, char* out);

// Returns the number of bytes that WriteCharacter() writes.
inline std::size_t CharacterBytes(std::uint32_t code_point) {
  return code_point < 0x80 ? 1 : code_point < 0x800 ? 2 : code_point < 0x10000 ? 3 : 4;
}

bool IsAscii(std::string_view text);
bool IsValidUtf8(std::string_view text);
std::size_t CountCharacters(std::string_view text);
// Returns the first `count` characters of `text`, or all of it if it has fewer.
std::string_view FirstCharacters(std::string_view text, std::size_t count);

}  // namespace rutile
