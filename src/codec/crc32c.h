#pragma once

#include <cstdint>
#include <string_view>

namespace rutile::codec {

// Returns the CRC-32C (Castagnoli) of `bytes`. Crc32c("123456789") is 0xE3069283. To checksum data
// in pieces, pass the result for the earlier pieces as `crc`. Thread-safe.
//
// This function is in a library of its own, codec_crc, so that clients do not need ISA-L.
std::uint32_t Crc32c(std::string_view bytes, std::uint32_t crc = 0);

}  // namespace rutile::codec
