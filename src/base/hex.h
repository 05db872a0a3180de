#pragma once

#include <optional>
#include <string>
#include <string_view>

namespace rutile {

// These return two hexadecimal digits for each byte.
std::string ToHex(std::string_view bytes);
std::string ToUpperHex(std::string_view bytes);

// Returns nullopt unless `digits` is an even number of hexadecimal digits, in either case.
std::optional<std::string> FromHex(std::string_view digits);
// Decodes the two hexadecimal digits that `text` begins with, if it does.
std::optional<char> FirstHexByte(std::string_view text);

// Keeps printable ASCII except for the backslash, and writes every other byte as \xNN.
std::string EscapeBytes(std::string_view bytes);

}  // namespace rutile
