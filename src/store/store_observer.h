#pragma once

#include <functional>
#include <vector>

#include "base/ids.h"
#include "base/status.h"
#include "base/task.h"
#include "raft/options.h"
#include "store/peer_message.h"
#include "wal/wal.h"

namespace rutile::store {

class Replica;

// The callbacks through which a store reports events to its node and asks it about the cluster. All
// but `on_failure` are optional.
struct StoreObserver {
  // The Raft log or the engine has failed, and the node must stop. Called on any thread, possibly
  // more than once.
  UniqueFunction<void(const Status&)> on_failure = {};
  // A replica's leader, term or members have changed. Called on the replica's executor.
  std::function<void(const Replica&)> on_region_changed = {};
  // A datagram has arrived from another store. Called on a transport's thread.
  std::function<void(StoreId from, const Datagram&)> on_datagram = {};
  // A message from a fenced store was dropped. Called on a transport's thread.
  std::function<void(StoreId from)> on_fenced_message = {};
  // Returns all stores of the cluster that this node knows of. They are asked about regions whose
  // members are unknown. Called on any executor.
  std::function<std::vector<StoreId>()> known_stores = {};
  // Called on a log executor after each WAL batch.
  std::function<void(const wal::LogWriter::BatchReport&)> on_log_batch = {};
  // Returns the observer for a replica's Raft core, or null for none. The observer must outlive the
  // store.
  std::function<raft::Observer*(RegionId region, PeerId peer)> raft_observer_for = {};
};

}  // namespace rutile::store
