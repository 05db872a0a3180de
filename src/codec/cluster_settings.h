#pragma once

#include <string_view>

namespace rutile::codec {

// Placement stores the cluster-wide value of a node's setting under this prefix and its name.
inline constexpr std::string_view kNodeSettingPrefix = "config/";

}  // namespace rutile::codec
