#pragma once

#include <memory>

#include "placement/placement.h"
#include "transport/stream.h"

namespace rutile::rpc {

// Returns the handler of one QueryRegion stream. It answers each request in order, with the regions
// of all its keys and ids. Any member serves it from the routes that it knows. `placement` outlives
// the handler.
std::unique_ptr<transport::StreamHandler> NewQueryRegionStream(
    const placement::Placement& placement, std::shared_ptr<transport::StreamSender> sender);

}  // namespace rutile::rpc
