#include "store/store.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "base/exceptions.h"
#include "store/disk/disk_monitor.h"
#include "store/lifecycle/membership_exchange.h"
#include "store/lifecycle/replica_creator.h"
#include "store/lifecycle/replica_destroyer.h"
#include "store/lifecycle/replica_registry.h"
#include "store/lifecycle/replica_runtime.h"
#include "store/lifecycle/startup_recovery.h"
#include "store/log/log_eviction.h"
#include "store/read/local_reader.h"
#include "store/repair/damage_repair.h"
#include "store/repair/unsafe_recovery.h"
#include "store/replica/replica.h"
#include "store/snapshot/snapshot_manager.h"
#include "store/watcher_list.h"

namespace rutile::store {
namespace {

constexpr int kBeatsATimeout = 6;
constexpr Duration kMaintainEvery = Seconds(5);

// Not once it was removed from the cluster.
bool MayReturn(const StoreObserver& observer, StoreId store) {
  return !observer.known_stores || std::ranges::count(observer.known_stores(), store) > 0;
}

bool Grows(const Command& command) {
  return std::any_of(command.mutations.begin(), command.mutations.end(), [](const Mutation& m) {
    return m.kind == Mutation::Kind::kPut ||
           (m.kind == Mutation::Kind::kCompareAndSwap && !m.swap_deletes);
  });
}

// Whether there is room for it on the leader's disk. For what only deletes there always is: it may
// be the only way to space.
bool HasRoom(const DiskGuard& disk, const Command& command, const RequestHeader& header) {
  const DiskGuard::Level level = disk.level();
  return level == DiskGuard::Level::kRoom || !Grows(command) ||
         (level == DiskGuard::Level::kAlmostFull && header.uses_reserve);
}

// Returns an error if the request is addressed to another store than `self`.
std::optional<RegionError> CheckStore(const RequestHeader& header, StoreId self) {
  if (header.store == StoreId() || header.store == self) return std::nullopt;
  return StoreNotMatch{.requested = header.store, .actual = self};
}

}  // namespace

// --- Startup and shutdown.

Store::Store(Options options, Parts parts, std::unique_ptr<wal::LogStreams> logs, Observer observer)
    : options_(std::move(options)),
      parts_(std::move(parts)),
      observer_(std::move(observer)),
      logs_(std::move(logs)),
      disk_(options_.replica.disk_reserve_bytes),
      log_memory_(options_.replica.log_memory_bytes) {
  auto boundaries = std::make_shared<RegionBorders>();
  parts_.engine.SetBorders(boundaries);
  const auto evict = [this](std::uint64_t age, bool for_followers) {
    registry_->ForEach([=](const std::shared_ptr<Replica>& replica) {
      if (replica->log_hint().cached_bytes > 0) {
        replica->EvictLog({.age = age, .for_followers = for_followers});
      }
    });
  };
  EvictLogsUnderPressure(log_memory_, parts_.executors.regions, evict);
  logs_->Start(
      parts_.executors.log, parts_.clock, options_.log_writer,
      [this](const Status& status) { OnFailure(status); }, observer_.on_log_batch);
  disk_monitor_ = std::make_unique<DiskMonitor>(options_.replica, parts_, *logs_, disk_,
                                                [this] { registry_->WakeAll(); });
  const auto on_liveness = [this](StoreId store, bool live) {
    RUTILE_LOG(parts_.logger, kInfo, live ? "another store lives" : "another store is silent",
               {"store", ToString(store)});
    registry_->WakeAll();
  };
  heartbeat_ = std::make_unique<NodeBeat>(
      NodeBeat::Options{.interval = options_.replica.vote_refusal / kBeatsATimeout,
                        .timeout = options_.replica.vote_refusal},
      NodeBeat::Parts{.clock = parts_.clock,
                      .executors = parts_.executors.regions,
                      .send =
                          [this](StoreId to, const Beat& beat) {
                            if (heartbeat_->IsLive(to) || MayReturn(observer_, to))
                              Send(to, Encode(beat));
                          },
                      .on_change = on_liveness,
                      .may_support = options_.has_node_leases},
      parts_.random.Next());
  CreateComponents(std::move(boundaries));
}

void Store::CreateComponents(std::shared_ptr<RegionBorders> boundaries) {
  const auto on_failure = [this](const Status& status) { OnFailure(status); };
  runtime_ = std::make_unique<ReplicaRuntime>(
      ReplicaRuntime::Deps{options_, parts_, observer_, *logs_, *heartbeat_, log_memory_,
                           log_metrics_, disk_, *disk_monitor_, *this});
  registry_ =
      std::make_unique<ReplicaRegistry>(options_, parts_.clock, *runtime_, std::move(boundaries));
  reader_ = std::make_unique<LocalReader>(
      LocalReader::Deps{options_, parts_, *registry_, samples_, log_metrics_.read_time});
  snapshots_ = std::make_unique<SnapshotManager>(
      SnapshotManager::Deps{options_.replica, parts_, *registry_, disk_, *disk_monitor_},
      parts_.random.Next() >> 1);
  repair_ = std::make_unique<DamageRepair>(
      DamageRepair::Parts{.engine = parts_.engine,
                          .executor = *parts_.executors.background,
                          .clock = parts_.clock,
                          .logger = parts_.logger,
                          .with_regions = [this](const auto& use) { registry_->WithRanges(use); },
                          .inspect = [this](RegionId region) { return registry_->Inspect(region); },
                          .set_state =
                              [this](RegionId region, DataState state) {
                                if (const auto replica = registry_->Find(region))
                                  replica->OnDamage(state);
                              },
                          .on_failure = on_failure});
  destroyer_ = std::make_unique<ReplicaDestroyer>(ReplicaDestroyer::Deps{
      options_, parts_, *logs_, *registry_, *snapshots_, *repair_, on_failure});
  membership_ = std::make_unique<MembershipExchange>(options_.id, parts_.transport, *registry_,
                                                     observer_.known_stores);
  creator_ = std::make_unique<ReplicaCreator>(
      ReplicaCreator::Deps{options_, parts_.logger, *heartbeat_, *runtime_, *registry_, *destroyer_,
                           *membership_, on_failure});
  unsafe_recovery_ = std::make_unique<UnsafeRecovery>(
      UnsafeRecovery::Deps{options_, parts_, *registry_, *destroyer_, *repair_, on_failure});
  watchers_ = std::make_unique<WatcherList>();
}

Store::~Store() = default;

Result<std::unique_ptr<Store>> Store::Open(Options options, Parts parts,
                                           wal::LogStreams::Opened opened,
                                           const std::vector<Region>& initial, Observer observer) {
  Executors& executors = parts.executors;
  for (Executor** optional : {&executors.reads, &executors.control, &executors.disk}) {
    if (*optional == nullptr) *optional = executors.background;
  }
  std::unique_ptr<Store> store(
      new Store(std::move(options), std::move(parts), std::move(opened.logs), std::move(observer)));
  RUTILE_RETURN_IF_ERROR(store->unsafe_recovery_->LoadFence());
  RUTILE_RETURN_IF_ERROR(
      RecoverReplicas({store->options_, store->parts_, *store->logs_, store->log_memory_,
                       *store->runtime_, *store->registry_, *store->destroyer_, *store->snapshots_},
                      opened.regions, initial));
  store->disk_monitor_->Open();
  return store;
}

void Store::Start() {
  repair_->Start();
  parts_.transport.Start([this](StoreId from, std::string_view bytes) { Receive(from, bytes); });
  registry_->Start();
  if (options_.replica.quiet_groups) heartbeat_->Start();
  parts_.executors.background->PostAfter(kMaintainEvery, [this] { Maintain(); });
  disk_monitor_->Start();
  parts_.executors.background->Post([this] { creator_->PollUninitialized(); });
}

void Store::Stop() {
  heartbeat_->Stop();
  registry_->Stop();
}

void Store::Maintain() {
  parts_.executors.background->PostAfter(kMaintainEvery, [this] { Maintain(); });
  creator_->PollUninitialized();
  if (disk_.refuses_growth()) parts_.engine.StartFlush();
  // Regions hold on to old log because the engine has not flushed what they applied, or because
  // they are quiet.
  const std::map<RegionId, Index> pinning = logs_->PinningRegions();
  const bool pinned = !pinning.empty();
  RUTILE_SOMETIMES(pinned, "store: the engine is flushed for the sake of the log");
  if (!pinned && !RUTILE_BUGGIFY("buggify store: the engine is flushed early")) return;
  if (Status status = parts_.engine.Flush(); !status.ok()) {
    OnFailure(std::move(status).WithContext("flush of the key-value engine"));
  }
  for (const auto& [region, index] : pinning) {
    if (const auto replica = registry_->Find(region)) replica->CollectIfQuiet();
  }
}

void Store::Watch(std::weak_ptr<Watcher> watcher) { watchers_->Add(std::move(watcher)); }

void Store::AdmitReadsBy(std::weak_ptr<ReadAdmission> admission) {
  reader_->SetAdmission(std::move(admission));
}

// --- Requests.

void Store::Write(const RequestHeader& header, Command command, WriteDone done,
                  Task on_office_lost) {
  if (header.region < kFirstUserRegion) return done(RegionError(RegionNotFound{header.region}));
  const std::optional<GateState> gate = Gate(header.region);
  if (gate) {
    command.epoch = gate->region->epoch;
    for (const Mutation& mutation : command.mutations) {
      const Region& region = *gate->region;
      const bool end_inside = mutation.kind != Mutation::Kind::kDeleteRange ||
                              region.end_key.empty() ||
                              (!mutation.value.empty() && mutation.value <= region.end_key);
      if (region.Contains(mutation.key) && end_inside) continue;
      // A stale epoch explains the key better than the key does.
      if (header.epoch && *header.epoch != region.epoch) break;
      return done(RegionError(NotIn(region, mutation.key)));
    }
  }
  // Only on the leader: others have better advice than to wait for this disk.
  if (gate && gate->is_leader && !HasRoom(disk_, command, header)) {
    return done(RegionError(DiskFull{.store = options_.id, .reason = disk_.reason()}));
  }
  if (gate && gate->is_leader && options_.check_quorum_space && Grows(command)) {
    std::optional<DiskFull> full = options_.check_quorum_space(*gate->region, header.uses_reserve);
    if (full) return done(RegionError(*std::move(full)));
  }
  std::string payload = EncodeCommand(command);
  if (gate && gate->is_leader && samples_.IsDue()) samples_.AddWrite(header.region, command);
  if (disk_.Spend(payload.size())) disk_monitor_->MeasureSoon();
  WritePayload(header, std::move(payload), std::move(done), std::move(on_office_lost));
}

void Store::WritePayload(const RequestHeader& header, std::string payload, WriteDone done) {
  WritePayload(header, std::move(payload), std::move(done), {});
}

void Store::WritePayload(const RequestHeader& header, std::string payload, WriteDone done,
                         Task on_office_lost) {
  if (auto error = CheckStore(header, options_.id)) return done(*std::move(error));
  const std::shared_ptr<Replica> replica = registry_->Find(header.region);
  if (replica == nullptr) return done(RegionError(RegionNotFound{header.region}));
  registry_->CountRequest(*replica);
  if (header.trace) header.trace->Enter(RequestTrace::Stage::kQueue, parts_.clock.Now());
  const AbortOnException guard("handing a write to the Raft log");
  replica->Write({.payload = std::move(payload),
                  .epoch = header.epoch,
                  .peer = header.peer,
                  .term = header.term,
                  .priority = header.priority,
                  .done = std::move(done),
                  .on_office_lost = std::move(on_office_lost),
                  .trace = header.trace});
}

void Store::Read(const RequestHeader& header, Reader reader, std::string question) {
  reader_->Read(header, std::move(reader), std::move(question));
}

bool Store::ReadHere(const RequestHeader& header, Reader& reader) {
  return reader_->ReadApplied(header, reader);
}

void Store::CatchUp(RegionId region, UniqueFunction<void(std::optional<RegionError>)> done) {
  reader_->CatchUp(region, std::move(done));
}

void Store::TransferLeadership(RegionId region, PeerId to) {
  if (const auto replica = registry_->Find(region)) replica->TransferLeadership(to);
}

void Store::ChangeMembers(const RequestHeader& header, std::vector<MemberStep> steps,
                          ChangeDone done) {
  if (auto error = CheckStore(header, options_.id)) return done(*std::move(error));
  const std::shared_ptr<Replica> replica = registry_->Find(header.region);
  if (replica == nullptr) return done(RegionError(RegionNotFound{header.region}));
  replica->ChangeMembers({.steps = std::move(steps),
                          .epoch = header.epoch,
                          .peer = header.peer,
                          .done = std::move(done)});
}

void Store::Split(const RequestHeader& header, SplitRequest request) {
  if (auto error = CheckStore(header, options_.id)) return request.done(*std::move(error));
  if (header.region < kFirstUserRegion) {
    return request.done(Status(Code::kFailedPrecondition,
                               "region " + ToString(header.region) + " has no keys of users"));
  }
  const std::shared_ptr<Replica> replica = registry_->Find(header.region);
  if (replica == nullptr) return request.done(RegionError(RegionNotFound{header.region}));
  if (replica->gate().is_leader && disk_.refuses_growth()) {
    return request.done(RegionError(DiskFull{.store = options_.id, .reason = disk_.reason()}));
  }
  request.epoch = header.epoch;
  request.peer = header.peer;
  replica->Split(std::move(request));
}

void Store::TakeNews(Region region) {
  if (const auto replica = registry_->Find(region.id)) replica->OnNews(std::move(region));
}

void Store::OnDifference(RegionId region, PeerId peer, Index at) {
  const std::shared_ptr<Replica> replica = registry_->Find(region);
  if (replica == nullptr || replica->self() != peer || region < kFirstUserRegion) return;
  if (replica->gate().region->IsWaiting() || replica->installed() >= at) return;
  RUTILE_LOG(parts_.logger, kError, "the replica here has other data than most",
             {"region", ToString(region)}, {"peer", ToString(peer)},
             {"do", "check the memory and the disk of this machine"});
  registry_->MarkInconsistent(region, at);
  repair_->OnDefect(region);
}

// --- Status.

std::optional<GateState> Store::Gate(RegionId region) const { return registry_->Gate(region); }

std::vector<GateState> Store::Gates(RegionId after, std::size_t most) const {
  return registry_->Gates(after, most);
}

std::vector<GateState> Store::LedGates() const { return registry_->LedGates(); }

std::size_t Store::CountLed() const { return registry_->CountLed(); }

std::size_t Store::CountReplicas() const { return registry_->CountReplicas(); }

std::uint64_t Store::changes() const { return registry_->changes(); }

std::map<RegionId, std::uint64_t> Store::TakeRequests() { return registry_->TakeRequests(); }

Region Store::WhatIsKnown(RegionId region) const { return registry_->LastKnownDescriptor(region); }

bool Store::IsRebuilding() const { return registry_->IsRebuilding(); }

std::vector<std::string> Store::damage() const { return repair_->Describe(); }

const LongReads& Store::long_reads() const { return reader_->long_reads(); }

std::optional<std::uint64_t> Store::RecordsChanged(RegionId region) const {
  const std::shared_ptr<Replica> replica = registry_->Find(region);
  if (replica == nullptr) return std::nullopt;
  return replica->records_changed();
}

LogTotals Store::log_totals() const {
  LogTotals totals;
  registry_->ForEach([&totals](const std::shared_ptr<Replica>& replica) {
    const Replica::LogHint hint = replica->log_hint();
    totals.cached_bytes += hint.cached_bytes;
    totals.most_ahead = std::max(totals.most_ahead, hint.ahead_entries);
    if (hint.poisoned) ++totals.poisoned;
    if (hint.impaired) ++totals.impaired;
  });
  return totals;
}

void Store::CollectStatus(UniqueFunction<void(std::vector<ReplicaStatus>)> done) {
  struct Gathering {
    Mutex mutex;
    std::size_t missing = 0;
    std::vector<ReplicaStatus> found;
    UniqueFunction<void(std::vector<ReplicaStatus>)> done;
  };
  auto gathering = std::make_shared<Gathering>();
  gathering->done = std::move(done);
  std::vector<std::shared_ptr<Replica>> replicas;
  registry_->ForEach([&replicas](const auto& replica) { replicas.push_back(replica); });
  gathering->missing = replicas.size();
  if (replicas.empty()) return gathering->done({});
  for (const auto& replica : replicas) {
    replica->CollectStatus([gathering](std::optional<ReplicaStatus> status) {
      bool last = false;
      {
        MutexLock lock(gathering->mutex);
        if (status) gathering->found.push_back(*std::move(status));
        last = --gathering->missing == 0;
      }
      if (!last) return;
      std::sort(
          gathering->found.begin(), gathering->found.end(),
          [](const ReplicaStatus& a, const ReplicaStatus& b) { return a.region.id < b.region.id; });
      gathering->done(std::move(gathering->found));
    });
  }
}

void Store::CollectStatus(RegionId region,
                          UniqueFunction<void(std::optional<ReplicaStatus>)> done) {
  const std::shared_ptr<Replica> replica = registry_->Find(region);
  if (replica == nullptr) return done(std::nullopt);
  replica->CollectStatus(std::move(done));
}

void Store::LookAt(RegionId region, PeerId peer, Index at, ApplyQueue::Look look) {
  const std::shared_ptr<Replica> replica = registry_->Find(region);
  if (replica != nullptr && replica->self() == peer) replica->LookAt(at, std::move(look));
}

// --- Messages.

void Store::SendDatagram(StoreId to, const Datagram& datagram) {
  parts_.transport.Send(to, Encode(datagram));
}

void Store::Receive(StoreId from, std::string_view bytes) {
  log_metrics_.messages.Add();
  if (unsafe_recovery_->fence().Contains(from)) {
    if (observer_.on_fenced_message) observer_.on_fenced_message(from);
    return;
  }
  Result<PeerMessage> decoded = DecodePeerMessage(bytes, &log_memory_);
  if (!decoded.ok()) {
    RUTILE_LOG(parts_.logger, kWarn, "a message from another store was dropped",
               {"from", ToString(from)}, {"error", decoded.status().ToString()});
    return;
  }
  const AbortOnException guard("handling a message from another store");
  PeerMessage message = std::move(decoded).value();
  if (auto* envelope = std::get_if<RaftEnvelope>(&message)) {
    // Snapshots come as parts; the order to install one is given only here.
    if (envelope->message.type == raft::MessageType::kSnapshot) return;
    const std::shared_ptr<Replica> replica = registry_->Find(envelope->region);
    if (replica != nullptr && replica->self() == envelope->message.to) {
      replica->OnMessage(from, std::move(envelope->message), envelope->pledge);
    } else {
      creator_->OnMessageForAbsentPeer(from, replica.get(), std::move(*envelope));
    }
  } else if (auto* part = std::get_if<SnapshotPart>(&message)) {
    snapshots_->OnChunk(from, std::move(*part));
  } else if (const auto* reply = std::get_if<SnapshotPartReply>(&message)) {
    snapshots_->OnReply(*reply);
  } else if (const auto* beat = std::get_if<Beat>(&message)) {
    heartbeat_->OnBeat(from, *beat);
  } else if (const auto* pledged = std::get_if<PledgeQuery>(&message)) {
    ReceivePledgeQuery(from, *pledged);
  } else if (const auto* query = std::get_if<MembershipQuery>(&message)) {
    membership_->Reply(from, query->region, query->peer);
  } else if (auto* news = std::get_if<MembershipNews>(&message)) {
    const std::shared_ptr<Replica> replica = registry_->Find(news->region.id);
    if (replica == nullptr) return creator_->OnDescriptor(std::move(news->region));
    if (replica->self() == news->to) replica->OnNews(std::move(news->region));
  } else if (const auto* damaged = std::get_if<RebuildQuery>(&message)) {
    if (const auto replica = registry_->Find(damaged->region))
      replica->OnRebuildQuery(from, *damaged);
  } else if (const auto* permit = std::get_if<RebuildPermit>(&message)) {
    const std::shared_ptr<Replica> replica = registry_->Find(permit->region);
    if (replica == nullptr || replica->self() != permit->peer) return;
    if (permit->number == kIntactCopyQuery) return repair_->OnIntactCopy(permit->region);
    replica->OnRebuildPermit(*permit);
  } else if (const auto* datagram = std::get_if<Datagram>(&message)) {
    if (observer_.on_datagram) observer_.on_datagram(from, *datagram);
    watchers_->NotifyDatagram(from, *datagram);
  }
}

// Who has led a term and does not lead it now never will again.
void Store::ReceivePledgeQuery(StoreId from, PledgeQuery query) {
  const std::shared_ptr<Replica> replica = registry_->Find(query.region);
  if (replica != nullptr) {
    const GateState gate = replica->gate();
    const bool leads = gate.is_leader && gate.term == query.term;
    if (leads || query.is_over) return replica->OnPledgeQuery(query);
  }
  if (!std::exchange(query.is_over, true)) Send(from, Encode(query));
}

// --- ReplicaHost.

void Store::Send(StoreId to, std::string message) { parts_.transport.Send(to, std::move(message)); }

void Store::SendSnapshot(RegionId region, PeerId from, const Peer& to, Term term) {
  snapshots_->Send(region, from, to, term);
}

void Store::DropSnapshot(RegionId region, PeerId to) { snapshots_->Cancel(region, to); }

void Store::OnFailure(const Status& status) { observer_.on_failure(status); }

void Store::OnStateChanged(const Replica& replica) {
  registry_->CountChange();
  registry_->UpdateLeadership(replica);
  runtime_->SendHeartbeatsTo(replica.region());
  if (observer_.on_region_changed) observer_.on_region_changed(replica);
  watchers_->NotifyRegionChanged(replica.region().id);
}

void Store::OnReplicaStopped(const Replica& replica) {
  registry_->UpdateLeadership(replica);
  watchers_->NotifyRegionChanged(replica.region().id);
}

void Store::OnRegionApplied(const Region& region, const std::vector<Region>& parts, bool leads) {
  creator_->OnRegionApplied(region, parts, leads);
}

void Store::LeadParts(const std::vector<RegionId>& parts) {
  for (const RegionId part : parts) {
    if (const auto replica = registry_->Find(part)) replica->LeadAtOnce();
  }
}

std::vector<Region> Store::PartsSince(const RegionEpoch& known, const Region& region) const {
  return registry_->RegionsSplitSince(known, region);
}

Room Store::MakeRoom(const Growth& growth) { return registry_->TransferToMergeTarget(growth); }

void Store::OnAbsorbed(const Region& source) { destroyer_->DestroyMergeSource(source); }

bool Store::AwaitsSource(const Freeze& freeze) const { return registry_->MayCommitMerge(freeze); }

std::string Store::AdmitRead(RegionId region, std::string_view question) {
  return reader_->Admit(region, question);
}

void Store::SendNews(StoreId to, PeerId peer, const Region& region) {
  membership_->SendDescriptor(to, peer, region);
}

void Store::AskMembers(RegionId region, PeerId self, const std::vector<StoreId>& stores) {
  membership_->QueryAll(region, self, stores);
}

void Store::OnRetired(PeerId self, const Region& applied, const Region& last, bool is_removed) {
  const std::shared_ptr<Replica> replica = registry_->Find(applied.id);
  if (replica == nullptr) return;  // The store has stopped. The next start finishes the work.
  if (unsafe_recovery_->TakeRetired(replica, applied)) return;
  destroyer_->Destroy(*replica, self, applied, last, is_removed);
}

void Store::OnStuck(RegionId region) { repair_->OnDefect(region); }

void Store::OnStartsOver(const Region& applied, PeerId self, const raft::HardState& state) {
  creator_->Recreate(applied, self, state);
}

}  // namespace rutile::store
