#include "store/replica/replica.h"

#include <algorithm>
#include <cstdint>
#include <string_view>
#include <utility>

#include "base/check.h"
#include "base/diagnostics/buggify.h"
#include "base/diagnostics/event.h"
#include "base/diagnostics/probe.h"
#include "base/entry_limits.h"
#include "base/prefetch.h"
#include "store/admin/membership.h"
#include "store/peer_message.h"
#include "store/read/read_admission.h"
#include "store/snapshot/snapshot_file.h"

namespace rutile::store {
namespace {

// The simulator delays some completions by this much.
constexpr Duration kBuggifyDelay = Milliseconds(20);
constexpr Duration kUnusedSnapshotInterval = Seconds(1);
// A status shows this many terms, which is enough to see what a change of leader did to the log.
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
  // Nothing is stored before the first vote. The initial members start in the term of their base.
  if (log.state.empty()) return {.term = log.last.term};
  Result<raft::HardState> state = DecodeHardState(log.state);
  // Recovery has verified the checksum, so only a bug can have written a state that is invalid.
  RUTILE_CHECK(state.ok(), state.status().ToString());
  return state.value();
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
          // Placement's followers serve local reads, and the next heartbeat may be a second away.
          .announce_commit = region == kPlacementRegion,
          .quiet = options.hibernate_regions,
          .node_leases = options.hibernate_regions,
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
  // A snapshot that is still to be installed counts as applied. No earlier entry is dispatched to
  // apply, and later ones queue behind the install.
  tail.applied = recovered.install_pending ? recovered.log.base : recovered.applied;
  start.tail = raft::LogTail::Recover(std::move(tail));
  return start;
}

// Passes the admission requests of reads to the store's ReadAdmission, and returns the responses.
// Both lists are encoded by EncodeStringList().
std::string AdmitReads(std::string_view requests, bool is_leader, RegionId region,
                       ReplicaHost& host) {
  std::vector<std::string> responses;
  for (const std::string& request : DecodeStringList(requests)) {
    if (request == kAllReadersCheckLocks) {
      responses.push_back(request);
    } else {
      responses.push_back(is_leader ? host.AdmitRead(region, request) : "");
    }
  }
  return EncodeStringList(responses);
}

// A peer that has stepped down still replies to reads. That must not count as leader contact, or
// its followers would keep their lease promises and never campaign.
bool IsSentOnlyByLeaders(raft::MessageType type) {
  return type == raft::MessageType::kAppend || type == raft::MessageType::kHeartbeat ||
         type == raft::MessageType::kSnapshot;
}

void RecordCommitLatency(const std::vector<Proposal>& committed, const ReplicaDeps& deps) {
  if (committed.empty()) return;
  const Instant now = deps.clock.Now();
  for (const Proposal& proposal : committed) {
    deps.log_metrics.commit_time.Observe(now - proposal.proposed_at);
    if (proposal.trace) proposal.trace->Enter(RequestTrace::Stage::kApply, now);
  }
}

void LogNoLongerImpaired(const Replica& replica, Logger& logger) {
  RUTILE_SOMETIMES(true, "store: an impaired replica has recovered its lost entries");
  RUTILE_EVENT(logger, kInfo, kRepair, "replica has recovered the log entries that its disk lost",
               "replicated from the leader", {"region", ToString(replica.region_id())},
               {"peer", ToString(replica.self())}, {"term", ToString(replica.raft().term())},
               {"last", ToString(replica.raft().tail().last())});
}

// Blocks on the file system.
void RemoveUnusedSnapshot(RegionId region, LogId snapshot, const ReplicaDeps& deps) {
  const SnapshotFile file(deps.files, region, snapshot);
  if (!deps.files.Exists(file.path())) return;
  RUTILE_SOMETIMES(true, "store: an unused snapshot is removed");
  // If this fails, the next start removes the file.
  if (const Status status = file.Remove(); !status.ok()) {
    RUTILE_LOG(deps.logger, kWarn, "cannot remove an unused snapshot file", {"file", file.path()},
               {"error", status.ToString()});
  }
}

}  // namespace

// --- Construction.

