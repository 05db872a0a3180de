#include "sim/cluster/status_lookups.h"

#include <memory>
#include <utility>

#include "api/txn/status_source.h"

namespace rutile::sim {

StatusLookups::StatusLookups(World& world, Cluster& cluster)
    : cluster_(cluster),
      network_(world, cluster, Milliseconds(1)),
      source_(rpc::NewTxnStatusSource({.endpoints = network_.Endpoints(0)},
                                      network_.Connector([](StoreId) {}), network_.clock(),
                                      world.NewRandom().Next(), network_.executor())) {}

void StatusLookups::LookUp(std::size_t node, kv::TxnStatusQuery query, Done done) {
  // The callback refers to the node's services, so it must not outlive the process.
  const auto owned = std::make_shared<Done>(std::move(done));
  cluster_.Adopt(node, owned);
  source_(std::move(query),
          [this, node, weak = std::weak_ptr(owned)](const Result<kv::KnownTxnStatus>& status) {
            if (weak.expired()) return;
            cluster_.requests(node).Post([this, node, weak, status] {
              const std::shared_ptr<Done> reply = weak.lock();
              cluster_.Release(node, reply.get());
              (*reply)(status);
            });
          });
}

}  // namespace rutile::sim
