#pragma once

#include <memory>

#include "env/pool_share.h"
#include "feed/feeds.h"
#include "kv/changes/change_tap.h"
#include "kv/changes/raw_history_starter.h"
#include "kv/changes/timestamped_writes.h"

namespace rutile::node {

// The components with which a node records changes and serves them to consumers. The taps exist
// before the store, whose state machines use them, and the others are created after it.
struct ChangeCapture {
  std::shared_ptr<kv::ChangeTaps> taps = {};
  std::shared_ptr<kv::TimestampedWrites> timestamped_writes = {};
  std::shared_ptr<kv::RawHistoryStarter> raw_history_starter = {};
  std::unique_ptr<PoolShare> feed_reads = {};
  std::unique_ptr<feed::Feeds> feeds = {};
};

}  // namespace rutile::node
