#pragma once

#include <functional>
#include <memory>

#include "base/ids.h"
#include "placement/placement.h"
#include "transport/stream.h"

namespace rutile::rpc {

// Allocates timestamps. In production it is placement::Tso::GetTimestamps().
using TimestampSource = std::function<void(std::uint32_t count, placement::TimestampDone done)>;

// Returns the handler of one Tso stream. It answers the requests in order, with strictly increasing
// timestamps. Any failure ends the stream, which makes the client look for the leader.
std::unique_ptr<transport::StreamHandler> NewTsoStream(
    TimestampSource source, ClusterId cluster, std::shared_ptr<transport::StreamSender> sender);

}  // namespace rutile::rpc
