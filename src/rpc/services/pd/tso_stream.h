#pragma once

#include <functional>
#include <memory>

#include "base/ids.h"
#include "placement/placement.h"
#include "transport/stream.h"

namespace rutile::rpc {

// Where timestamps come from: placement::Tso::GetTimestamps.
using TimestampSource = std::function<void(std::uint32_t count, placement::TimestampDone done)>;

// The handler of one Tso stream: an answer for each request, in the order of the requests and with
// timestamps that only grow. What cannot be answered ends the stream, so that the client looks for
// the leader.
std::unique_ptr<transport::StreamHandler> NewTsoStream(
    TimestampSource source, ClusterId cluster, std::shared_ptr<transport::StreamSender> sender);

}  // namespace rutile::rpc
