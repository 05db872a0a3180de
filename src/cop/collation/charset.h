#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

namespace rutile::cop {

// The character sets of TiDB. Strings are stored and evaluated in UTF-8 even in GBK and GB18030,
// and TiDB treats latin1 as UTF-8 that it never validates.
enum class Charset : std::uint8_t { kBinary, kAscii, kLatin1, kUtf8, kUtf8mb4, kGbk, kGb18030 };

// Returns the character set with MySQL's `name`, or nullopt if TiDB has none.
std::optional<Charset> FindCharset(std::string_view name);
std::string_view CharsetName(Charset charset);

// These two functions map a code point as UPPER and LOWER do. All character sets map ASCII alike.
// The size of the result in UTF-8 can differ from that of the argument.
std::uint32_t ToUpper(Charset charset, std::uint32_t code_point);
std::uint32_t ToLower(Charset charset, std::uint32_t code_point);

}  // namespace rutile::cop
