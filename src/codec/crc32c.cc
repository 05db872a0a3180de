#include "codec/crc32c.h"

#include <isa-l/crc.h>

#include <algorithm>
#include <cstddef>

namespace rutile::codec {

std::uint32_t Crc32c(std::string_view bytes, std::uint32_t crc) {
  // ISA-L selects the instructions for this CPU at run time. It takes the length as an int, only
  // reads the buffer although the pointer is not const, and leaves both inversions to its caller.
  constexpr std::size_t kMaxBytesPerCall = std::size_t{1} << 30;
  std::uint32_t state = ~crc;
  while (!bytes.empty()) {
    const std::size_t size = std::min(bytes.size(), kMaxBytesPerCall);
    auto* const data = reinterpret_cast<unsigned char*>(const_cast<char*>(bytes.data()));
    state = ::crc32_iscsi(data, static_cast<int>(size), state);
    bytes.remove_prefix(size);
  }
  return ~state;
}

}  // namespace rutile::codec
