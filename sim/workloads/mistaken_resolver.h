#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/status.h"
#include "base/time.h"
#include "client/txn/txn_core.h"
#include "env/sim/world.h"
#include "sim/cluster/client_network.h"
#include "sim/cluster/cluster.h"

namespace rutile::sim {

// A client that tries to roll back the locks of other transactions without knowing their status.
// That may abort a transaction, but it must neither undo a commit nor leave half of one, which the
// checks of the other workloads would detect. See kv/txn/status_guard.h.
//
// It finds its locks in the engine of any node, so they may be gone when the request arrives.
//
// Not thread-safe: it runs in the events of the simulated world.
class MistakenResolver {
 public:
  // The requests that can remove the lock of another transaction.
  enum class Request : std::uint8_t { kCleanup, kForcedStatusCheck, kResolveKey, kResolveRegion };
  struct Lock {
    std::string key = {};
    std::uint64_t start_ts = 0;
  };

  // `world` and `cluster` must outlive it, and no event may run after it is destroyed.
  MistakenResolver(World& world, Cluster& cluster);

  // Makes attempts until Stop(), with pauses of `interval` on average.
  void Start(Duration interval);
  void Stop() { stopped_ = true; }

  // Returns the prewritten locks in the node's engine, or none if the node is down.
  std::vector<Lock> LocksOn(std::size_t node);
  // Sends the request until a leader has handled it, or fails at the client's timeout.
  void RollBack(const Lock& lock, Request request, const std::function<void(Status)>& done);

 private:
  World& world_;
  Cluster& cluster_;
  SeededRandom random_;
  ClientNetwork network_;
  const std::shared_ptr<client::TxnCore> core_;
  bool stopped_ = false;
};

}  // namespace rutile::sim
