#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "base/random.h"
#include "base/time.h"
#include "client/raw_client.h"
#include "client/txn_client.h"
#include "sim/checkers/layout_checker.h"
#include "sim/cluster/client_network.h"

namespace rutile::sim {

// A client that finds out whether the whole cluster serves. It commits a raw write in every region,
// and a transaction, which needs placement. It changes no key of another workload.
//
// Not thread-safe. It runs the world, so it must not be called from an event.
class ServiceProbe {
 public:
  // `world` and `cluster` must outlive it, and no event may run after it is destroyed.
  ServiceProbe(World& world, Cluster& cluster);

  // Describes a write that did not succeed within `limit`. The result is empty if all did.
  std::string FindUnserved(const std::vector<LedRegion>& regions, Duration limit);

 private:
  struct PendingWrite {
    std::string name = {};
    std::string raw_key = {};  // It is empty for the transaction.
    std::string error = "no response";
  };

  void Attempt(std::uint64_t id);
  void Retry(std::uint64_t id, const std::string& error);

  World& world_;
  SeededRandom random_;
  ClientNetwork network_;
  client::RawClient raw_;
  client::TxnClient txn_;
  std::map<std::uint64_t, PendingWrite> pending_;
  std::uint64_t last_id_ = 0;
};

}  // namespace rutile::sim