Replica::Replica(const ReplicaOptions& options, const Deps& deps, Host& host, Region region,
                 PeerId self, std::uint64_t seed, const Recovered& recovered,
                 std::unique_ptr<StateMachine> machine, raft::Observer* observer)
    : options_(options),
      deps_(deps),
      host_(host),
      // Placement's few small writes must not wait for memory that clients' writes hold.
      admission_({.writes = options.max_waiting_writes,
                  .write_bytes = options.max_waiting_write_bytes,
                  .reads = options.max_waiting_reads},
                 region.id < kFirstUserRegion ? nullptr : &deps.log_memory),
      members_(std::move(region), self, recovered.resident),
      random_(seed),
      raft_(RaftOptions(options, members_.region_id(), self, observer),
            RaftStart(members_.region(), recovered), random_, deps.clock.Now()),
      proposals_(members_.region_id()),
      hibernation_(deps.clock.Now(), options),
      compactor_(recovered.applied.index),
      split_merge_(recovered.replay_to),
      published_(raft_, members_.shared_region()),
      apply_(deps.apply, *this, members_.shared_region(), self, recovered.applied,
             std::move(machine)) {
  if (recovered.install_pending) installing_ = recovered.log.base;
}

std::shared_ptr<Replica> Replica::Create(const ReplicaOptions& options, const Deps& deps,
                                         Host& host, Region region, PeerId self, std::uint64_t seed,
                                         const Recovered& recovered,
                                         std::unique_ptr<StateMachine> machine,
                                         raft::Observer* observer) {
  auto replica = std::make_shared<Replica>(options, deps, host, std::move(region), self, seed,
                                           recovered, std::move(machine), observer);
  replica->apply_.SetOwner(replica);
  if (recovered.install_pending) replica->apply_.PushInterruptedInstall(recovered.log.base);
  if (recovered.is_machine_unloaded) replica->apply_.PushLoad();
  if (recovered.lacks_data) replica->apply_.FailWithoutData();
  return replica;
}

// --- Notifications from the apply executor.

void Replica::OnApplied(Index index) {
  if (!inbox_.OnApplied(index)) return;
  Task flush = WhileAlive([this] { FlushApplied(); });
  if (RUTILE_BUGGIFY("buggify store: it takes long to hear of what is applied")) {
    return deps_.executor.PostAfter(kBuggifyDelay, std::move(flush));
  }
  deps_.executor.Post(std::move(flush));
}

void Replica::OnRegionApplied(std::shared_ptr<const Region> changed, std::vector<Region> children) {
  inbox_.OnRegionUpdate({std::move(changed), std::move(children)});
}

void Replica::OnRangeNeeded(RangeExpansion expansion) {
  deps_.executor.Post(WhileAlive([this, expansion = std::move(expansion)]() mutable {
    split_merge_.AwaitRange(std::move(expansion));
    ReportRegion();
  }));
}

// --- Client requests.

std::optional<RegionError> Replica::CheckRequest(const std::optional<RegionEpoch>& epoch,
                                                 PeerId peer) const {
  if (lifecycle_.is_stopped() || region().IsUninitialized()) return RegionNotFound{region_id()};
  if (region().pending_merge) return Merging{region_id()};
  if (!peer.IsZero() && peer != self()) return MismatchPeerId{.requested = peer, .actual = self()};
  if (epoch && *epoch != region().epoch)
    return EpochNotMatch{host_.RegionsSplitSince(*epoch, region())};
  return std::nullopt;
}

void Replica::Propose(ProposeRequest request) {
  auto* write = std::get_if<WriteRequest>(&request);
  if (write == nullptr) {
    return deps_.executor.Post(
        WhileAlive([this, admin = std::get<AdminRequest>(std::move(request))]() mutable {
          ProposeAdmin(std::move(admin));
        }));
  }
  std::string reason;
  std::optional<AdmissionPermit> admitted =
      admission_.AdmitWrite(write->payload.size(), write->priority, &reason);
  if (RUTILE_BUGGIFY("buggify store: a write is refused")) admitted.reset();
  if (!admitted) return write->done(RegionError(BusyError(std::move(reason))));
  write->admitted = std::move(*admitted);
  Enqueue(std::move(*write));
}

