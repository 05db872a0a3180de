#include "sim/workloads/gc_workload.h"

#include "base/status.h"

namespace rutile::sim {

GcWorkload::GcWorkload(World& world, Cluster& cluster, const Options& options)
    : random_(world.NewRandom()), network_(world, cluster, options.max_one_way) {
  if (options.interval <= Duration()) return;
  const client::GcCoordinator::Node node = {.is_coordinator = [] { return true; },
                                            .on_round =
                                                [this](const Result<client::GcRoundResult>& round) {
                                                  if (round.ok() && round.value().is_raised)
                                                    ++raised_;
                                                }};
  coordinator_ = std::make_unique<client::GcCoordinator>(
      client::GcOptions{.client = {.endpoints = network_.Endpoints(0),
                                   .timeout = 5 * options.timeout,
                                   .attempt_timeout = options.timeout},
                        .life_time = options.life,
                        .batch_locks = options.batch_locks},
      options.interval, node, network_.Connector([](StoreId) {}), network_.clock(), random_,
      network_.executor());
}

void GcWorkload::Start() {
  if (coordinator_ != nullptr) coordinator_->Start();
}

void GcWorkload::Stop() {
  if (coordinator_ != nullptr) coordinator_->Stop();
}

}  // namespace rutile::sim
