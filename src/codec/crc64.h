#pragma once

#include <cstdint>
#include <string_view>

namespace rutile::codec {

// Returns the CRC-64/XZ of `bytes` (ECMA-182 polynomial, reflected, with all ones as initial value
// and final XOR), which clients use for raw checksums. Crc64("123456789") is 0x995DC9BBDF1939FA. To
// checksum data in pieces, pass the result for the earlier pieces as `crc`. Thread-safe.
std::uint64_t Crc64(std::string_view bytes, std::uint64_t crc = 0);

}  // namespace rutile::codec
