#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "base/hex.h"

namespace rutile {

// Replaces each %NN by its byte. Invalid escapes are kept as they are.
inline std::string PercentDecode(std::string_view text) {
  std::string decoded;
  for (std::size_t i = 0; i < text.size(); ++i) {
    const auto byte = text[i] == '%' ? FirstHexByte(text.substr(i + 1)) : std::nullopt;
    decoded += byte.value_or(text[i]);
    if (byte) i += 2;
  }
  return decoded;
}

}  // namespace rutile