void Replica::Enqueue(WriteRequest&& request) {
  switch (inbox_.Push(request)) {
    case ReplicaInbox::Pushed::kClosed:
      return request.done(RegionError(RegionNotFound{region_id()}));
    case ReplicaInbox::Pushed::kJoined: return;
    case ReplicaInbox::Pushed::kFirst: break;
  }
  Task flush = WhileAlive([this] { FlushWrites(); });
  const Duration delay = deps_.log_memory.WriteDelay();
  if (delay > Duration::zero() && region_id() >= kFirstUserRegion) {
    RUTILE_SOMETIMES(true, "store: writes are delayed under memory pressure");
    deps_.log_memory.RecordWriteDelay();
    return deps_.executor.PostAfter(delay, std::move(flush));
  }
  // A single write is proposed immediately. With others in flight, waiting lets a batch form.
  if (proposals_.size() == 0) {
    deps_.executor.Dispatch(std::move(flush));
  } else {
    deps_.executor.Post(std::move(flush));
  }
}

void Replica::FlushWrites() {
  Prefetch();
  WakeForRequest();
  std::vector<WriteRequest> requests = inbox_.TakeWrites();
  std::vector<Bytes> payloads;
  std::vector<Proposal> accepted;
  const std::size_t max_entry_bytes = MaxEntryBytes(options_, region_id());
  const Instant cutoff = options_.write_cutoff ? options_.write_cutoff->load() : Instant::min();
  for (WriteRequest& request : requests) {
    std::optional<RegionError> error = CheckRequest(request.epoch, request.peer);
    if (!error && request.arrival <= cutoff) error = StaleCommand{};
    if (!error && !raft_.is_leader()) {
      if (parked_.TryPark(request, raft_, deps_.clock, options_)) continue;
      error = members_.NotLeaderError(raft_.leader());
    }
    if (!error && request.term != Term() && request.term != raft_.term()) {
      RUTILE_SOMETIMES(true, "store: a write names an older term of this leader");
      error = StaleCommand{};
    }
    if (!error && request.payload.size() > max_entry_bytes) {
      error = RaftEntryTooLarge{.region = region_id(),
                                .entry_bytes = request.payload.size(),
                                .limit_bytes = max_entry_bytes};
    }
    if (error) {
      request.done(std::move(*error));
      continue;
    }
    payloads.push_back(
        deps_.log_memory.Adopt(std::move(request.payload), std::move(request.admitted.log_memory)));
    accepted.push_back({.done = std::move(request.done),
                        .admitted = std::move(request.admitted),
                        .on_step_down = std::move(request.on_step_down),
                        .trace = std::move(request.trace),
                        .call = std::move(request.call)});
  }
  if (payloads.empty()) return;

  CheckLogMemory();
  const Instant now = deps_.clock.Now();
  auto [outcome, effects] = raft_.Propose(now, std::move(payloads));
  if (const auto* proposed = std::get_if<raft::Proposed>(&outcome)) {
    LogId id = proposed->id;
    for (Proposal& proposal : accepted) {
      proposal.id = id;
      proposal.proposed_at = now;
      if (proposal.trace) proposal.trace->Enter(RequestTrace::Stage::kReplicate, now);
      proposals_.Push(std::move(proposal));
      id.index = id.index.Next();
    }
  } else {
    const raft::ProposeError refusal = std::get<raft::ProposeError>(outcome);
    RUTILE_SOMETIMES(refusal != raft::ProposeError::kBusy,
                     "store: a write arrives during a leader transfer");
    const RegionError error = members_.RefusalError(refusal, raft_);
    for (Proposal& proposal : accepted) proposal.done(error);
  }
  Handle(std::move(effects));
}

void Replica::Read(ReadRequest request) {
  std::string reason;
  std::optional<AdmissionPermit> admitted = admission_.AdmitRead(request.priority, &reason);
  if (RUTILE_BUGGIFY("buggify store: a read is refused")) admitted.reset();
  if (!admitted) return request.Reject(BusyError(std::move(reason)));
  request.admitted = std::move(*admitted);
  Enqueue(std::move(request));
}

void Replica::Enqueue(ReadRequest request) {
  switch (inbox_.Push(request)) {
    case ReplicaInbox::Pushed::kClosed: return request.Reject(RegionNotFound{region_id()});
    case ReplicaInbox::Pushed::kJoined: return;
    case ReplicaInbox::Pushed::kFirst: break;
  }
  deps_.executor.Dispatch(WhileAlive([this] { FlushReads(); }));
}

