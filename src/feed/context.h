#pragma once

#include <algorithm>
#include <cstddef>
#include <set>

#include "feed/feeds.h"

namespace rutile::feed {

// What the parts of a store's change feeds share. Like those parts, it is only used on the feed
// executor.
struct Context {
  const Options options;
  const Feeds::Deps deps;
  Statistics totals = {};  // Only the counters are set.
  std::size_t queued_bytes = 0;
  // The largest event above Options::batch_bytes since `queued_bytes` was last zero.
  std::size_t largest_event_bytes = 0;
  std::size_t lock_bytes = 0;
  std::set<ConsumerId> runnable = {};  // The consumers that may have something to send or to scan.
  // What the regions have read since the last round began.
  struct Load {
    std::size_t versions = 0;
    bool has_backlog = false;  // A region has left versions for the next round.
  };
  Load load = {};

  Instant Now() const { return deps.store.clock().Now(); }
  // Returns how much is queued for consumers in one step. It is a small part of the memory limit,
  // so that a consumer that keeps up never reaches the limit.
  std::size_t step_bytes() const {
    return std::max<std::size_t>(1, std::min(options.batch_bytes, options.memory_bytes / 16));
  }
};

}  // namespace rutile::feed
