#include "store/lifecycle/replica_runtime.h"

#include <cstddef>
#include <deque>
#include <optional>
#include <utility>

#include "base/diagnostics/probe.h"
#include "env/disk_wait.h"
#include "store/lifecycle/replica_map.h"
#include "store/replica/replica.h"

namespace rutile::store {
namespace {

// A woken replica keeps its place in the ticker for this many election timeouts. That is enough for
// a few elections, and for asking whether it is still a member.
constexpr int kElectionTimeoutsPerSlice = 4;

}  // namespace

ReplicaRuntime::ReplicaRuntime(const Deps& deps)
    : deps_(deps), apply_reads_(*deps.store.executors.reads) {
  const ReplicaOptions& options = deps.options.replica;
  const Ticker::Options ticks{.tick = options.tick,
                              .slice_ticks = kElectionTimeoutsPerSlice * options.election_ticks};
  for (Executor* executor : deps.store.executors.regions) {
    step_queues_.push_back(std::make_unique<StepQueue>(*executor));
    tickers_.push_back(
        std::make_unique<Ticker>(ticks, deps.store.clock, *executor, *step_queues_.back()));
  }
  apply_executors_ = deps.store.executors.apply;
  if (Executor* system = deps.store.executors.system_apply) apply_executors_.push_back(system);
  for (Executor* executor : apply_executors_) {
    apply_groups_.push_back(std::make_unique<ApplyGroup>(deps.store.engine, *executor));
    apply_timers_.push_back(
        std::make_unique<CoarseTimer>(deps.store.clock, *executor, options.follower_apply_delay));
  }
}

Result<std::shared_ptr<Replica>> ReplicaRuntime::Create(const Region& region, PeerId self,
                                                        const RecoveredReplica& recovered) {
  const StoreDeps& store = deps_.store;
  std::unique_ptr<StateMachine> machine = deps_.options.make_state_machine(region);
  // A split creates its replicas on a region executor.
  std::optional<CachedReadsOnly> cached;
  if (ServingRound::CurrentWork() != nullptr) cached.emplace();
  // A replica without data has nothing to load, and placement keeps serving its last state.
  const Status loaded = region.IsUninitialized() ? Status() : machine->Load(store.engine);
  std::optional<RecoveredReplica> unloaded;
  if (engine::IsInterrupted(loaded)) {
    RUTILE_SOMETIMES(true, "store: a new replica loads its state on the apply executor");
    unloaded.emplace(recovered).is_machine_unloaded = true;
  } else if (!loaded.ok()) {
    return loaded;
  }
  const auto& observer_of = deps_.observer.raft_observer_for;
  raft::Observer* const observer = observer_of ? observer_of(region.id, self) : nullptr;
  return Replica::Create(deps_.options.replica, DepsOf(region.id), deps_.host, region, self,
                         store.random.Next(), unloaded ? *unloaded : recovered, std::move(machine),
                         observer);
}

const ReplicaDeps& ReplicaRuntime::DepsOf(RegionId region) {
  const StoreDeps& store = deps_.store;
  const StoreExecutors& executors = store.executors;
  const std::size_t raft = ExecutorIndexOf(region, executors.regions.size());
  const std::size_t apply = region < kFirstUserRegion && executors.system_apply != nullptr
                                ? executors.apply.size()
                                : ExecutorIndexOf(region, executors.apply.size());
  Executor& blocking = executors.BlockingFor(region);
  Executor& maintenance = executors.MaintenanceFor(region);
  wal::LogWriter& log_writer = deps_.logs.WriterOf(region);
  const ReplicaDeps bound{.clock = store.clock,
                          .files = store.files,
                          .engine = store.engine,
                          .log_writer = log_writer,
                          .wal = deps_.logs.WalOf(region),
                          .executor = *executors.regions[raft],
                          .ticker = *tickers_[raft],
                          .steps = *step_queues_[raft],
                          .liveness = deps_.liveness,
                          .apply = {.clock = store.clock,
                                    .engine = store.engine,
                                    .files = store.files,
                                    .executor = *apply_executors_[apply],
                                    .group = *apply_groups_[apply],
                                    .timer = *apply_timers_[apply],
                                    .blocking = blocking,
                                    .metrics = deps_.log_metrics,
                                    .watcher = store.data_watcher,
                                    .max_batch_bytes = deps_.options.replica.max_apply_batch_bytes,
                                    .reads = &apply_reads_,
                                    .has_check_records = deps_.options.has_check_records},
                          .background = maintenance,
                          .cold_reads = *executors.cold_reads,
                          .logger = store.logger,
                          .log_memory = deps_.log_memory,
                          .log_metrics = deps_.log_metrics,
                          .disk = deps_.disk,
                          .disk_monitor = deps_.disk_monitor};
  return replica_deps_.try_emplace({raft, apply, &blocking, &maintenance, &log_writer}, bound)
      .first->second;
}

void ReplicaRuntime::WakeAll(const ReplicaMap& replicas) {
  std::vector<std::deque<std::weak_ptr<Ticker::Client>>> lanes(tickers_.size());
  for (const auto& [id, replica] : replicas)
    lanes[ExecutorIndexOf(id, lanes.size())].push_back(replica);
  for (std::size_t i = 0; i < lanes.size(); ++i) tickers_[i]->WakeAll(std::move(lanes[i]));
}

void ReplicaRuntime::SendHeartbeatsTo(const Region& region) {
  for (const Peer& peer : region.peers) {
    if (peer.store != deps_.options.id) deps_.liveness.AddStore(peer.store);
  }
}

}  // namespace rutile::store
