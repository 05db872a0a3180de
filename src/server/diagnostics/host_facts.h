#pragma once

#include <string>

#include "proto/rutile/operator.pb.h"

namespace rutile::server {

// Measures the limits and the memory of this process and its machine, and the disk that holds
// `directory`, for `rutile doctor`. It syncs small writes for up to a second, and blocks for longer
// if the disk is stalled. The test file has no name, so it is never left behind.
HostFacts MeasureHost(const std::string& directory);

}  // namespace rutile::server
