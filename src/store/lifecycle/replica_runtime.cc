#include "store/lifecycle/replica_runtime.h"

#include <cstddef>
#include <deque>
#include <utility>

#include "store/replica/replica.h"

namespace rutile::store {
namespace {

// A woken replica keeps its place in the ticker for this many election timeouts. That is enough for
// a few elections, and for asking whether it is still a member.
constexpr int kElectionTimeoutsPerSlice = 4;

}  // namespace

ReplicaRuntime::ReplicaRuntime(const Deps& deps) : deps_(deps) {
  const ReplicaOptions& options = deps.options.replica;
  const Ticker::Options ticks{.tick = options.tick,
                              .slice_ticks = kElectionTimeoutsPerSlice * options.election_ticks};
  for (Executor* executor : deps.store.executors.regions) {
    tickers_.push_back(std::make_unique<Ticker>(ticks, *executor));
  }
  for (Executor* executor : deps.store.executors.apply) {
    apply_groups_.push_back(std::make_unique<ApplyGroup>(deps.store.engine, *executor));
  }
}

Result<std::shared_ptr<Replica>> ReplicaRuntime::Create(const Region& region, PeerId self,
                                                        const RecoveredReplica& recovered) {
  const StoreDeps& store = deps_.store;
  std::unique_ptr<StateMachine> machine = deps_.options.make_state_machine(region);
  // A replica without data has nothing to load, and placement keeps serving its last state.
  if (!region.IsUninitialized()) RUTILE_RETURN_IF_ERROR(machine->Load(store.engine));
  const std::size_t lane = region.id.value();
  const StoreExecutors& executors = store.executors;
  const auto& observer_of = deps_.observer.raft_observer_for;
  return Replica::Create(
      deps_.options.replica,
      Replica::Deps{.clock = store.clock,
                    .files = store.files,
                    .engine = store.engine,
                    .log_writer = deps_.logs.WriterOf(region.id),
                    .wal = deps_.logs.WalOf(region.id),
                    .executor = *executors.regions[lane % executors.regions.size()],
                    .ticker = *tickers_[lane % tickers_.size()],
                    .liveness = deps_.liveness,
                    .apply_executor = *executors.apply[lane % executors.apply.size()],
                    .apply_group = *apply_groups_[lane % apply_groups_.size()],
                    .background = *executors.background,
                    .logger = store.logger,
                    .log_memory = deps_.log_memory,
                    .log_metrics = deps_.log_metrics,
                    .data_watcher = store.data_watcher,
                    .disk = deps_.disk,
                    .disk_monitor = deps_.disk_monitor,
                    .observer = observer_of ? observer_of(region.id, self) : nullptr},
      deps_.host, region, self, store.random.Next(), recovered, std::move(machine));
}

void ReplicaRuntime::WakeAll(const ReplicaMap& replicas) {
  std::vector<std::deque<std::weak_ptr<Ticker::Client>>> lanes(tickers_.size());
  for (const auto& [id, replica] : replicas) lanes[id.value() % lanes.size()].push_back(replica);
  for (std::size_t i = 0; i < lanes.size(); ++i) tickers_[i]->WakeAll(std::move(lanes[i]));
}

void ReplicaRuntime::SendHeartbeatsTo(const Region& region) {
  for (const Peer& peer : region.peers) {
    if (peer.store != deps_.options.id) deps_.liveness.AddStore(peer.store);
  }
}

}  // namespace rutile::store
