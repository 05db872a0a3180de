#include "store/store.h"

#include <algorithm>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "base/exceptions.h"
#include "store/disk/disk_monitor.h"
#include "store/repair/unsafe_recovery.h"

namespace rutile::store {
namespace {

constexpr int kBeatsATimeout = 6;
// Enough for some elections, and to ask whether the replica is a member still.
constexpr int kTimeoutsATurn = 4;
// Of a store with few regions nobody waits for the first tick.
constexpr std::size_t kStartAtOnce = 256;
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

}  // namespace

Store::Store(Options options, Parts parts, std::unique_ptr<wal::LogStreams> logs, Observer observer)
    : options_(std::move(options)),
      parts_(std::move(parts)),
      observer_(std::move(observer)),
      logs_(std::move(logs)),
      disk_(options_.replica.disk_reserve_bytes),
      log_memory_(options_.replica.log_memory_bytes),
      long_reads_(parts_.clock, *parts_.executors.reads, options_.long_reads) {
  for (Executor* executor : parts_.executors.queries) {
    queries_.push_back(std::make_unique<LongReads>(parts_.clock, *executor, options_.queries));
  }
  const auto borders = std::make_shared<RegionBorders>();
  region_map_ = RegionMap(borders);
  parts_.engine.SetBorders(borders);
  log_memory_.SetOnPressure(
      [this] { parts_.executors.regions[0]->Post([this] { RelieveLogMemory(); }); });
  logs_->Start(
      parts_.executors.log, parts_.clock, options_.log_writer,
      [this](const Status& status) { OnFailure(status); }, observer_.on_log_batch);
  disk_monitor_ = std::make_unique<DiskMonitor>(options_.replica, parts_, *logs_, disk_, [this] {
    MutexLock lock(mutex_);
    RouseReplicas();
  });
  beat_ = std::make_unique<NodeBeat>(
      NodeBeat::Options{.interval = options_.replica.vote_refusal / kBeatsATimeout,
                        .timeout = options_.replica.vote_refusal},
      NodeBeat::Parts{.clock = parts_.clock,
                      .executors = parts_.executors.regions,
                      .send =
                          [this](StoreId to, const Beat& beat) {
                            if (beat_->IsLive(to) || MayReturn(observer_, to))
                              Send(to, Encode(beat));
                          },
                      .on_change = [this](StoreId store, bool live) { OnLiveness(store, live); },
                      .may_support = options_.has_node_leases},
      parts_.random.Next());
  for (Executor* executor : parts_.executors.regions) {
    const Ticker::Options ticks{.tick = options_.replica.tick,
                                .turn_ticks = kTimeoutsATurn * options_.replica.election_ticks};
    tickers_.push_back(std::make_unique<Ticker>(ticks, *executor));
  }
  for (Executor* executor : parts_.executors.apply) {
    apply_groups_.push_back(std::make_unique<ApplyGroup>(parts_.engine, *executor));
  }
  sender_ = std::make_unique<SnapshotSender>(
      options_.replica, parts_.engine, parts_.clock, *parts_.executors.background,
      parts_.random.Next() >> 1,
      [this](StoreId to, std::string message) {
        parts_.transport.SendBulk(to, std::move(message));
      },
      [this](RegionId region, PeerId to, LogId id, bool sent) {
        if (const auto replica = Find(region)) replica->OnSnapshotSent(to, id, sent);
      });
  receiver_ = std::make_unique<SnapshotReceiver>(
      options_.replica, parts_.files, parts_.engine, parts_.clock, disk_, parts_.logger,
      [this](StoreId to, std::string message) { parts_.transport.Send(to, std::move(message)); },
      [this](const SnapshotPart& part) { return ClaimSnapshot(part); },
      [this](const SnapshotPart& part) { ReceiveSnapshot(part); });
  salvage_ = std::make_unique<Salvage>(*this);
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
  RUTILE_RETURN_IF_ERROR(store->salvage_->LoadFence());
  RUTILE_RETURN_IF_ERROR(store->Recover(opened.regions, initial));
  store->disk_monitor_->Open();
  return store;
}

void Store::Start() {
  repair_.Start();
  parts_.transport.Start([this](StoreId from, std::string_view bytes) { Receive(from, bytes); });
  MutexLock lock(mutex_);
  started_ = true;
  for (auto& [id, replica] : replicas_) {
    GreetPeersOf(*replica->gate().region);
    if (!options_.replica.quiet_groups || replicas_.size() <= kStartAtOnce) replica->Start();
    // Removed before the process ended, and not destroyed yet.
    if (replica->gate().region->HasRemoved(replica->self())) replica->Retire();
  }
  RouseReplicas();
  if (options_.replica.quiet_groups) beat_->Start();
  parts_.executors.background->PostAfter(kMaintainEvery, [this] { Maintain(); });
  disk_monitor_->Start();
  parts_.executors.background->Post([this] { LookAfterNewcomers(); });
}

void Store::Stop() {
  beat_->Stop();
  MutexLock lock(mutex_);
  stopped_ = true;
}

std::shared_ptr<Replica> Store::Find(RegionId region) const {
  MutexLock lock(mutex_);
  if (stopped_) return nullptr;
  const auto found = replicas_.find(region);
  return found == replicas_.end() ? nullptr : found->second;
}

std::optional<std::uint64_t> Store::RecordsChanged(RegionId region) const {
  const std::shared_ptr<Replica> replica = Find(region);
  if (replica == nullptr) return std::nullopt;
  return replica->records_changed();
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
  if (header.store != StoreId() && header.store != options_.id) {
    return done(RegionError(StoreNotMatch{.requested = header.store, .actual = options_.id}));
  }
  const std::shared_ptr<Replica> replica = Find(header.region);
  if (replica == nullptr) return done(RegionError(RegionNotFound{header.region}));
  CountRequest(*replica);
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

std::optional<GateState> Store::Gate(RegionId region) const {
  const std::shared_ptr<Replica> replica = Find(region);
  if (replica == nullptr) return std::nullopt;
  return replica->gate();
}

void Store::CountRequest(Replica& replica) {
  if (replica.requests().fetch_add(1, std::memory_order_relaxed) == 0) {
    MutexLock lock(mutex_);
    asked_.push_back(replica.region_id());
  }
}

std::map<RegionId, std::uint64_t> Store::TakeRequests() {
  std::map<RegionId, std::uint64_t> requests;
  MutexLock lock(mutex_);
  for (const RegionId id : std::exchange(asked_, {})) {
    const auto found = replicas_.find(id);
    if (found != replicas_.end()) requests[id] += found->second->requests().exchange(0);
  }
  return requests;
}

std::vector<GateState> Store::Gates(RegionId after, std::size_t most) const {
  constexpr std::size_t kAtOnce = 1024;  // Every request needs the lock.
  std::vector<GateState> gates;
  while (gates.size() < most) {
    const std::size_t until = std::min(most, gates.size() + kAtOnce);
    MutexLock lock(mutex_);
    auto next = replicas_.upper_bound(gates.empty() ? after : gates.back().region->id);
    for (; next != replicas_.end() && gates.size() < until; ++next) {
      gates.push_back(next->second->gate());
    }
    if (next == replicas_.end()) break;
  }
  return gates;
}

void Store::NoteLeader(const Replica& replica) {
  const bool leads = replica.gate().is_leader && replica.region_id() >= kFirstUserRegion;
  MutexLock lock(mutex_);
  if (leads) {
    led_.insert(replica.region_id());
  } else {
    led_.erase(replica.region_id());
  }
}

std::vector<GateState> Store::LedGates() const {
  std::vector<RegionId> led;
  {
    MutexLock lock(mutex_);
    led.assign(led_.begin(), led_.end());
  }
  std::vector<GateState> gates;
  gates.reserve(led.size());
  for (const RegionId region : led) {
    std::optional<GateState> gate = Gate(region);
    if (gate && gate->is_leader) gates.push_back(*std::move(gate));
  }
  return gates;
}

std::size_t Store::CountLed() const {
  MutexLock lock(mutex_);
  return led_.size();
}

std::size_t Store::CountReplicas() const {
  MutexLock lock(mutex_);
  return replicas_.size() - replicas_.count(kPlacementRegion);
}

void Store::TransferLeadership(RegionId region, PeerId to) {
  if (const auto replica = Find(region)) replica->TransferLeadership(to);
}

void Store::ChangeMembers(const RequestHeader& header, std::vector<MemberStep> steps,
                          ChangeDone done) {
  if (header.store != StoreId() && header.store != options_.id) {
    return done(RegionError(StoreNotMatch{.requested = header.store, .actual = options_.id}));
  }
  const std::shared_ptr<Replica> replica = Find(header.region);
  if (replica == nullptr) return done(RegionError(RegionNotFound{header.region}));
  replica->ChangeMembers({.steps = std::move(steps),
                          .epoch = header.epoch,
                          .peer = header.peer,
                          .done = std::move(done)});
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
  {
    MutexLock lock(mutex_);
    for (const auto& [id, replica] : replicas_) replicas.push_back(replica);
  }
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
  const std::shared_ptr<Replica> replica = Find(region);
  if (replica == nullptr) return done(std::nullopt);
  replica->CollectStatus(std::move(done));
}

void Store::LookAt(RegionId region, PeerId peer, Index at, ApplyQueue::Look look) {
  const std::shared_ptr<Replica> replica = Find(region);
  if (replica != nullptr && replica->self() == peer) replica->LookAt(at, std::move(look));
}

// --- Messages.

void Store::SendDatagram(StoreId to, const Datagram& datagram) {
  parts_.transport.Send(to, Encode(datagram));
}

void Store::Send(StoreId to, std::string message) { parts_.transport.Send(to, std::move(message)); }

void Store::Receive(StoreId from, std::string_view bytes) {
  log_metrics_.messages.Add();
  if (salvage_->fence().Contains(from)) {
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
    const std::shared_ptr<Replica> replica = Find(envelope->region);
    if (replica != nullptr && replica->self() == envelope->message.to) {
      replica->OnMessage(from, std::move(envelope->message), envelope->pledge);
    } else {
      ReceiveStray(from, replica.get(), std::move(*envelope));
    }
  } else if (auto* part = std::get_if<SnapshotPart>(&message)) {
    parts_.executors.background->Post(
        [this, from, part = std::move(*part)] { ReceivePart(from, part); });
  } else if (auto* reply = std::get_if<SnapshotPartReply>(&message)) {
    parts_.executors.background->Post([this, reply = *reply] { sender_->OnReply(reply); });
  } else if (const auto* beat = std::get_if<Beat>(&message)) {
    beat_->OnBeat(from, *beat);
  } else if (const auto* pledged = std::get_if<PledgeQuery>(&message)) {
    ReceivePledgeQuery(from, *pledged);
  } else if (const auto* query = std::get_if<MembershipQuery>(&message)) {
    AnswerQuery(from, *query);
  } else if (auto* news = std::get_if<MembershipNews>(&message)) {
    const std::shared_ptr<Replica> replica = Find(news->region.id);
    if (replica == nullptr) return LearnOfNewcomer(std::move(*news));
    if (replica->self() == news->to) replica->OnNews(std::move(news->region));
  } else if (const auto* damaged = std::get_if<RebuildQuery>(&message)) {
    if (const auto replica = Find(damaged->region)) replica->OnRebuildQuery(from, *damaged);
  } else if (const auto* permit = std::get_if<RebuildPermit>(&message)) {
    const std::shared_ptr<Replica> replica = Find(permit->region);
    if (replica == nullptr || replica->self() != permit->peer) return;
    if (permit->number == kIntactCopyQuery) return repair_.OnIntactCopy(permit->region);
    replica->OnRebuildPermit(*permit);
  } else if (const auto* datagram = std::get_if<Datagram>(&message)) {
    if (observer_.on_datagram) observer_.on_datagram(from, *datagram);
    for (const auto& watcher : watchers()) watcher->OnDatagram(from, *datagram);
  }
}

// On the background executor, as what destroys a replica is: no part comes in between.
void Store::ReceivePart(StoreId from, const SnapshotPart& part) {
  const std::shared_ptr<Replica> replica = Find(part.region);
  if (replica == nullptr || replica->self() != part.to) return;
  if (disk_.Spend(part.data.size())) disk_monitor_->MeasureSoon();
  const bool is_needed = replica->committed() < part.meta.id.index;
  receiver_->OnPart(from, part, is_needed);
  // The leader learns from the answer how far the log is.
  if (!is_needed) ReceiveSnapshot(part);
}

void Store::ReceiveSnapshot(const SnapshotPart& part) {
  const std::shared_ptr<Replica> replica = Find(part.region);
  if (replica == nullptr) return;
  raft::Message message;
  message.type = raft::MessageType::kSnapshot;
  message.from = part.from;
  message.to = part.to;
  message.term = part.term;
  message.snapshot = part.meta;
  replica->OnMessage(StoreId(), std::move(message));
}

void Store::SendSnapshot(RegionId region, PeerId from, const Peer& to, Term term) {
  const std::shared_ptr<Replica> replica = Find(region);
  if (replica == nullptr) return;
  SnapshotSender::Request request{
      .region = region,
      .from = from,
      .to = to,
      .term = term,
      .ranges_of = [replica](const Region& there) { return replica->machine().Ranges(there); }};
  parts_.executors.background->Post(
      [this, request = std::move(request)]() mutable { sender_->Start(std::move(request)); });
}

void Store::DropSnapshot(RegionId region, PeerId to) {
  parts_.executors.background->Post([this, region, to] { sender_->GiveUp(region, to); });
}

void Store::OnFailure(const Status& status) { observer_.on_failure(status); }

void Store::GreetPeersOf(const Region& region) {
  for (const Peer& peer : region.peers) {
    if (peer.store != options_.id) beat_->Greet(peer.store);
  }
}

void Store::OnLiveness(StoreId store, bool live) {
  RUTILE_LOG(parts_.logger, kInfo, live ? "another store lives" : "another store is silent",
             {"store", ToString(store)});
  MutexLock lock(mutex_);
  RouseReplicas();
}

void Store::RouseReplicas() {
  std::vector<std::deque<std::weak_ptr<Ticker::Client>>> lanes(tickers_.size());
  for (const auto& [id, replica] : replicas_) lanes[id.value() % lanes.size()].push_back(replica);
  for (std::size_t i = 0; i < lanes.size(); ++i) tickers_[i]->RouseAll(std::move(lanes[i]));
}

// Who has led a term and does not lead it now never will again.
void Store::ReceivePledgeQuery(StoreId from, PledgeQuery query) {
  const std::shared_ptr<Replica> replica = Find(query.region);
  if (replica != nullptr) {
    const GateState gate = replica->gate();
    const bool leads = gate.is_leader && gate.term == query.term;
    if (leads || query.is_over) return replica->OnPledgeQuery(query);
  }
  if (!std::exchange(query.is_over, true)) Send(from, Encode(query));
}

void Store::OnStateChanged(const Replica& replica) {
  changes_.fetch_add(1, std::memory_order_relaxed);
  NoteLeader(replica);
  GreetPeersOf(replica.region());
  if (observer_.on_region_changed) observer_.on_region_changed(replica);
  for (const auto& watcher : watchers()) watcher->OnRegionChanged(replica.region().id);
}

void Store::OnReplicaStopped(const Replica& replica) {
  NoteLeader(replica);
  for (const auto& watcher : watchers()) watcher->OnRegionChanged(replica.region().id);
}

void Store::Watch(std::weak_ptr<Watcher> watcher) {
  MutexLock lock(mutex_);
  watchers_.push_back(std::move(watcher));
}

void Store::AdmitReadsBy(std::weak_ptr<ReadAdmission> admission) {
  MutexLock lock(mutex_);
  read_admission_ = std::move(admission);
}

std::string Store::AdmitRead(RegionId region, std::string_view question) {
  std::shared_ptr<ReadAdmission> admission;
  {
    MutexLock lock(mutex_);
    admission = read_admission_.lock();
  }
  return admission == nullptr ? std::string() : admission->Admit(region, question);
}

std::vector<std::shared_ptr<Store::Watcher>> Store::watchers() const {
  std::vector<std::shared_ptr<Watcher>> living;
  MutexLock lock(mutex_);
  for (const std::weak_ptr<Watcher>& watcher : watchers_) {
    if (auto lives = watcher.lock()) living.push_back(std::move(lives));
  }
  return living;
}

void Store::Maintain() {
  parts_.executors.background->PostAfter(kMaintainEvery, [this] { Maintain(); });
  LookAfterNewcomers();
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
    if (const auto replica = Find(region)) replica->CollectIfQuiet();
  }
}

}  // namespace rutile::store
