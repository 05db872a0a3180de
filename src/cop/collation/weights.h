#pragma once

#include <cstdint>

namespace rutile::cop {

// Returns the weight of a code point in utf8mb4_general_ci.
std::uint16_t GeneralWeight(std::uint32_t character);

}  // namespace rutile::cop
