#pragma once

#include <memory>

#include "placement/placement.h"
#include "transport/stream.h"

namespace rutile::rpc {

// The handler of one QueryRegion stream: an answer for each message, in their order, with the
// regions of all keys and ids that it asks for. Any member answers, from the routes that it knows.
// `placement` outlives the handler.
std::unique_ptr<transport::StreamHandler> NewQueryRegionStream(
    const placement::Placement& placement, std::shared_ptr<transport::StreamSender> sender);

}  // namespace rutile::rpc
