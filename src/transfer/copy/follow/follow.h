#pragma once

#include <cstddef>
#include <functional>
#include <string>

#include "base/status.h"
#include "transfer/copy/copy.h"
#include "transfer/copy/follow/follow_status.h"

// Keeps a destination current from the source's change feed. See docs/operations/copy.md.
namespace rutile::copy {

struct FollowOptions {
  // Limits the changes that wait for their turn, and so the size of a source transaction.
  std::size_t buffer_bytes = std::size_t{256} << 20;
  // Once this returns true, the copy catches up with the source and ends.
  std::function<bool()> should_stop = [] { return false; };
  // Is called each second, on another thread, even while the copy waits for a cluster.
  std::function<void(const FollowStatus&)> on_status = [](const FollowStatus&) {};
};

struct FollowReport {
  FollowStatus status = {};
  // It is OK if the destination has all changes that were committed before the request to stop. For
  // raw keys without history, it only says that the feed had fallen silent.
  Status caught_up = {};
  std::string state_path = {};
};

// Copies the range, or resumes from the state file, and then applies the source's changes until it
// is asked to stop. Once it has begun, it outlasts outages of both sides. `options.on_note` may be
// called on other threads. REQUIRES: `options.only_verifies` is false.
Result<FollowReport> Follow(const Options& options, const FollowOptions& follow);

}  // namespace rutile::copy
