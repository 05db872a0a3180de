#pragma once

#include <cstdint>
#include <functional>

#include "base/time.h"
#include "env/env.h"

namespace rutile::server {

// The node that Drain() works on.
struct DrainTarget {
  std::function<bool()> has_leaders;  // Whether it leads a region that another node could lead.
  std::function<void()> transfer_leaders;   // Starts the transfers without waiting for them.
  std::function<std::uint64_t()> requests;  // Returns the number of client requests so far.
};

// Moves all leaders off a node that is about to stop, so that no region waits for an election.
//
// It waits up to ten seconds for the transfers. Then it keeps the node up to redirect clients to
// the new leaders, until none has called for a second, but for at most five seconds. It does not
// wait at all for a node without leaders. It blocks by calling `sleep`.
void Drain(const DrainTarget& target, const Clock& clock,
           const std::function<void(Duration)>& sleep);

}  // namespace rutile::server