void Replica::FlushReads() {
  WakeForRequest();
  std::vector<ReadRequest> requests = inbox_.TakeReads();
  std::vector<ReadRequest> accepted;
  for (ReadRequest& read : requests) {
    std::optional<RegionError> error = CheckRequest(read.epoch, read.peer);
    if (!error && !raft_.is_leader()) {
      if (parked_.TryPark(read, raft_, deps_.clock, options_)) continue;
      if (!read.from_follower) error = members_.NotLeaderError(raft_.leader());
    }
    if (error) {
      read.Reject(*std::move(error));
    } else {
      accepted.push_back(std::move(read));
    }
  }
  if (accepted.empty()) return;
  auto [id, context] = reads_.Add(std::move(accepted), raft_.is_leader());
  // A follower forwards the admission requests to the leader. The leader handles its own here.
  if (context && raft_.is_leader()) {
    context = AdmitReads(*context, /*is_leader=*/true, region_id(), host_);
  }
  Handle(raft_.ReadIndex(deps_.clock.Now(), id, std::move(context)));
}

void Replica::ServeReads() {
  RUTILE_SOMETIMES(installing_ && reads_.has_confirmed(), "store: reads wait for an install");
  if (installing_) return;  // The engine holds a mix of old and new data.
  const Index applied = raft_.tail().applied();
  while (std::optional<ReadQueue::Confirmed> ready = reads_.PopReady(applied)) {
    for (ReadRequest& read : ready->reads) {
      if (ready->generation != reads_.Generation(raft_.term())) {
        RUTILE_SOMETIMES(true, "store: a confirmed read must be confirmed again");
        Enqueue(std::move(read));
      } else {
        // The region may have changed while the read waited.
        read.done(CheckRequest(read.epoch, read.peer), std::move(read.admission_response));
      }
    }
  }
  if (reads_.has_confirmed()) apply_.Expedite();
}

// Resubmits the parked requests when a leader is known, or fails them at their deadline.
void Replica::ResumeParked() {
  std::optional<RequestBatch> batch = parked_.Release(raft_, deps_.clock);
  if (!batch) return;
  if (raft_.leader().IsZero()) return batch->Fail(NotLeader{.region = region_id()});
  // They go through the executor, because this may run in the middle of Handle().
  for (WriteRequest& write : batch->writes) Enqueue(std::move(write));
  for (ReadRequest& read : batch->reads) Enqueue(std::move(read));
}

// --- Messages and completions.

void Replica::OnMessage(StoreId from, raft::Message&& message, std::uint64_t promise_epoch) {
  if (message.snapshot) {
    // It comes from a thread that waits for the disk. Other messages must not depend on that thread
    // to schedule their steps.
    auto step = [this, from, snapshot = std::move(message)]() mutable {
      Step(from, snapshot, /*promise_epoch=*/0);
    };
    return deps_.executor.Dispatch(WhileAlive(std::move(step)));
  }
  deps_.steps.Push(shared_from_this(), from, std::move(message), promise_epoch);
}

void Replica::Step(StoreId from, raft::Message& message, std::uint64_t promise_epoch) {
  Prefetch();
  if (lifecycle_.is_stopped() || !members_.Accepts(message)) return;
  if (message.snapshot && DeferSnapshot(from, message)) return;
  // As the leader, it could serve nothing until the install ends. The transfer times out instead.
  if (message.type == raft::MessageType::kTimeoutNow && is_installing()) return;
  if (members_.OnMessage(from, message)) host_.NotifyRemovedPeer(from, message.from, region());
  SyncLiveness();
  if (promise_epoch != 0 && lease_.OnPromise(from, message, promise_epoch, deps_.liveness, raft_)) {
    lease_.UpdateLeaseQuorum(deps_.clock.Now(), region(), deps_.liveness, options_, raft_);
  }
  if (message.type == raft::MessageType::kPreVote || message.type == raft::MessageType::kVote) {
    hibernation_.DelayEarlyElection(deps_.clock.Now(), options_);
    CheckPromise(deps_.clock.Now());
    if (lease_.OnVoteRequest(message, raft_)) {
      const LeasePromise& promise = *lease_.promise();
      host_.Send(promise.store,
                 Encode(LeasePromiseQuery{.region = region_id(), .term = promise.term}));
    }
  }
  if (!message.slice.empty()) CheckLogMemory();
  if (message.type == raft::MessageType::kReadIndex && message.context) {
    // This must happen just before the step. See raft::Message::context.
    *message.context = AdmitReads(*message.context, raft_.is_leader(), region_id(), host_);
  }

  const PeerId sender = message.from;
  const bool is_from_leader = IsSentOnlyByLeaders(message.type);
  const std::optional<LogId> snapshot =
      message.snapshot ? std::optional(message.snapshot->id) : std::nullopt;
  const Instant now = deps_.clock.Now();
  Handle(raft_.Step(now, std::move(message)));

  if (snapshot) RemoveSnapshotOnceUnused(*snapshot);
  if (is_from_leader && sender == raft_.leader()) hibernation_.OnLeaderContact(now);
}

