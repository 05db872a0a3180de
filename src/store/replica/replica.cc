#include "store/replica/replica.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <limits>
#include <utility>

#include "base/check.h"
#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"
#include "store/admin/membership.h"
#include "store/busy_backoff.h"
#include "store/disk/disk_monitor.h"
#include "store/peer_message.h"

namespace rutile::store {
namespace {

// Of a completion that is told late on purpose.
constexpr Duration kBuggifyDelay = Milliseconds(20);
// A log that was late is not trusted before it has been in time for so long.
constexpr Duration kLogCalm = Seconds(10);
// Of who should not lead, from the worst. Damaged data stay until another peer leads, and a group
// may go to sleep before a late log is trusted again.
constexpr std::int32_t kDamagedPriority = std::numeric_limits<std::int32_t>::min() + 1;
constexpr std::int32_t kLateLogPriority =
    kDamagedPriority + static_cast<std::int32_t>(DiskCondition::kStalled) + 1;
// Enough to see what a change of leaders made of a log.
constexpr std::size_t kShownTerms = 8;

std::vector<raft::TermRun> NewestTerms(const raft::LogTail& tail) {
  std::vector<raft::TermRun> terms;
  LogId end = tail.last();
  while (end.index > tail.base().index && terms.size() < kShownTerms) {
    const LogId before = end.term == Term()
                             ? tail.base()
                             : tail.FindAgreement({Term(end.term.value() - 1), end.index});
    terms.push_back({before.index.Next(), end.term});
    end = before;
  }
  std::reverse(terms.begin(), terms.end());
  return terms;
}

raft::HardState HardStateOf(const wal::RegionLog& log) {
  // Nothing is stored before the first vote; all first members begin in the term of their base.
  if (log.state.empty()) return {.term = log.last.term};
  Result<raft::HardState> state = DecodeHardState(log.state);
  // Recovery verified the record's checksum: a blob that does not decode was written by a bug.
  RUTILE_CHECK(state.ok(), state.status().ToString());
  return state.value();
}

RegionError TooMuchWaits(RegionId region) {
  return ServerIsBusy{
      .reason = "too many bytes wait to be committed or applied in region " + ToString(region),
      .backoff = kBusyBackoff};
}

// The setting limits what clients write. Placement keeps at least the default, as far as the log's
// memory allows, because it stores the settings and must be able to remove them.
std::size_t MaxEntryBytes(const ReplicaOptions& options, RegionId region) {
  if (region != kPlacementRegion) return options.max_entry_bytes;
  return std::max(options.max_entry_bytes,
                  std::min(ReplicaOptions().max_entry_bytes, options.log_memory_bytes / 2));
}

raft::Options RaftOptions(const ReplicaOptions& options, RegionId region, PeerId self,
                          raft::Observer* observer) {
  return {.id = self,
          .election_ticks = options.election_ticks,
          .heartbeat_ticks = options.heartbeat_ticks,
          .lease = options.lease_reads ? options.lease : Duration::zero(),
          .vote_refusal = options.vote_refusal,
          .max_inflight_messages = options.max_inflight_messages,
          .max_inflight_bytes = options.max_inflight_bytes,
          .max_append_bytes = options.max_append_bytes,
          .max_hand_out_bytes = options.max_apply_batch_bytes,
          .max_uncommitted_bytes = options.max_uncommitted_bytes,
          .max_backlog_bytes = options.max_backlog_bytes,
          .apply_before_durable = options.apply_before_durable,
          // Its followers answer from what they have, and the next heartbeat may be a second away.
          .announce_commit = region == kPlacementRegion,
          .quiet = options.quiet_groups,
          .node_leases = options.quiet_groups,
          .priority = options.leader_priority,
          .observer = observer};
}

raft::Raft::Start RaftStart(const Region& region, const RecoveredReplica& recovered) {
  raft::Raft::Start start;
  start.hard_state = HardStateOf(recovered.log);
  start.configuration = ConfigurationOf(region);
  start.fresh = recovered.fresh;
  raft::LogTail::Recovered tail;
  tail.base = recovered.log.base;
  for (const wal::TermRun& run : recovered.log.runs) tail.runs.push_back({run.start, run.term});
  tail.resident = recovered.resident;
  tail.committed = std::max(start.hard_state.commit, recovered.replay_to);
  // A snapshot that is still to be installed counts as applied: nothing below it will be handed
  // out, and what is handed out waits behind the install.
  tail.applied = recovered.install_pending ? recovered.log.base : recovered.applied;
  start.tail = raft::LogTail::Recover(std::move(tail));
  return start;
}

}  // namespace

Replica::Replica(const ReplicaOptions& options, const Parts& parts, Host& host, Region region,
                 PeerId self, std::uint64_t seed, const Recovered& recovered,
                 std::unique_ptr<StateMachine> machine)
    : options_(options),
      parts_(parts),
      host_(host),
      region_id_(region.id),
      self_(self),
      // Placement's few small writes must not wait for those of clients.
      admission_({.writes = options.max_waiting_writes,
                  .write_bytes = options.max_waiting_write_bytes,
                  .reads = options.max_waiting_reads},
                 region.id < kFirstUserRegion ? nullptr : &parts.log_memory),
      region_(std::make_shared<const Region>(std::move(region))),
      random_(seed),
      raft_(RaftOptions(options, region_id_, self, parts.observer), RaftStart(*region_, recovered),
            random_, parts.clock.Now()),
      proposals_(region_id_),
      flushed_applied_(recovered.applied.index),
      committed_(raft_.tail().committed().value()),
      impaired_(raft_.hard_state().impaired_until.has_value()),
      gate_(GateState{.region = region_, .self = self}),
      apply_({.region = region_id_,
              .self = self,
              .max_batch_bytes = options.max_apply_batch_bytes,
              .clock = &parts.clock,
              .metrics = &parts.log_metrics,
              .watcher = parts.data_watcher,
              .background = &parts.background,
              .group = &parts.apply_group},
             *region_, parts.engine, parts.files, parts.apply_executor, std::move(machine),
             recovered.applied, ApplyCallbacks()) {
  if (recovered.install_pending) installing_ = recovered.log.base;
  split_.replay_to = recovered.replay_to;
  may_hasten_from_ = parts.clock.Now() + options.vote_refusal;
  addresses_.Learn(*region_);
  addresses_.Learn(recovered.resident);
}

std::shared_ptr<Replica> Replica::Create(const ReplicaOptions& options, const Parts& parts,
                                         Host& host, Region region, PeerId self, std::uint64_t seed,
                                         const Recovered& recovered,
                                         std::unique_ptr<StateMachine> machine) {
  auto replica = std::make_shared<Replica>(options, parts, host, std::move(region), self, seed,
                                           recovered, std::move(machine));
  replica->apply_.SetOwner(replica);
  if (recovered.install_pending) {
    replica->apply_.PushInstall(recovered.log.base);
    parts.executor.Post(replica->WhileAlive([&apply = replica->apply_] { apply.MayInstall(); }));
  }
  return replica;
}

Replica::~Replica() = default;

ApplyQueue::Callbacks Replica::ApplyCallbacks() {
  return {
      .on_applied =
          [this](Index index) {
            bool post = false;
            {
              MutexLock lock(mutex_);
              post = !applied_.has_value();
              applied_ = index;
            }
            if (!post) return;
            if (RUTILE_BUGGIFY("buggify store: it takes long to hear of what is applied")) {
              return parts_.executor.PostAfter(kBuggifyDelay,
                                               WhileAlive([this] { FlushApplied(); }));
            }
            parts_.executor.Post(WhileAlive([this] { FlushApplied(); }));
          },
      .on_region =
          [this](const Region& changed, std::vector<Region> parts) {
            MutexLock lock(mutex_);
            new_region_ = std::make_shared<const Region>(changed);
            std::ranges::move(parts, std::back_inserter(new_parts_));
          },
      .on_failure = [this](const Status& status) { host_.OnFailure(status); },
      .on_damage = [this](const Status& status, bool is_stuck) { OnApplyDamage(status, is_stuck); },
      .make_room =
          [this](Growth growth) {
            parts_.executor.Post(
                WhileAlive([this, growth = std::move(growth)] { MakeRoom(growth); }));
          },
      .on_absorbed = [this](const Region& source) { host_.OnAbsorbed(source); }};
}

bool Replica::Tick() {
  ticks_ = NeedsTicks();
  if (!ticks_ && !retired_) CollectLog();
  if (!ticks_) return false;  // Until Handle() finds it awake.
  HeedLiveness();
  HeedLogMemory();
  WatchLog();
  CheckDisk();
  const Instant now = parts_.clock.Now();  // After all that tells the core a time.
  HeedPledge(now);
  HeedBacking(now);
  // No member may sleep through the end of a merge.
  if (region_->frozen) Handle(raft_.Beat(now));
  Handle(raft_.Tick(now));
  Unpark();
  AskIfSilent();
  if (now >= next_collect_ || RUTILE_BUGGIFY("buggify store: the log is collected early")) {
    next_collect_ = now + options_.log_collect_every;
    CollectLog();
  }
  return true;
}

// A leader whose own disk is late commits by the others' disks, and the region stands still with
// the next of them that fails. So while the log of this store is late its replicas have the
// lowest priority: they hand over to whoever has kept up, and do not come back before the disk
// has been well for a while. Where all stores are late it changes nothing.
void Replica::WatchLog() {
  if (options_.late_log == Duration::zero()) return;
  const Instant now = parts_.clock.Now();
  const Duration wait = parts_.log_writer.LongestWait();
  if (wait >= options_.late_log) log_late_until_ = now + kLogCalm;
  const bool late = now < log_late_until_;
  if (late == log_is_late_) return;
  log_is_late_ = late;
  RUTILE_SOMETIMES(late && raft_.is_leader(), "store: a leader's own log is late");
  if (raft_.is_leader()) {
    RUTILE_LOG(parts_.logger, kWarn,
               late ? "this store's log is late: the leader hands over to whoever has kept up"
                    : "this store's log is in time again, and its replica still leads",
               {"region", ToString(region_id_)}, {"term", ToString(raft_.term())},
               {"last", ToString(raft_.tail().last())},
               {"durable", ToString(raft_.tail().durable())},
               {"waits_ms", std::to_string(ToMilliseconds(wait))});
  }
  SetPriority();
}

// The Raft core moves leadership to the voter with the best disk, without any help from placement.
// If all disks are equally bad, the leader stays.
void Replica::CheckDisk() {
  const DiskCondition condition = parts_.disk_monitor.condition();
  if (std::exchange(disk_, condition) != condition) SetPriority();
}

void Replica::SetPriority() {
  std::int32_t priority = options_.leader_priority;
  if (log_is_late_) priority = kLateLogPriority;
  if (disk_ != DiskCondition::kHealthy) {
    priority = kLateLogPriority - static_cast<std::int32_t>(disk_);
  }
  if (rebuild_.is_damaged()) priority = kDamagedPriority;
  Handle(raft_.SetPriority(parts_.clock.Now(), priority));
}

// --- What comes in.

void Replica::Write(WriteRequest request) {
  std::string reason;
  std::optional<Admitted> admitted =
      admission_.AdmitWrite(request.payload.size(), request.priority, &reason);
  if (RUTILE_BUGGIFY("buggify store: a write is refused")) admitted.reset();
  if (!admitted) {
    // What it has proposed and nobody has decided yet may fill the place, for as long as it is cut
    // off: whoever comes then is better told where to go.
    const GateState gate = gate_.Get();
    if (!gate.is_leader) return request.done(RegionError(NotLeaderIn(*gate.region, gate.leader)));
    return request.done(
        RegionError(ServerIsBusy{.reason = std::move(reason), .backoff = kBusyBackoff}));
  }
  request.admitted = std::move(*admitted);
  Enqueue(std::move(request));
}

void Replica::Read(ReadRequest request) {
  std::string reason;
  std::optional<Admitted> admitted = admission_.AdmitRead(request.priority, &reason);
  if (RUTILE_BUGGIFY("buggify store: a read is refused")) admitted.reset();
  if (!admitted) {
    return request.Refuse(
        RegionError(ServerIsBusy{.reason = std::move(reason), .backoff = kBusyBackoff}));
  }
  request.admitted = std::move(*admitted);
  Enqueue(std::move(request));
}

void Replica::Enqueue(WriteRequest request) {
  std::vector<WriteRequest> refused;
  bool post = false;
  {
    MutexLock lock(mutex_);
    post = !closed_ && incoming_writes_.empty();
    (closed_ ? refused : incoming_writes_).push_back(std::move(request));
  }
  for (WriteRequest& late : refused) late.done(RegionError(RegionNotFound{region_id_}));
  if (!post) return;
  if (const Duration pause = parts_.log_memory.Pause(); pause > Duration::zero()) {
    RUTILE_SOMETIMES(true, "store: writes gather for want of memory");
    parts_.log_memory.NotePause();
    return parts_.executor.PostAfter(pause, WhileAlive([this] { FlushWrites(); }));
  }
  // Alone, it goes at once; with others under way, more may gather until the executor gets to it.
  if (proposals_.size() == 0) {
    parts_.executor.Dispatch(WhileAlive([this] { FlushWrites(); }));
  } else {
    parts_.executor.Post(WhileAlive([this] { FlushWrites(); }));
  }
}

void Replica::OnMessage(StoreId from, raft::Message message, std::uint64_t pledge) {
  parts_.executor.Dispatch(WhileAlive([this, from, pledge, message = std::move(message)]() mutable {
    if (!Takes(message)) return;
    if (message.snapshot && MayLoseParts()) return KeepParts(from, std::move(message));
    Hear(from, message);
    HeedLiveness();
    if (pledge != 0) TakePledge(from, message, pledge);
    if (message.type == raft::MessageType::kPreVote || message.type == raft::MessageType::kVote) {
      HearCandidate(message);
    }
    if (!message.slice.empty()) HeedLogMemory();
    if (message.type == raft::MessageType::kReadIndex && message.context) {
      // As close to the core's own answer as this: see raft::Message::context.
      *message.context = AnswerQuestions(*message.context);
    }
    const PeerId sender = message.from;
    const std::optional<LogId> snapshot =
        message.snapshot ? std::optional(message.snapshot->id) : std::nullopt;
    Handle(raft_.Step(parts_.clock.Now(), std::move(message)));
    if (snapshot) DropUnused(*snapshot);
    if (sender == raft_.leader()) heard_leader_ = parts_.clock.Now();
  }));
}

void Replica::TransferLeadership(PeerId to) {
  parts_.executor.Post(WhileAlive([this, to] {
    if (!retired_) Handle(raft_.TransferLeadership(parts_.clock.Now(), to));
  }));
}

void Replica::CollectIfQuiet() {
  parts_.executor.Post(WhileAlive([this] {
    if (!ticks_ && !retired_) CollectLog();
  }));
}

void Replica::OnSnapshotSent(PeerId to, LogId id, bool sent) {
  parts_.executor.Post(WhileAlive([this, to, id, sent] {
    if (!retired_) Handle(raft_.OnSnapshotSent(parts_.clock.Now(), to, id, sent));
  }));
}

NotLeader Replica::NotLeaderError() const { return NotLeaderIn(*region_, raft_.leader()); }

NotLeader Replica::NotLeaderIn(const Region& region, PeerId leader) const {
  NotLeader error{.region = region_id_, .leader = {}};
  if (leader != PeerId() && leader != self_) {
    if (const Peer* peer = region.FindPeer(leader)) error.leader = *peer;
  }
  return error;
}

std::optional<RegionError> Replica::Refusal(const std::optional<RegionEpoch>& epoch,
                                            PeerId peer) const {
  if (retired_ || region_->IsWaiting()) return RegionNotFound{region_id_};
  if (region_->frozen) return Merging{region_id_};
  if (peer != PeerId() && peer != self_) return MismatchPeerId{.requested = peer, .actual = self_};
  if (epoch && *epoch != region_->epoch) {
    return EpochNotMatch{host_.PartsSince(*epoch, *region_)};
  }
  return std::nullopt;
}

void Replica::FlushWrites() {
  RouseForClient();
  std::vector<WriteRequest> requests;
  {
    MutexLock lock(mutex_);
    requests.swap(incoming_writes_);
  }
  std::vector<Bytes> payloads;
  std::vector<Proposal> accepted;
  bool merges = false;
  const std::size_t max_entry_bytes = MaxEntryBytes(options_, region_id_);
  for (WriteRequest& request : requests) {
    std::optional<RegionError> error = Refusal(request.epoch, request.peer);
    if (IsMerge(region_id_, request.payload)) {
      if (error && std::holds_alternative<Merging>(*error)) error.reset();
      merges = true;
    }
    if (!error && !raft_.is_leader()) {
      if (MayPark()) {
        RUTILE_SOMETIMES(true, "store: a write waits for a leader to be known");
        parked_writes_.push_back(std::move(request));
        continue;
      }
      error = NotLeaderError();
    }
    if (!error && request.term != Term() && request.term != raft_.term()) {
      RUTILE_SOMETIMES(true, "store: a write for an older term of this leader");
      error = StaleCommand{};
    }
    if (!error && request.payload.size() > max_entry_bytes) {
      error = RaftEntryTooLarge{.region = region_id_,
                                .entry_bytes = request.payload.size(),
                                .limit_bytes = max_entry_bytes};
    }
    if (error) {
      request.done(std::move(*error));
      continue;
    }
    payloads.push_back(
        parts_.log_memory.Keep(std::move(request.payload), std::move(request.admitted.log_memory)));
    accepted.push_back({.done = std::move(request.done),
                        .admitted = std::move(request.admitted),
                        .on_office_lost = std::move(request.on_office_lost),
                        .trace = std::move(request.trace)});
  }
  if (payloads.empty()) return;

  HeedLogMemory();
  const Instant now = parts_.clock.Now();
  auto [outcome, effects] = raft_.Propose(now, std::move(payloads));
  if (const auto* proposed = std::get_if<raft::Proposed>(&outcome)) {
    if (merges) merge_at_ = raft_.tail().last();
    LogId id = proposed->id;
    for (Proposal& proposal : accepted) {
      proposal.id = id;
      proposal.since = now;
      if (proposal.trace) proposal.trace->Enter(RequestTrace::Stage::kReplicate, now);
      proposals_.Push(std::move(proposal));
      id.index = id.index.Next();
    }
  } else {
    const bool busy = std::get<raft::ProposeError>(outcome) == raft::ProposeError::kBusy;
    RUTILE_SOMETIMES(!busy, "store: a write comes during a transfer of leadership");
    const RegionError error = busy ? TooMuchWaits(region_id_) : RegionError(NotLeaderError());
    for (Proposal& proposal : accepted) proposal.done(error);
  }
  Handle(std::move(effects));
}

// While nobody leads, requests wait a moment for somebody to: a client that is sent away has
// nowhere to go, and comes back with ever longer pauses. Returns whether there is room to wait.
bool Replica::MayPark() {
  if (raft_.leader() != PeerId() || raft_.poisoned()) return false;
  const std::size_t parked = parked_writes_.size() + parked_reads_.size();
  if (parked >= options_.max_parked_requests) return false;
  if (parked == 0) parked_until_ = parts_.clock.Now() + options_.park_time;
  return parts_.clock.Now() < parked_until_;
}

// Takes parked requests up again when a leader is known, or refuses them when their time is up.
void Replica::Unpark() {
  if (parked_writes_.empty() && parked_reads_.empty()) return;
  std::vector<WriteRequest> writes;
  std::vector<ReadRequest> reads;
  if (raft_.leader() == PeerId() && parts_.clock.Now() < parked_until_) return;
  writes.swap(parked_writes_);
  reads.swap(parked_reads_);
  RUTILE_SOMETIMES(raft_.leader() == PeerId(), "store: nobody came to lead in time");
  if (raft_.leader() == PeerId()) {
    for (WriteRequest& write : writes) write.done(RegionError(NotLeaderError()));
    for (ReadRequest& read : reads) read.Refuse(NotLeaderError());
    return;
  }
  // By way of the executor: this may be in the middle of carrying out effects.
  for (WriteRequest& write : writes) Enqueue(std::move(write));
  for (ReadRequest& read : reads) Enqueue(std::move(read));
}

void Replica::FlushDurable() {
  raft::Mark mark;
  {
    MutexLock lock(mutex_);
    mark = *durable_;
    durable_.reset();
  }
  if (retired_) return MaybeRetired();
  Handle(raft_.OnDurable(parts_.clock.Now(), mark));
  TellRegion();
}

void Replica::FlushApplied() {
  Index index;
  {
    MutexLock lock(mutex_);
    index = *applied_;
    applied_.reset();
  }
  // After the index: a descriptor that came in between would wait for the next entry.
  const bool changed = TakeRegion();
  if (retired_) return TellRegion();
  if (changed) {
    TellRemoved(*std::exchange(region_, split_.left));
    split_.applied_at = raft_.tail().applying();  // The descriptor may be newer than `index`.
    addresses_.Learn(*region_);
    addresses_.Forget(*region_);
  }
  if (installing_ && installing_->index <= index) installing_.reset();
  applied_at_.emplace_back(parts_.engine.WrittenSequence(), index);
  // An install reports the snapshot's index, which the tail has counted as applied all along.
  if (index > raft_.tail().applied()) {
    Handle(raft_.OnApplied(parts_.clock.Now(), index));
  } else {
    PublishGate();
  }
  if (changed) {
    TellLiveness();
    TellRegion();
    host_.OnStateChanged(*this);
    // Clients wait until the followers have applied a step of a merge, too.
    if (merge_at_.term == raft_.term()) Handle(raft_.Beat(parts_.clock.Now()));
  }
  ServeReads();
  if (split_.retires || (changed && region_->HasRemoved(self_))) BeginRetirement();
}

// --- What goes out.

void Replica::Handle(raft::Effects effects) {
  NoteForwardedReads(effects.messages);
  if (effects.install) ++installs_;
  // Before any message: what leaves may let another peer lead.
  PublishGate();
  SendMessages(effects.messages);
  if (effects.write) SubmitWrite(std::move(*effects.write), effects.install.has_value());
  if (effects.install) {
    installing_ = effects.install->id;
    apply_.PushInstall(effects.install->id);
    proposals_.SettleBySnapshot(effects.install->id);
  }
  proposals_.RefuseOverruled(raft_.tail());
  if (!effects.committed.empty()) HandOut(std::move(effects.committed));
  for (raft::ReadReady& ready : effects.reads) OnReadReady(std::move(ready));
  for (const raft::ColdRead& read : effects.cold_reads) StartColdRead(read);
  for (const raft::SnapshotWanted& wanted : effects.snapshots) WantSnapshot(wanted.to_peer);
  if (!effects.poisoned.empty()) {
    RUTILE_LOG(parts_.logger, kError, "replica is poisoned: it takes no further part in its region",
               {"region", ToString(region_id_)}, {"peer", ToString(self_)},
               {"reason", effects.poisoned});
    poisoned_.store(true, std::memory_order_relaxed);
    proposals_.Abandon("its replica on this store takes no further part");
    parts_.beat.NoteTrouble();  // Its followers may sleep.
    host_.OnReplicaStopped(*this);
  }
  if (effects.state_changed) {
    if (!raft_.is_leader()) proposals_.OnOfficeLost();
    host_.OnStateChanged(*this);
    NoteMended();
    LeadParts();
    Unpark();
  }
  NoteCachedLog();
  committed_.store(raft_.tail().committed().value(), std::memory_order_relaxed);
  KeepTicking();
}

void Replica::PublishGate() {
  RenewBacking();
  GateState state{.self = self_,
                  .term = raft_.term(),
                  .is_leader = raft_.is_leader() && !retired_,
                  .leader = retired_ ? PeerId() : raft_.leader(),
                  .lease_until = {},
                  .generation = Generation(),
                  .whole = !installing_ && !retired_,
                  .is_retired = retired_,
                  .applied = raft_.tail().applied()};
  const raft::LogTail& tail = raft_.tail();
  // The state machine has what earlier leaders acknowledged once it has applied something of this
  // leader's term (Raft 6.4).
  if (state.is_leader && !IsSplitting() && !region_->frozen &&
      tail.TermAt(tail.applied()) == state.term) {
    state.lease_until = raft_.LeaseUntil();
  }
  // What is committed becomes known to followers, and through them to their readers, before it is
  // applied here. Nobody but a reader can tell, so it matters only where followers serve reads.
  const bool ready = followers_read_ != state.term || tail.applied() == tail.committed();
  gate_.Publish(region_, state, ready, backing_);
}

void Replica::SubmitWrite(raft::LogWrite write, bool installs) {
  wal::RegionWrite out{.region = region_id_,
                       .peer = self_,
                       .term = write.log.mark.term,
                       .epoch = write.log.mark.epoch.value(),
                       .reset = write.log.reset,
                       .cut = write.log.cut,
                       .slice = std::move(write.log.slice)};
  if (write.hard_state) out.state = EncodeHardState(*write.hard_state);
  {
    MutexLock lock(mutex_);
    ++log_writes_;
  }
  parts_.log_writer.Submit(
      std::move(out), WhileAlive([this, installs, mark = write.log.mark] {
        if (installs) apply_.MayInstall();
        bool post = false;
        {
          MutexLock lock(mutex_);
          --log_writes_;
          post = !durable_.has_value();
          // Writes become durable in order, so the newest mark speaks for all before it.
          durable_ = mark;
        }
        if (!post) return;
        if (RUTILE_BUGGIFY("buggify store: it takes long to hear of a durable write")) {
          return parts_.executor.PostAfter(kBuggifyDelay, WhileAlive([this] { FlushDurable(); }));
        }
        parts_.executor.Post(WhileAlive([this] { FlushDurable(); }));
      }));
}

void Replica::SendMessages(const raft::Messages& messages) {
  for (const raft::Message& message : messages) {
    if (RUTILE_BUGGIFY("buggify store: a message to a peer is dropped")) continue;
    if (const std::optional<Peer> peer = addresses_.Find(message.to)) {
      if (!message.slice.empty()) parts_.log_metrics.appends.Add();
      host_.Send(peer->store, Encode(region_id_, message, PledgeWith(message, *peer)));
    }
  }
}

void Replica::HandOut(LogSlice committed) {
  std::vector<Proposal> proposals = proposals_.Take(committed.last());
  if (!proposals.empty()) {
    const Instant now = parts_.clock.Now();
    for (const Proposal& proposal : proposals) {
      parts_.log_metrics.commit_time.Observe(now - proposal.since);
      if (proposal.trace) proposal.trace->Enter(RequestTrace::Stage::kApply, now);
    }
  }
  apply_.PushEntries(std::move(committed), std::move(proposals));
}

void Replica::StartColdRead(const raft::ColdRead& read) {
  parts_.log_metrics.cold_reads.Add();
  parts_.background.Post(WhileAlive([this, read] {
    Result<LogSlice> slice = parts_.wal.Read(region_id_, read.prev.index, read.to, read.max_bytes);
    if (!slice.ok()) {
      RUTILE_LOG(parts_.logger, kWarn, "cannot read the log for a peer that is behind",
                 {"region", ToString(region_id_)}, {"prev", ToString(read.prev)},
                 {"error", slice.status().ToString()});
    }
    parts_.executor.Post(WhileAlive(
        [this, read, found = slice.ok() ? std::move(slice).value() : LogSlice{}]() mutable {
          if (!found.empty()) parts_.log_metrics.cold_answers.Add();
          if (!retired_) Handle(raft_.OnColdRead(parts_.clock.Now(), read, std::move(found)));
        }));
  }));
}

void Replica::WantSnapshot(PeerId to) {
  NoteSnapshotWanted(to);
  if (const std::optional<Peer> peer = addresses_.Find(to)) {
    return host_.SendSnapshot(region_id_, self_, *peer, raft_.term());
  }
  // It is asked for again; the core must not wait for what nobody sends.
  OnSnapshotSent(to, {}, false);
}

void Replica::CollectStatus(UniqueFunction<void(std::optional<ReplicaStatus>)> done) {
  parts_.executor.Post([this, weak = weak_from_this(), done = std::move(done)]() mutable {
    const auto alive = weak.lock();
    if (alive == nullptr || retired_) return done(std::nullopt);
    const raft::LogTail& tail = raft_.tail();
    done(ReplicaStatus{
        .region = *region_,
        .self = self_,
        .leader = raft_.leader(),
        .role = raft_.role(),
        .term = raft_.term(),
        .base = tail.base().index,
        .applied = tail.applied(),
        .committed = tail.committed(),
        .durable = tail.durable(),
        .last = tail.last().index,
        .terms = NewestTerms(tail),
        .applying = tail.applying(),
        .submitted = tail.submitted(),
        .first_resident = tail.first_resident(),
        .resident_bytes = tail.resident_bytes(),
        .log_segments = parts_.wal.SegmentsSince(region_id_),
        .peers = raft_.Peers(),
        .quiet = raft_.is_quiet(),
        .impaired_until = raft_.hard_state().impaired_until
                              ? std::optional(raft_.hard_state().impaired_until->index)
                              : std::nullopt,
        .poisoned = raft_.poisoned() ? "see the log" : "",
        .waiting_writes = admission_.writes(),
        .waiting_write_bytes = admission_.write_bytes(),
        .waiting_reads = admission_.reads(),
        .last_term = tail.last().term,
        .configuration = raft_.configuration(),
        .installs_snapshot = installing_.has_value()});
  });
}

}  // namespace rutile::store
