#include "store/store.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "admission/tenant.h"
#include "base/diagnostics/buggify.h"
#include "base/diagnostics/event.h"
#include "base/diagnostics/probe.h"
#include "base/entry_limits.h"
#include "base/exceptions.h"
#include "store/disk/disk_monitor.h"
#include "store/lifecycle/membership_exchange.h"
#include "store/lifecycle/replica_creator.h"
#include "store/lifecycle/replica_destroyer.h"
#include "store/lifecycle/replica_registry.h"
#include "store/lifecycle/replica_runtime.h"
#include "store/lifecycle/startup_recovery.h"
#include "store/log/log_eviction.h"
#include "store/log/log_limiter.h"
#include "store/log/log_release.h"
#include "store/read/local_reader.h"
#include "store/repair/damage_repair.h"
#include "store/repair/unsafe_recovery.h"
#include "store/replica/replica.h"
#include "store/snapshot/snapshot_manager.h"
#include "store/watcher_list.h"

namespace rutile::store {
namespace {

constexpr int kHeartbeatsPerTimeout = 6;
constexpr Duration kMaintenanceInterval = Seconds(5);

// Returns false once `store` has been removed from the cluster.
bool IsClusterMember(const StoreObserver& observer, StoreId store) {
  return !observer.known_stores || std::ranges::count(observer.known_stores(), store) > 0;
}

bool AddsData(const Command& command) {
  return std::any_of(command.mutations.begin(), command.mutations.end(), [](const Mutation& m) {
    return m.kind == Mutation::Kind::kPut ||
           (m.kind == Mutation::Kind::kCompareAndSwap && !m.swap_deletes);
  });
}

// Returns an error unless this store and a quorum of the region can take a write that adds data.
std::optional<DiskFull> CheckDiskSpace(const StoreOptions& options, const DiskGuard& disk,
                                       const Region& region, bool uses_reserve) {
  const DiskGuard::Level level = disk.level();
  if (level != DiskGuard::Level::kNormal &&
      (level != DiskGuard::Level::kAlmostFull || !uses_reserve)) {
    return DiskFull{.store = options.id, .reason = disk.reason()};
  }
  if (!options.check_quorum_space) return std::nullopt;
  return options.check_quorum_space(region, uses_reserve);
}

// Returns an error if the request is addressed to another store than `self`.
std::optional<RegionError> CheckStore(const RequestHeader& header, StoreId self) {
  if (header.store == StoreId() || header.store == self) return std::nullopt;
  return StoreNotMatch{.requested = header.store, .actual = self};
}

void CollectStatusOf(const std::vector<std::shared_ptr<Replica>>& replicas,
                     UniqueFunction<void(std::vector<ReplicaStatus>)> done) {
  struct Collection {
    Mutex mutex;
    std::size_t missing = 0;
    std::vector<ReplicaStatus> found;
    UniqueFunction<void(std::vector<ReplicaStatus>)> done;
  };
  auto collection = std::make_shared<Collection>();
  collection->done = std::move(done);
  collection->missing = replicas.size();
  if (replicas.empty()) return collection->done({});
  for (const auto& replica : replicas) {
    replica->CollectStatus([collection](std::optional<ReplicaStatus> status) {
      bool last = false;
      {
        MutexLock lock(collection->mutex);
        if (status) collection->found.push_back(*std::move(status));
        last = --collection->missing == 0;
      }
      if (!last) return;
      std::sort(
          collection->found.begin(), collection->found.end(),
          [](const ReplicaStatus& a, const ReplicaStatus& b) { return a.region.id < b.region.id; });
      collection->done(std::move(collection->found));
    });
  }
}

// Such a command is no load, and must not make an idle region look written.
bool RecordsScan(const Command& command) {
  if (command.mutations.empty()) return false;
  const Mutation::Kind kind = command.mutations.front().kind;
  return kind == Mutation::Kind::kSetExpiryDue || kind == Mutation::Kind::kSetCollectedBelow ||
         kind == Mutation::Kind::kSetRawKeys;
}

PeerAccess PeerAccessOf(const StoreOptions& options, const StoreDeps& deps,
                        const ReplicaRegistry& registry, std::uint64_t first_query) {
  const auto stores_of = [&options, &registry](RegionId region) {
    std::vector<StoreId> stores;
    const std::shared_ptr<Replica> replica = registry.Find(region);
    if (replica == nullptr) return stores;
    const LeaseState state = replica->lease_state();
    for (const Peer& peer : state.region->peers) {
      if (peer.store != options.id) stores.push_back(peer.store);
    }
    return stores;
  };
  return {
      .stores_of = stores_of,
      .request_view =
          [&registry](RegionId region, ApplyQueue::ViewCallback done) {
            if (!registry.Inspect(region).has_data) return;
            if (const auto replica = registry.Find(region))
              replica->apply_queue().PushViewRequest({}, std::move(done));
          },
      .send = [&deps](StoreId to,
                      const Datagram& datagram) { deps.transport.SendBulk(to, Encode(datagram)); },
      .has_check_records = options.has_check_records,
      .first_query = first_query};
}

}  // namespace

// --- Startup and shutdown.

Store::Store(Options options, Deps deps, std::unique_ptr<wal::LogStreams> logs, Observer observer)
    : options_(std::move(options)),
      deps_(std::move(deps)),
      observer_(std::move(observer)),
      logs_(std::move(logs)),
      disk_(options_.replica.disk_reserve_bytes),
      log_memory_(options_.replica.log_memory_bytes) {
  auto boundaries = std::make_shared<RegionBoundaries>();
  deps_.engine.SetBoundaries(boundaries);
  const auto on_failure = [this](const Status& status) { OnFailure(status); };
  log_limiter_ = std::make_unique<LogLimiter>(
      LogLimiter::Deps{.logs = *logs_,
                       .engine = deps_.engine,
                       .executor = *deps_.executors.background,
                       .release = std::bind_front(&Store::ReleaseLog, this),
                       .on_failure = on_failure});
  logs_->Start(deps_.executors.log, deps_.clock, options_.log_writer, on_failure,
               [this](const wal::LogWriter::BatchReport& batch) {
                 log_limiter_->OnWritten(batch.bytes);
                 if (observer_.on_log_batch) observer_.on_log_batch(batch);
               });
  disk_monitor_ = std::make_unique<DiskMonitor>(options_.replica, deps_, *logs_, disk_,
                                                [this] { registry_->WakeAll(); });
  const auto on_liveness = [this](StoreId store, bool live) {
    RUTILE_LOG(deps_.logger, kInfo, live ? "store is up" : "store is disconnected",
               {"store", ToString(store)});
    registry_->WakeAll();
  };
  liveness_ = std::make_unique<StoreLiveness>(
      StoreLiveness::Options{.interval = options_.replica.vote_refusal / kHeartbeatsPerTimeout,
                             .timeout = options_.replica.vote_refusal},
      StoreLiveness::Deps{.clock = deps_.clock,
                          .executors = deps_.executors.regions,
                          .send =
                              [this](StoreId to, const StoreHeartbeat& heartbeat) {
                                if (liveness_->IsLive(to) || IsClusterMember(observer_, to))
                                  Send(to, Encode(heartbeat));
                              },
                          .on_change = on_liveness,
                          .may_support = options_.has_node_leases},
      deps_.random.Next());
  CreateComponents(std::move(boundaries));
}

void Store::CreateComponents(std::shared_ptr<RegionBoundaries> boundaries) {
  const auto on_failure = [this](const Status& status) { OnFailure(status); };
  runtime_ = std::make_unique<ReplicaRuntime>(
      ReplicaRuntime::Deps{options_, deps_, observer_, *logs_, *liveness_, log_memory_,
                           log_metrics_, disk_, *disk_monitor_, *this});
  registry_ =
      std::make_unique<ReplicaRegistry>(options_, deps_.clock, *runtime_, std::move(boundaries));
  reader_ = std::make_unique<LocalReader>(
      LocalReader::Deps{options_, deps_, *registry_, samples_, log_metrics_.read_time, pacer_});
  // Late messages for an earlier process must not match the transfers and queries of this one.
  const std::uint64_t first_id = deps_.random.Next() >> 1;
  snapshots_ = std::make_unique<SnapshotManager>(
      SnapshotManager::Deps{options_.replica, deps_, *registry_, disk_, *disk_monitor_, pacer_,
                            options_.has_sst_snapshots},
      first_id);
  repair_ = std::make_unique<DamageRepair>(
      DamageRepair::Deps{.engine = deps_.engine,
                         .executor = *deps_.executors.background,
                         .clock = deps_.clock,
                         .logger = deps_.logger,
                         .with_regions = [this](const auto& use) { registry_->WithRanges(use); },
                         .inspect = [this](RegionId region) { return registry_->Inspect(region); },
                         .set_state =
                             [this](RegionId region, DataState state) {
                               if (const auto replica = registry_->Find(region))
                                 replica->Notify(lifecycle::DataChecked{state});
                             },
                         .on_failure = on_failure,
                         .scrub_executor = &deps_.executors.MaintenanceFor(kPlacementRegion),
                         .pacer = &pacer_,
                         .peers = PeerAccessOf(options_, deps_, *registry_, first_id)});
  destroyer_ = std::make_unique<ReplicaDestroyer>(ReplicaDestroyer::Deps{
      options_, deps_, *logs_, *registry_, *snapshots_, *repair_, on_failure});
  membership_ = std::make_unique<MembershipExchange>(options_.id, deps_.transport, *registry_,
                                                     observer_.known_stores,
                                                     raft::ReadId(deps_.random.Next()));
  creator_ = std::make_unique<ReplicaCreator>(
      ReplicaCreator::Deps{options_, deps_.logger, *liveness_, *runtime_, *registry_, *destroyer_,
                           *membership_, on_failure});
  unsafe_recovery_ = std::make_unique<UnsafeRecovery>(
      UnsafeRecovery::Deps{options_, deps_, *registry_, *destroyer_, *repair_, on_failure});
  watchers_ = std::make_unique<WatcherList>();
}

Store::~Store() = default;

Result<std::unique_ptr<Store>> Store::Open(Options options, Deps deps,
                                           wal::LogStreams::Opened opened,
                                           const std::vector<Region>& initial, Observer observer) {
  Executors& executors = deps.executors;
  for (Executor** optional : {&executors.cold_reads, &executors.control, &executors.disk}) {
    if (*optional == nullptr) *optional = executors.background;
  }
  if (executors.reads == nullptr) executors.reads = executors.background;
  std::unique_ptr<Store> store(
      new Store(std::move(options), std::move(deps), std::move(opened.logs), std::move(observer)));
  RUTILE_RETURN_IF_ERROR(store->unsafe_recovery_->LoadFence());
  RUTILE_RETURN_IF_ERROR(
      RecoverReplicas({store->options_, store->deps_, *store->logs_, store->log_memory_,
                       *store->runtime_, *store->registry_, *store->destroyer_, *store->snapshots_},
                      opened.regions, initial));
  store->disk_monitor_->Open();
  return store;
}

void Store::Start() {
  // Eviction begins only now, because its tasks would outlive a store that fails to open.
  const auto evict = [this](std::uint64_t age, bool for_followers) {
    registry_->ForEach([=](const std::shared_ptr<Replica>& replica) {
      if (replica->published().log_hint().cached_bytes > 0) {
        replica->EvictLog({.age = age, .for_followers = for_followers});
      }
    });
  };
  EvictLogsUnderPressure(log_memory_, deps_.executors.regions, evict);
  log_memory_.EndEviction();  // Repeats the request that recovery may have made.
  repair_->Start();
  log_limiter_->Start();
  deps_.transport.Start([this](StoreId from, std::string_view bytes) { Receive(from, bytes); });
  registry_->Start();
  if (options_.replica.hibernate_regions) liveness_->Start();
  deps_.executors.background->PostAfter(kMaintenanceInterval, [this] { Maintain(); });
  disk_monitor_->Start();
  deps_.executors.background->Post([this] { creator_->PollUninitialized(); });
}

void Store::Stop() {
  liveness_->Stop();
  registry_->Stop();
}

void Store::Maintain() {
  deps_.executors.background->PostAfter(kMaintenanceInterval, [this] { Maintain(); });
  creator_->PollUninitialized();
  if (disk_.rejects_growth()) deps_.engine.StartFlush();
  log_limiter_->Check();
  if (!RUTILE_BUGGIFY("buggify store: the engine is flushed early")) return;
  if (Status status = deps_.engine.Flush(); !status.ok()) {
    OnFailure(std::move(status).WithContext("flush of the key-value engine"));
  }
}

void Store::ReleaseLog(RegionId region, Index index) {
  if (const auto replica = registry_->Find(region)) replica->ReleaseLog(index);
}

void Store::Watch(std::weak_ptr<Watcher> watcher) { watchers_->Add(std::move(watcher)); }

void Store::SetReadAdmission(std::weak_ptr<ReadAdmission> admission) {
  reader_->SetAdmission(std::move(admission));
}

// --- Requests.

void Store::Write(const RequestHeader& header, Command command, WriteDone done, Task on_step_down) {
  if (header.region < kFirstUserRegion) return done(RegionError(RegionNotFound{header.region}));
  const std::shared_ptr<Replica> replica = registry_->Find(header.region);
  const std::optional<LeaseState> state =
      replica != nullptr ? std::optional(replica->lease_state(/*needed_at=*/Instant::min()))
                         : std::nullopt;
  if (state) {
    command.epoch = state->region->epoch;
    for (const Mutation& mutation : command.mutations) {
      const Region& region = *state->region;
      const bool end_inside = mutation.kind != Mutation::Kind::kDeleteRange ||
                              region.end_key.empty() ||
                              (!mutation.value.empty() && mutation.value <= region.end_key);
      if (region.Contains(mutation.key) && end_inside) continue;
      // If the client's epoch is stale, EpochNotMatch is the more useful error. The replica returns
      // it.
      if (header.epoch && *header.epoch != region.epoch) break;
      return done(RegionError(KeyNotInRegionError(region, mutation.key)));
    }
  }
  // Only the leader checks its disk. A follower should reply NotLeader instead. A command that only
  // deletes is always allowed, because it may be the only way to free space.
  if (state && state->is_leader && AddsData(command)) {
    auto full = CheckDiskSpace(options_, disk_, *state->region, header.uses_reserve);
    if (full) return done(RegionError(*std::move(full)));
  }
  std::string payload = EncodeCommand(command);
  if (state && state->is_leader && !RecordsScan(command)) {
    if (samples_.ShouldSample()) samples_.AddWrite(header.region, command);
    const Flow flow{.bytes = payload.size(), .keys = command.mutations.size(), .requests = 1};
    registry_->CountTraffic(*replica, {.written = flow});
    if (admission::Tenant* tenant = header.context.requester.tenant)
      tenant->CountWritten(payload.size());
  }
  if (disk_.RecordWrite(payload.size())) disk_monitor_->MeasureSoon();
  WritePayload(header, std::move(payload), std::move(done), std::move(on_step_down));
}

void Store::WritePayload(const RequestHeader& header, std::string payload, WriteDone done) {
  WritePayload(header, std::move(payload), std::move(done), {});
}

void Store::WritePayload(const RequestHeader& header, std::string payload, WriteDone done,
                         Task on_step_down) {
  if (auto error = CheckStore(header, options_.id)) return done(*std::move(error));
  const std::shared_ptr<Replica> replica = registry_->Find(header.region);
  if (replica == nullptr) return done(RegionError(RegionNotFound{header.region}));
  if (payload.size() > kLargeEntryBytes && !options_.has_large_entries()) {
    const std::size_t limit = std::min(kLargeEntryBytes, options_.replica.max_entry_bytes);
    return done(RegionError(RaftEntryTooLarge{
        .region = header.region, .entry_bytes = payload.size(), .limit_bytes = limit}));
  }
  registry_->CountRequest(*replica);
  if (header.context.trace) {
    header.context.trace->Enter(RequestTrace::Stage::kQueue, deps_.clock.Now());
    header.context.trace->Add(RequestTrace::Counter::kBytesProposed, payload.size());
  }
  const AbortOnException guard("handing a write to the Raft log");
  replica->Propose(WriteRequest{.payload = std::move(payload),
                                .epoch = header.epoch,
                                .peer = header.peer,
                                .term = header.term,
                                .priority = header.context.requester.level,
                                .done = std::move(done),
                                .on_step_down = std::move(on_step_down),
                                .trace = header.context.trace,
                                .call = header.context.call,
                                .arrival = header.context.arrival});
}

bool Store::HasDiskSpace(RegionId region, bool uses_reserve) const {
  const std::optional<LeaseState> state = GetLeaseState(region);
  return !state || !CheckDiskSpace(options_, disk_, *state->region, uses_reserve);
}

bool Store::AdmitBulkWrite(std::uint64_t bytes) {
  if (disk_.rejects_growth() || !disk_.HasSpaceFor(bytes)) return false;
  if (disk_.RecordWrite(bytes)) disk_monitor_->MeasureSoon();
  return true;
}

void Store::Read(const RequestHeader& header, Reader reader, std::string admission_request) {
  reader_->Read(header, std::move(reader), std::move(admission_request));
}

bool Store::ReadApplied(const RequestHeader& header, Reader& reader) {
  return reader_->ReadApplied(header, reader);
}

void Store::CatchUp(RegionId region, UniqueFunction<void(std::optional<RegionError>)> done) {
  reader_->CatchUp(region, std::move(done));
}

void Store::TransferLeadership(RegionId region, PeerId to, TransferReason reason) {
  if (const auto replica = registry_->Find(region)) replica->TransferLeadership(to, reason);
}

void Store::ChangeMembers(const RequestHeader& header, std::vector<MemberStep> steps,
                          ChangeDone done) {
  if (auto error = CheckStore(header, options_.id)) return done(*std::move(error));
  const std::shared_ptr<Replica> replica = registry_->Find(header.region);
  if (replica == nullptr) return done(RegionError(RegionNotFound{header.region}));
  replica->Propose(ChangeRequest{.steps = std::move(steps),
                                 .epoch = header.epoch,
                                 .peer = header.peer,
                                 .done = std::move(done)});
}

void Store::Split(const RequestHeader& header, SplitRequest request) {
  if (auto error = CheckStore(header, options_.id)) return request.done(*std::move(error));
  if (header.region < kFirstUserRegion) {
    return request.done(
        Status(Code::kFailedPrecondition,
               "region " + ToString(header.region) + " is a system region and cannot be split"));
  }
  const std::shared_ptr<Replica> replica = registry_->Find(header.region);
  if (replica == nullptr) return request.done(RegionError(RegionNotFound{header.region}));
  if (replica->lease_state().is_leader && disk_.rejects_growth()) {
    return request.done(RegionError(DiskFull{.store = options_.id, .reason = disk_.reason()}));
  }
  request.epoch = header.epoch;
  request.peer = header.peer;
  replica->Propose(std::move(request));
}

void Store::Merge(RegionId region, MergeRequest request) {
  const std::shared_ptr<Replica> replica = registry_->Find(region);
  if (replica == nullptr) return request.done(RegionError(RegionNotFound{region}));
  replica->Propose(std::move(request));
}

void Store::OnDescriptorLearned(Region region) {
  if (const auto replica = registry_->Find(region.id))
    replica->Notify(lifecycle::RemoteRegion{std::move(region)});
}

void Store::OnConsistencyCheckFailed(RegionId region, PeerId peer, Index at) {
  const std::shared_ptr<Replica> replica = registry_->Find(region);
  if (replica == nullptr || replica->self() != peer || region < kFirstUserRegion) return;
  if (replica->lease_state().region->IsUninitialized() || replica->apply_queue().installed() >= at)
    return;
  RUTILE_EVENT(deps_.logger, kError, kRepair,
               "replica failed the consistency check and will be rebuilt",
               "it differs from the majority", {"region", ToString(region)},
               {"peer", ToString(peer)}, {"do", "check the memory and the disk of this machine"});
  registry_->MarkInconsistent(region, at);
  repair_->OnDefect(region);
}

// --- Status.

std::optional<LeaseState> Store::GetLeaseState(RegionId region) const {
  return registry_->GetLeaseState(region);
}

std::optional<LeaseState> Store::SeekRegion(std::string_view key) const {
  RegionId region;
  registry_->WithRanges([&](const RegionMap& ranges) { region = ranges.Seek(key); });
  return region == RegionId() ? std::nullopt : registry_->GetLeaseState(region);
}

std::vector<LeaseState> Store::ListLeaseStates(RegionId after, std::size_t limit) const {
  return registry_->ListLeaseStates(after, limit);
}

std::vector<LeaseState> Store::ListLeaderLeaseStates() const {
  return registry_->ListLeaderLeaseStates();
}

std::vector<RegionId> Store::ListActiveSince(std::uint64_t* cursor) {
  return registry_->activity().ListSince(cursor);
}

std::size_t Store::CountLeaders() const { return registry_->CountLeaders(); }

std::size_t Store::CountReplicas() const { return registry_->CountReplicas(); }

std::uint64_t Store::changes() const { return registry_->changes(); }

std::map<RegionId, std::uint64_t> Store::TakeRequests() { return registry_->TakeRequests(); }

std::map<RegionId, Traffic> Store::TakeTraffic() { return registry_->TakeTraffic(); }

Region Store::LastKnownDescriptor(RegionId region) const {
  return registry_->LastKnownDescriptor(region);
}

bool Store::IsRebuilding() const { return registry_->IsRebuilding(); }

std::vector<std::string> Store::damage() const { return repair_->Describe(); }

const LongReads& Store::long_reads() const { return reader_->long_reads(); }

std::optional<std::uint64_t> Store::RecordsChanged(RegionId region) const {
  const std::shared_ptr<Replica> replica = registry_->Find(region);
  if (replica == nullptr) return std::nullopt;
  return replica->apply_queue().records_changed();
}

LogTotals Store::log_totals() const { return registry_->SumLogs(); }

void Store::CollectStatus(UniqueFunction<void(std::vector<ReplicaStatus>)> done) {
  std::vector<std::shared_ptr<Replica>> replicas;
  registry_->ForEach([&replicas](const auto& replica) { replicas.push_back(replica); });
  CollectStatusOf(replicas, std::move(done));
}

void Store::CollectStatus(const std::vector<RegionId>& regions,
                          UniqueFunction<void(std::vector<ReplicaStatus>)> done) {
  std::vector<std::shared_ptr<Replica>> replicas;
  for (const RegionId region : regions) {
    if (auto replica = registry_->Find(region)) replicas.push_back(std::move(replica));
  }
  CollectStatusOf(replicas, std::move(done));
}

void Store::CollectStatus(RegionId region,
                          UniqueFunction<void(std::optional<ReplicaStatus>)> done) {
  const std::shared_ptr<Replica> replica = registry_->Find(region);
  if (replica == nullptr) return done(std::nullopt);
  replica->CollectStatus(std::move(done));
}

void Store::InspectAtIndex(RegionId region, PeerId peer, Index at,
                           ApplyQueue::ViewCallback callback) {
  const std::shared_ptr<Replica> replica = registry_->Find(region);
  if (replica != nullptr && replica->self() == peer)
    replica->apply_queue().PushViewRequest(at, std::move(callback));
}

// --- Messages.

void Store::SendDatagram(StoreId to, const Datagram& datagram) {
  deps_.transport.Send(to, Encode(datagram));
}

void Store::Receive(StoreId from, std::string_view bytes) {
  log_metrics_.messages.Add();
  if (unsafe_recovery_->fence().Contains(from)) {
    if (observer_.on_fenced_message) observer_.on_fenced_message(from);
    return;
  }
  Result<PeerMessage> decoded = DecodePeerMessage(bytes, &log_memory_);
  if (!decoded.ok()) {
    RUTILE_LOG(deps_.logger, kWarn, "a message from another store was dropped",
               {"from", ToString(from)}, {"error", decoded.status().ToString()});
    return;
  }
  const AbortOnException guard("handling a message from another store");
  PeerMessage& message = decoded.value();
  if (auto* envelope = std::get_if<RaftEnvelope>(&message)) {
    // Snapshots arrive as chunks. Only SnapshotManager may tell a replica to install one, so such a
    // message from the network is ignored.
    if (envelope->message.type == raft::MessageType::kSnapshot) return;
    const std::shared_ptr<Replica> replica = registry_->Find(envelope->region);
    if (replica != nullptr && replica->self() == envelope->message.to) {
      replica->OnMessage(from, std::move(envelope->message), envelope->promise_epoch);
    } else {
      creator_->OnMessageForAbsentPeer(from, replica.get(), std::move(*envelope));
    }
  } else if (auto* chunk = std::get_if<SnapshotChunk>(&message)) {
    snapshots_->OnChunk(from, std::move(*chunk));
  } else if (const auto* reply = std::get_if<SnapshotChunkReply>(&message)) {
    snapshots_->OnReply(*reply);
  } else if (const auto* heartbeat = std::get_if<StoreHeartbeat>(&message)) {
    liveness_->OnHeartbeat(from, *heartbeat);
  } else if (const auto* promise_query = std::get_if<LeasePromiseQuery>(&message)) {
    ReceiveLeasePromiseQuery(from, *promise_query);
  } else if (const auto* query = std::get_if<MembershipQuery>(&message)) {
    membership_->Reply(from, query->region, query->peer);
  } else if (auto* update = std::get_if<MembershipUpdate>(&message)) {
    const std::shared_ptr<Replica> replica = registry_->Find(update->region.id);
    if (replica == nullptr) return creator_->OnDescriptor(std::move(update->region));
    if (replica->self() == update->to)
      replica->Notify(lifecycle::RemoteRegion{std::move(update->region)});
  } else if (const auto* damaged = std::get_if<RebuildQuery>(&message)) {
    const std::optional<LeaseState> state = GetLeaseState(damaged->region);
    if (!state || !state->is_leader) return;
    repair_->RunIfIntact(state->region, [this, from, request = *damaged] {
      if (const auto replica = registry_->Find(request.region))
        replica->Notify(lifecycle::Query{.from = from, .query = request});
    });
  } else if (const auto* permit = std::get_if<RebuildPermit>(&message)) {
    const std::shared_ptr<Replica> replica = registry_->Find(permit->region);
    if (replica == nullptr || replica->self() != permit->peer) return;
    if (permit->number == kIntactCopyQuery) return repair_->OnIntactCopy(permit->region);
    replica->Notify(*permit);
  } else if (const auto* datagram = std::get_if<Datagram>(&message)) {
    if (const auto release = LogRelease::From(*datagram)) {
      return ReleaseLog(release->region, release->index);
    }
    if (auto piece = PieceMessageOf(*datagram))
      return repair_->OnPieceMessage(from, *std::move(piece));
    if (observer_.on_datagram) observer_.on_datagram(from, *datagram);
    watchers_->NotifyDatagram(from, *datagram);
  }
}

// A peer that no longer leads a term never leads it again, so the reply `is_over` is final.
void Store::ReceiveLeasePromiseQuery(StoreId from, LeasePromiseQuery query) {
  const std::shared_ptr<Replica> replica = registry_->Find(query.region);
  if (replica != nullptr) {
    const LeaseState state = replica->lease_state();
    const bool leads = state.is_leader && state.term == query.term;
    if (leads || query.is_over) return replica->OnPromiseQuery(query);
  }
  if (!std::exchange(query.is_over, true)) Send(from, Encode(query));
}

// --- ReplicaHost.

void Store::Send(StoreId to, std::string message) { deps_.transport.Send(to, std::move(message)); }

void Store::SendSnapshot(RegionId region, PeerId from, const Peer& to, Term term) {
  snapshots_->Send(region, from, to, term);
}

void Store::DropSnapshot(RegionId region, PeerId to) { snapshots_->Cancel(region, to); }

void Store::OnFailure(const Status& status) { observer_.on_failure(status); }

void Store::OnActive(RegionId region, std::uint64_t* recorded_in) {
  registry_->activity().RecordOnce(region, recorded_in);
}

void Store::OnStateChanged(const Replica& replica) {
  registry_->UpdateLeadership(replica);
  registry_->CountChange();  // Whoever sees the new count must also see the new leader.
  runtime_->SendHeartbeatsTo(replica.region());
  if (observer_.on_region_changed) observer_.on_region_changed(replica);
  watchers_->NotifyRegionChanged(replica.region().id);
}

void Store::OnReplicaStopped(const Replica& replica) {
  registry_->UpdateLeadership(replica);
  watchers_->NotifyRegionChanged(replica.region().id);
}

void Store::OnRegionApplied(const Region& region, const std::vector<Region>& children, bool leads) {
  creator_->OnRegionApplied(region, children, leads);
}

void Store::CampaignInChildren(const std::vector<RegionId>& children) {
  for (const RegionId child : children) {
    if (const auto replica = registry_->Find(child)) replica->CampaignImmediately();
  }
}

std::vector<Region> Store::RegionsSplitSince(const RegionEpoch& known, const Region& region) const {
  return registry_->RegionsSplitSince(known, region);
}

void Store::AcquireRange(RangeExpansion expansion, Executor& executor,
                         UniqueFunction<void(RangeTransfer)> done) {
  registry_->handover().Begin(std::move(expansion), executor, std::move(done));
}

void Store::OnMergeSourceStopped(RegionId target, RangeTransfer result) {
  registry_->handover().OnSourceStopped(target, result);
}

void Store::OnMergeCommitted(const Region& source) { destroyer_->DestroyMergeSource(source); }

bool Store::IsAwaitingMergeSource(const PendingMerge& merge) const {
  return registry_->MayCommitMerge(merge);
}

std::string Store::AdmitRead(RegionId region, std::string_view admission_request) {
  return reader_->Admit(region, admission_request);
}

void Store::NotifyRemovedPeer(StoreId to, PeerId peer, const Region& region) {
  membership_->SendDescriptor(to, peer, region);
}

void Store::QueryMembership(RegionId region, PeerId self, const std::vector<StoreId>& stores) {
  membership_->QueryAll(region, self, stores);
}

void Store::OnRetired(PeerId self, const Region& applied, const Region& last, bool is_removed) {
  const std::shared_ptr<Replica> replica = registry_->Find(applied.id);
  if (replica == nullptr) return;  // The store has stopped. The next start finishes the work.
  if (unsafe_recovery_->TakeRetired(replica, applied)) return;
  destroyer_->Destroy(*replica, self, applied, last, is_removed);
}

void Store::OnStuck(RegionId region) { repair_->OnDefect(region); }

void Store::OnReadyToRebuild(const Region& applied, PeerId self, const raft::HardState& state) {
  creator_->Recreate(applied, self, state);
}

}  // namespace rutile::store
