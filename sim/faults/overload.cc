#include "sim/faults/overload.h"

#include <fmt/core.h>

#include <string>
#include <vector>

namespace rutile::sim {

Overload::Overload(World& world, Cluster& cluster)
    : network_(world, cluster, Milliseconds(1)),
      client_({.endpoints = network_.Endpoints(0),
               .timeout = Seconds(2),
               .attempt_timeout = Seconds(1)},
              network_.Connector([](StoreId) {}), network_.clock(), network_.executor()) {}

// The keys expire, so a burst also gives the expiry worker something to do. No change feed consumer
// watches their prefix.
void Overload::Burst(std::size_t requests) {
  constexpr std::uint64_t kKeys = 50;
  const std::string prefix = "expiring-load-";
  for (std::size_t i = 0; i < requests; ++i) {
    if (++sent_ % 4 == 0) {
      client_.Scan(prefix, prefix + "~", {.limit = kKeys}, [](const auto&) {});
    } else {
      client_.Put(fmt::format("{}{}", prefix, sent_ % kKeys), "v", /*ttl_seconds=*/1 + sent_ % 7,
                  [](const Status&) {});
    }
  }
}

}  // namespace rutile::sim