// A snapshot is useless once the log has reached its index without it. Until then, another
// notification of the same file may still be accepted. The apply queue removes the file of the one
// that it has installed.
void Replica::RemoveSnapshotOnceUnused(LogId id) {
  if (lifecycle_.is_stopped() || installing_ == id || id.index == apply_.installed()) return;
  if (!installing_ && id.index <= raft_.tail().committed()) {
    return deps_.background.Post(
        WhileAlive([this, id] { RemoveUnusedSnapshot(region_id(), id, deps_); }));
  }
  deps_.executor.PostAfter(kUnusedSnapshotInterval,
                           WhileAlive([this, id] { RemoveSnapshotOnceUnused(id); }));
}

void Replica::OnPromiseQuery(const LeasePromiseQuery& query) {
  deps_.executor.Post(WhileAlive([this, query] {
    if (lifecycle_.is_stopped()) return;
    if (query.is_over) return lease_.OnTermOver(query.term, raft_);
    Handle(raft_.BroadcastHeartbeat(deps_.clock.Now()));
  }));
}

void Replica::OnSnapshotSent(PeerId to, LogId id, bool sent) {
  deps_.executor.Post(WhileAlive([this, to, id, sent] {
    if (!lifecycle_.is_stopped()) Handle(raft_.OnSnapshotSent(deps_.clock.Now(), to, id, sent));
  }));
}

void Replica::FlushDurable() {
  Prefetch();
  const raft::Mark mark = inbox_.TakeDurable();
  if (lifecycle_.is_stopped()) return MaybeFinishTeardown();
  Handle(raft_.OnDurable(deps_.clock.Now(), mark));
  ReportRegion();
}

void Replica::FlushApplied() {
  Prefetch();
  const Index index = inbox_.TakeApplied();
  // The index is taken first. In the other order, a descriptor that arrived in between would wait
  // for the next entry.
  const bool changed = split_merge_.AddUpdate(inbox_.TakeRegionUpdate());
  if (lifecycle_.is_stopped()) return ReportRegion();
  if (changed) {
    NotifyRemoved(*members_.SetRegion(split_merge_.unreported().region));
    // The descriptor may be newer than `index`.
    split_merge_.HoldUntilDurable(raft_.tail().applying());
  }
  if (installing_ && installing_->index <= index) installing_.reset();
  compactor_.OnApplied(deps_.engine.WrittenSequence(), index);
  // An install reports the snapshot's index, which the tail has counted as applied all along.
  if (index > raft_.tail().applied()) {
    Handle(raft_.OnApplied(deps_.clock.Now(), index));
  } else {
    PublishLeaseState();
  }
  if (changed) {
    SyncLiveness(/*force=*/true);
    ReportRegion();
    host_.OnStateChanged(*this);
    // Clients wait until the followers have applied a merge step too.
    if (split_merge_.HasProposedMerge(raft_.term()))
      Handle(raft_.BroadcastHeartbeat(deps_.clock.Now()));
  }
  ServeReads();
  if (changed || lifecycle_.is_retiring()) StepLifecycle(lifecycle::Applied{});
  if (split_merge_.has_deferred_snapshots()) RetryDeferredSnapshots();
}

// --- Effects of the Raft core.

