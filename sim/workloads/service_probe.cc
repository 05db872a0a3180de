#include "sim/workloads/service_probe.h"

#include <fmt/core.h>

#include <memory>
#include <utility>
#include <variant>

namespace rutile::sim {

ServiceProbe::ServiceProbe(World& world, Cluster& cluster)
    : world_(world),
      random_(world.NewRandom()),
      network_(world, cluster, Milliseconds(1)),
      raw_({.endpoints = network_.Endpoints(0), .attempt_timeout = Seconds(1)},
           network_.Connector([](StoreId) {}), network_.clock(), network_.executor()),
      txn_({.endpoints = network_.Endpoints(0), .attempt_timeout = Seconds(1)},
           network_.Connector([](StoreId) {}), network_.clock(), random_, network_.executor()) {}

std::string ServiceProbe::FindUnserved(const std::vector<LedRegion>& regions, Duration limit) {
  for (const auto& [region, leader] : regions) {
    PendingWrite& write = pending_[++last_id_];
    write.name = "a transaction";
    if (region.id != store::kPlacementRegion) {
      write.name = fmt::format("a write to {}", ToString(region));
      write.raw_key = region.start_key + '\0';
    }
    Attempt(last_id_);
  }
  if (world_.RunUntil([this] { return pending_.empty(); }, limit)) return {};
  const PendingWrite write = std::exchange(pending_, {}).rbegin()->second;
  return fmt::format("{} fails: {}", write.name, write.error);
}

void ServiceProbe::Attempt(std::uint64_t id) {
  if (!pending_.contains(id)) return;
  if (const std::string& key = pending_[id].raw_key; !key.empty()) {
    return raw_.Delete(key, [this, id](const Status& status) {
      if (!status.ok()) return Retry(id, status.ToString());
      pending_.erase(id);
    });
  }
  txn_.Begin([this, id](const client::TxnResult<std::shared_ptr<client::Transaction>>& begun) {
    if (const auto* error = std::get_if<client::TxnError>(&begun)) return Retry(id, error->message);
    const std::shared_ptr<client::Transaction>& transaction = std::get<0>(begun);
    transaction->Put(fmt::format("drill-{}", transaction->start().value()), "v");
    transaction->Commit([this, id](const client::TxnResult<client::Timestamp>& committed) {
      if (const auto* error = std::get_if<client::TxnError>(&committed))
        return Retry(id, error->message);
      pending_.erase(id);
    });
  });
}

void ServiceProbe::Retry(std::uint64_t id, const std::string& error) {
  if (!pending_.contains(id)) return;
  pending_[id].error = error;
  world_.After(Milliseconds(50), [this, id] { Attempt(id); });
}

}  // namespace rutile::sim
