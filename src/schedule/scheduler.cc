#include "schedule/scheduler.h"

#include <utility>

#include "kv/key_count.h"
#include "kv/lock/lock_handover.h"
#include "schedule/plan/leader_handover.h"
#include "store/store.h"

namespace rutile::schedule {
namespace {

constexpr Duration kPeerDisksInterval = Milliseconds(250);

}  // namespace

Scheduler::Scheduler(const RegionSplitter::Options& split, const Balancer::Options& balance,
                     Deps deps)
    : deps_(std::move(deps)),
      max_down_time_(balance.max_down_time),
      splitter_(split, {.store = deps_.store,
                        .engine = deps_.engine,
                        .scheduler = deps_.transactions,
                        .placement = deps_.placement,
                        .executor = deps_.background,
                        .clock = deps_.clock,
                        .problems = deps_.problems,
                        .api = deps_.api,
                        .is_restoring = deps_.is_restoring}),
      merger_(std::make_shared<RegionMerger>(RegionMerger::Deps{.store = deps_.store,
                                                                .engine = deps_.engine,
                                                                .scheduler = deps_.transactions,
                                                                .placement = deps_.placement,
                                                                .disks = deps_.peer_disks,
                                                                .executor = deps_.control,
                                                                .background = deps_.background,
                                                                .clock = deps_.clock,
                                                                .problems = deps_.problems})),
      balancer_(balance,
                {.store = deps_.store,
                 .placement = deps_.placement,
                 .merger = *merger_,
                 .region_bytes = split.region_bytes,
                 .transfer_leadership = std::bind_front(&Scheduler::TransferLeadership, this),
                 .executor = deps_.control,
                 .clock = deps_.cluster_clock,
                 .logger = deps_.logger,
                 .problems = deps_.problems,
                 .keyspace_bounds = [this] { return splitter_.keyspace_bounds(); },
                 .list_diverged = deps_.list_diverged}),
      load_({.store = deps_.store,
             .placement = deps_.placement,
             .write_time = deps_.store.log_metrics().commit_time,
             .read_time = deps_.store.log_metrics().read_time,
             .requests_so_far = deps_.requests_so_far,
             .executor = deps_.control,
             .splitter = splitter_}),
      key_counter_(
          {.clock = deps_.clock,
           .find_replica = [this](RegionId id) { return deps_.store.GetLeaseState(id); },
           .bytes_of = [this](RegionId id) { return deps_.placement.regions().BytesOf(id); },
           .count_keys =
               [this](const store::Region& region) {
                 return kv::EstimateKeyCount(deps_.engine, region);
               }}) {}

void Scheduler::Start() {
  splitter_.Start();
  boundary_splitter_.Start();
  balancer_.Start();
  load_.Start();
  deps_.control.Post([this] { RefreshPeerDisks(); });
}

void Scheduler::RefreshPeerDisks() {
  deps_.control.PostAfter(kPeerDisksInterval, [this] { RefreshPeerDisks(); });
  deps_.peer_disks.Update(deps_.placement.Stores(), deps_.placement.self());
}

void Scheduler::Reconfigure(const RegionSplitter::Options& split,
                            const Balancer::Options& balance) {
  splitter_.SetLiveOptions(split);
  const std::uint64_t region_bytes = split.region_bytes;
  max_down_time_ = balance.max_down_time;
  deps_.control.Post(
      [this, balance, region_bytes] { balancer_.SetOptions(balance, region_bytes); });
}

void Scheduler::TransferLeadership(RegionId region, PeerId to, store::TransferReason reason) {
  // Replicating the locks reads the engine, and the caller may be the control executor.
  deps_.requests.Post([=, this] {
    kv::PersistMemoryLocks(deps_.store, deps_.transactions, deps_.control, region,
                           [=, this] { deps_.store.TransferLeadership(region, to, reason); });
  });
}

bool Scheduler::CanEvictLeader() const {
  return !LeaderHandover()
              .Next(deps_.placement.self(), deps_.store.ListLeaseStates(), deps_.placement.Stores(),
                    deps_.clock.Now())
              .empty();
}

ClusterInfo Scheduler::GetClusterInfo(Duration uptime) const {
  ClusterInfo cluster =
      BuildClusterInfo(deps_.placement, max_down_time_, /*unreported_age=*/uptime);
  cluster.move_ages = balancer_.moves().Ages(deps_.cluster_clock.Now());
  cluster.diverged = balancer_.diverged();
  return cluster;
}

}  // namespace rutile::schedule