void Replica::Handle(raft::Effects effects) {
  reads_.ObserveOutgoing(effects.messages, raft_.term());
  if (effects.install) {
    // The tail already counts the snapshot as applied, so both facts must be published together.
    installing_ = effects.install->id;
    reads_.Invalidate();
  }
  // The lease state is published first, because a message may let another peer lead.
  PublishLeaseState();
  SendMessages(effects.messages);
  if (effects.write) SubmitWrite(std::move(*effects.write), effects.install.has_value());
  if (effects.install) {
    apply_.PushInstall(effects.install->id);
    proposals_.FailCoveredBySnapshot(effects.install->id);
  }
  proposals_.RejectSuperseded(raft_.tail());
  if (!effects.committed.empty()) {
    std::vector<Proposal> committed = proposals_.TakeCommitted(effects.committed.last());
    RecordCommitLatency(committed, deps_);
    // Under memory pressure, a follower accepts no more entries until it has applied these.
    const bool may_delay =
        !raft_.is_leader() && !reads_.has_confirmed() && !deps_.log_memory.scarce();
    apply_.PushEntries(std::move(effects.committed), std::move(committed), may_delay);
  }
  for (const raft::ReadReady& ready : effects.reads) {
    const NotLeader not_leader = members_.NotLeaderError(raft_.leader());
    if (reads_.OnReadIndex(ready, raft_.term(), not_leader)) ServeReads();
  }
  for (const raft::ColdRead& read : effects.cold_reads) StartColdRead(read);
  for (const raft::SnapshotWanted& wanted : effects.snapshots) {
    lifecycle_.rebuild().OnSnapshotWanted(wanted.to_peer, raft_, deps_.clock.Now());
    if (const std::optional<Peer> peer = members_.Find(wanted.to_peer)) {
      host_.SendSnapshot(region_id(), self(), *peer, raft_.term());
    } else {
      OnSnapshotSent(wanted.to_peer, {}, /*sent=*/false);  // The core will ask again.
    }
  }
  if (!effects.poisoned.empty()) {
    RUTILE_EVENT(deps_.logger, kError, kRepair,
                 "replica is poisoned and no longer takes part in its region", "broken invariant",
                 {"region", ToString(region_id())}, {"peer", ToString(self())},
                 {"error", effects.poisoned});
    published_.MarkPoisoned();
    proposals_.Abandon("the replica on this store is poisoned");
    deps_.liveness.RecordReplicaFailure();  // Hibernated followers would not notice otherwise.
    host_.OnReplicaStopped(*this);
    Notify(lifecycle::Applied{});  // A retirement must not wait for entries that will never come.
  }
  if (effects.state_changed) {
    if (!raft_.is_leader()) proposals_.OnStepDown();
    host_.OnStateChanged(*this);
    leadership_events_.OnStateChanged(LeadershipContext());
    if (published_.ClearImpaired(raft_.hard_state())) LogNoLongerImpaired(*this, deps_.logger);
    if (raft_.is_leader()) {
      const std::vector<RegionId> children = split_merge_.TakeLeaderless(deps_.clock.Now());
      if (!children.empty()) host_.CampaignInChildren(children);
    }
    ResumeParked();
  }
  if (effects.write) compactor_.OnLogChanged(raft_.tail(), deps_.log_memory);
  published_.PublishLogSizes(raft_.tail());
  published_.PublishCommitted(raft_.tail());
  host_.OnActive(region_id(), published_.activity_period());
  WakeIfNeeded();
}

void Replica::Prefetch() const {
  PrefetchObject(*this);
  raft_.Prefetch();
}

void Replica::PublishLeaseState() {
  lease_.ResetIfOutdated(options_, raft_);
  const Term term = raft_.term();
  published_.PublishLeaseState(raft_, members_.shared_region(),
                               {.generation = reads_.Generation(term),
                                .is_stopped = lifecycle_.is_stopped(),
                                .is_installing = is_installing(),
                                .is_splitting = split_merge_.IsSplitting(raft_.tail()),
                                .has_follower_reads = reads_.HasFollowerReads(term)},
                               lease_.quorum());
  host_.OnActive(region_id(), published_.activity_period());
}

LeadershipEvents::Context Replica::LeadershipContext() const {
  return {.raft = raft_,
          .members = members_,
          .liveness = deps_.liveness,
          .logger = deps_.logger,
          .now = deps_.clock.Now(),
          .leader_contact = hibernation_.leader_contact(),
          .ailment = priority_.Ailment(lifecycle_.is_damaged())};
}

