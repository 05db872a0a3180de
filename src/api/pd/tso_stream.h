#pragma once

#include <functional>
#include <memory>

#include "base/diagnostics/metrics.h"
#include "base/ids.h"
#include "env/env.h"
#include "placement/placement.h"
#include "transport/stream.h"

namespace rutile::rpc {

// Allocates timestamps. In production it is placement::Tso::GetTimestamps().
using TimestampSource = std::function<void(std::uint32_t count, placement::TimestampDone done)>;

// Times the requests of a Tso stream, unless `histogram` is null. Both objects outlive the
// requests.
struct TsoTimer {
  const Clock* clock = nullptr;
  Histogram* histogram = nullptr;

  Instant Begin() const { return histogram == nullptr ? Instant() : clock->Now(); }
  void End(Instant began) const {
    if (histogram != nullptr) histogram->Observe(clock->Now() - began);
  }
};

// Returns the handler of one Tso stream. It answers the requests in order, with strictly increasing
// timestamps. Any failure ends the stream, which makes the client look for the leader.
std::unique_ptr<transport::StreamHandler> NewTsoStream(
    TimestampSource source, ClusterId cluster, std::shared_ptr<transport::StreamSender> sender,
    TsoTimer timer = {});

}  // namespace rutile::rpc
