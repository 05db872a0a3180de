#pragma once

#include <string_view>
#include <vector>

#include "node/status/node_status.h"

namespace rutile::node {

// Describes the fences in `encoded`, which is the value of codec::kFencesKey.
std::vector<ListedFence> ListFences(std::string_view encoded);

}  // namespace rutile::node