void Replica::SendMessages(const raft::Messages& messages) {
  for (const raft::Message& message : messages) {
    if (RUTILE_BUGGIFY("buggify store: a message to a peer is dropped")) continue;
    const std::optional<Peer> peer = members_.Find(message.to);
    if (!peer) continue;
    if (LeadershipEvents::IsRelevant(message)) {
      leadership_events_.OnSend(message, LeadershipContext());
    }
    if (!message.slice.empty()) deps_.log_metrics.appends.Add();
    const std::uint64_t promise_epoch =
        options_.hibernate_regions ? lease_.Promise(message, *peer, region(), deps_.liveness, raft_)
                                   : 0;
    // Copying a large entry here would delay the heartbeats of all regions on this executor. Later
    // appends take the same path, because the follower would reject one that overtook it.
    if (message.type == raft::MessageType::kAppend &&
        (inbox_.HasOffloadedAppends() || message.slice.size_bytes() > kLargeEntryBytes)) {
      inbox_.OnAppendOffloaded();
      deps_.cold_reads.Post(WhileAlive([this, to = peer->store, message, promise_epoch] {
        host_.Send(to, Encode(region_id(), message, promise_epoch));
        inbox_.OnOffloadedAppendSent();
      }));
      continue;
    }
    host_.Send(peer->store, Encode(region_id(), message, promise_epoch));
  }
}

void Replica::SubmitWrite(raft::LogWrite write, bool installs) {
  wal::RegionWrite out{.region = region_id(),
                       .peer = self(),
                       .term = write.log.mark.term,
                       .epoch = write.log.mark.epoch.value(),
                       .reset = write.log.reset,
                       .truncate = write.log.cut,
                       .slice = std::move(write.log.slice)};
  if (write.hard_state) out.state = EncodeHardState(*write.hard_state);
  Task on_durable = WhileAlive([this, installs, mark = write.log.mark] {
    if (installs) apply_.AllowInstall();
    if (!inbox_.OnLogWriteDurable(mark)) return;
    Task flush = WhileAlive([this] { FlushDurable(); });
    if (RUTILE_BUGGIFY("buggify store: it takes long to hear of a durable write")) {
      return deps_.executor.PostAfter(kBuggifyDelay, std::move(flush));
    }
    deps_.executor.Post(std::move(flush));
  });
  inbox_.OnLogWriteSubmitted();
  deps_.log_writer.Submit(std::move(out), std::move(on_durable));
}

void Replica::StartColdRead(const raft::ColdRead& read) {
  deps_.log_metrics.cold_reads.Add();
  deps_.cold_reads.Post(WhileAlive([this, read] {
    Result<LogSlice> slice = deps_.wal.Read(region_id(), read.prev.index, read.to, read.max_bytes);
    if (!slice.ok()) {
      RUTILE_LOG(deps_.logger, kWarn, "cannot read the log for a lagging peer",
                 {"region", ToString(region_id())}, {"prev", ToString(read.prev)},
                 {"error", slice.status().ToString()});
    }
    deps_.executor.Post(WhileAlive(
        [this, read, found = slice.ok() ? std::move(slice).value() : LogSlice{}]() mutable {
          if (!found.empty()) deps_.log_metrics.cold_reads_found.Add();
          if (lifecycle_.is_stopped()) return;
          Handle(raft_.OnColdRead(deps_.clock.Now(), read, std::move(found)));
        }));
  }));
}

// --- Status.

void Replica::CollectStatus(UniqueFunction<void(std::optional<ReplicaStatus>)> done) {
  deps_.executor.Post([this, weak = weak_from_this(), done = std::move(done)]() mutable {
    const auto alive = weak.lock();
    if (alive == nullptr || lifecycle_.is_stopped()) return done(std::nullopt);
    const raft::LogTail& tail = raft_.tail();
    done(ReplicaStatus{.region = region(),
                       .self = self(),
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
                       .log_segments = deps_.wal.PinnedSegmentCount(region_id()),
                       .peers = raft_.Peers(),
                       .hibernated = raft_.is_hibernated(),
                       .impaired_until = raft_.hard_state().impaired_until
                                             ? std::optional(*raft_.hard_state().impaired_until)
                                             : std::nullopt,
                       .poisoned = raft_.poisoned() ? "see the log" : "",
                       .waiting_writes = admission_.writes(),
                       .waiting_write_bytes = admission_.write_bytes(),
                       .waiting_reads = admission_.reads(),
                       .last_term = tail.last().term,
                       .configuration = raft_.configuration(),
                       .installs_snapshot = installing_.has_value(),
                       .installed = apply_.installed()});
  });
}

}  // namespace rutile::store
