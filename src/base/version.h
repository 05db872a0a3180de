#pragma once

namespace rutile {

// The release of Rutile that this binary belongs to.
inline constexpr const char* kVersion = "0.1.0";

}  // namespace rutile
