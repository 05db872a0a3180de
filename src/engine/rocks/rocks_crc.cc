// Replaces rocksdb::crc32c::Extend() in the system's static RocksDB; see CMakeLists.txt. Debian's
// build does not use the CPU's CRC instructions, and each read or write of a blob computes a CRC.

#include <cstddef>
#include <cstdint>

#include "codec/crc32c.h"

namespace rutile::engine {

std::uint32_t ExtendRocksCrc(std::uint32_t crc, const char* data,
                             std::size_t size) __asm__("__wrap__ZN7rocksdb6crc32c6ExtendEjPKcm");

std::uint32_t ExtendRocksCrc(std::uint32_t crc, const char* data, std::size_t size) {
  return codec::Crc32c({data, size}, crc);
}

}  // namespace rutile::engine
