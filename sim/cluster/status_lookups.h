#pragma once

#include <cstddef>
#include <cstdint>

#include "base/status.h"
#include "base/task.h"
#include "env/sim/world.h"
#include "kv/txn/status_guard.h"
#include "sim/cluster/client_network.h"

namespace rutile::sim {

// Determines the status of transactions for the nodes of a cluster, with the code that a server
// uses. The lookups of all nodes share one client, so those of a process that has died go on like
// delayed requests, but their results are dropped.
//
// Not thread-safe: used on the simulation thread.
class StatusLookups {
 public:
  using Done = UniqueFunction<void(Result<kv::KnownTxnStatus>)>;

  // `world` and `cluster` must outlive it, and no event may run after it is destroyed.
  StatusLookups(World& world, Cluster& cluster);

  // Runs `done` on the node's request executor. The node must be up.
  void LookUp(std::size_t node, kv::TxnStatusQuery query, Done done);

 private:
  Cluster& cluster_;
  ClientNetwork network_;
  const kv::TxnStatusSource source_;
};

}  // namespace rutile::sim
