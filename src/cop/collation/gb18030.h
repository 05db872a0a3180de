// The codes of characters in GB18030-2022, and in GBK, which is a subset. The first call builds the
// mapping from ICU's converter. All functions are thread-safe.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "cop/collation/charset.h"

namespace rutile::cop {

// The one, two or four bytes of a character, as a big-endian number.
struct GbCode {
  std::uint32_t value = 0;

  std::size_t size() const { return value <= 0xFF ? 1 : value <= 0xFFFF ? 2 : 4; }
  std::uint32_t byte(std::size_t index) const { return value >> 8 * (size() - 1 - index) & 0xFF; }
};

// Returns the code of a character, or nullopt if `charset` lacks it. REQUIRES: `charset` is kGbk or
// kGb18030, here and below.
std::optional<GbCode> EncodeGb(Charset charset, std::uint32_t code_point);

// Removes the first character from `bytes` and returns its code point. Returns nullopt, and may
// remove nothing, if the bytes are invalid. REQUIRES: `bytes` is not empty.
std::optional<std::uint32_t> ConsumeGb(Charset charset, std::string_view* bytes);

// Returns whether this is a private-use character whose two-byte code a later edition of GB18030
// gave to a standard character.
bool HasLostTwoByteCode(std::uint32_t code_point);

}  // namespace rutile::cop
