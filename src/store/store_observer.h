#pragma once

#include <functional>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "base/task.h"
#include "raft/raft.h"
#include "store/peer_message.h"
#include "wal/wal.h"

namespace rutile::store {

class Replica;

// Who is told what happens in a store, and asked what it cannot know.
struct StoreObserver {
  // The log or the engine failed: the node must stop. Any thread, possibly more than once.
  UniqueFunction<void(const Status&)> on_failure = {};
  // A replica's leader, term or members have changed. On the replica's executor.
  std::function<void(const Replica&)> on_region_changed = {};
  // A datagram of `channel` from another store. On a transport's thread.
  std::function<void(StoreId from, const Datagram&)> on_datagram = {};
  // A message from a fenced store was dropped. Called on a transport's thread.
  std::function<void(StoreId from)> on_fenced_message = {};
  // All stores of the cluster, as far as this node has heard: who else may know of a region. On
  // any executor.
  std::function<std::vector<StoreId>()> known_stores = {};
  // Told after each batch; on the executors of the log.
  std::function<void(const wal::LogWriter::BatchReport&)> on_log_batch = {};
  // Who looks on at the core of a replica, null for nobody; outlives the store.
  std::function<raft::Observer*(RegionId region, PeerId peer)> of_core = {};
};

}  // namespace rutile::store
