#pragma once

#include <cstddef>
#include <cstdint>

#include "client/raw_client.h"
#include "sim/cluster/client_network.h"

namespace rutile::sim {

// A client that sends bursts of puts and scans, and ignores their results. No checker looks at its
// keys. Not thread-safe: used on the simulation thread.
class Overload {
 public:
  Overload(World& world, Cluster& cluster);

  // Starts `requests` requests at once.
  void Burst(std::size_t requests);

 private:
  ClientNetwork network_;
  client::RawClient client_;
  std::uint64_t sent_ = 0;
};

}  // namespace rutile::sim
