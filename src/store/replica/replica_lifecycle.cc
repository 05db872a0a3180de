// How a replica comes to be one among others, and how it ends.

#include <utility>

#include "base/diagnostics/probe.h"
#include "store/replica/replica.h"

namespace rutile::store {
namespace {

// Whoever hears of no leader for so many election timeouts asks whether it is a member still. An
// election takes less when all is well, and asking does no harm when it is not.
constexpr int kSilentTimeouts = 3;
constexpr Duration kTellAgain = Seconds(1);

}  // namespace

void Replica::TakeOver(std::vector<std::string> first_commands, UniqueFunction<void(Status)> done) {
  parts_.executor.Post(
      WhileAlive([this, commands = std::move(first_commands), done = std::move(done)]() mutable {
        const std::string region = "region " + ToString(region_id_);
        if (retired_ || region_->IsWaiting()) {
          return done(Status(Code::kFailedPrecondition, region + " has no data here"));
        }
        std::vector<Bytes> entries;
        entries.reserve(commands.size());
        for (std::string& command : commands) entries.emplace_back(std::move(command));
        const Term before = raft_.term();
        const LogId last = raft_.tail().last();
        Handle(raft_.TakeOver(parts_.clock.Now(), std::move(entries)));
        if (raft_.term() == before) {
          return done(Status(Code::kFailedPrecondition,
                             region + " has a leader, peer " + ToString(raft_.leader())));
        }
        RUTILE_LOG(parts_.logger, kWarn, "a region goes on without its majority, by order",
                   {"region", ToString(region_id_)}, {"last", ToString(last)},
                   {"without", ToString(raft_.configuration())});
        done({});
      }));
}

void Replica::ForceCommit() {
  parts_.executor.Post(WhileAlive([this] {
    // A replica that applied its own removal would destroy the data that are to be saved.
    if (retired_ || region_->IsWaiting() || !raft_.configuration().IsMember(self_)) return;
    Handle(raft_.ForceCommit(parts_.clock.Now()));
  }));
}

void Replica::ChangeMembers(ChangeRequest request) {
  parts_.executor.Post(
      WhileAlive([this, request = std::move(request)]() mutable { Change(std::move(request)); }));
}

void Replica::Change(ChangeRequest request) {
  HeedLiveness();
  if (std::optional<RegionError> error = Refusal(request.epoch, request.peer)) {
    return request.done(std::move(*error));
  }
  if (!raft_.is_leader()) return request.done(RegionError(NotLeaderError()));
  Result<raft::ConfigurationChange> change = PlanChange(*region_, request.steps, ViewOf(raft_));
  if (!change.ok()) return request.done(change.status());
  if (MayBeFrozen()) {
    return request.done(Status(Code::kUnavailable,
                               "region " + ToString(region_id_) + " has entries to apply first"));
  }
  auto [proposed, effects] = raft_.ProposeChange(parts_.clock.Now(), change.value());
  if (!proposed.ok()) {
    RUTILE_SOMETIMES(proposed.status().code() == Code::kUnavailable,
                     "store: a change of members has to wait for the last one");
    return request.done(proposed.status());
  }
  for (const MemberStep& step : request.steps) addresses_.Learn(step.peer.id, step.peer.store);
  RUTILE_LOG(parts_.logger, kInfo, "a change of members is proposed",
             {"region", ToString(region_id_)}, {"at", ToString(proposed.value().id)},
             {"now", ToString(raft_.configuration())});
  auto answer = [done = std::move(request.done)](WriteOutcome outcome) mutable {
    if (auto* error = std::get_if<RegionError>(&outcome)) return done(std::move(*error));
    done(Status());
  };
  proposals_.Push(
      {.id = proposed.value().id, .done = std::move(answer), .since = parts_.clock.Now()});
  Handle(std::move(effects));
}

// Whether the core may be given the message. One that was retired, or waits, takes less.
bool Replica::Takes(const raft::Message& message) const {
  if (retired_) return false;
  // A log from its very beginning, without the descriptor that was in force there, is of no use.
  return !region_->IsWaiting() || message.type != raft::MessageType::kAppend ||
         !message.slice.prev.index.IsZero();
}

// Learns who says this from where, and tells who was removed.
void Replica::Hear(StoreId from, const raft::Message& message) {
  if (from.IsZero()) return;
  addresses_.Learn(message.from, from);
  if (message.type == raft::MessageType::kAppend) addresses_.Learn(message.slice);
  if (!region_->HasRemoved(message.from)) return;
  switch (message.type) {
    case raft::MessageType::kPreVote:
    case raft::MessageType::kVote:
    case raft::MessageType::kAppend:
    case raft::MessageType::kHeartbeat:
    case raft::MessageType::kReadIndex:
      RUTILE_SOMETIMES(true, "store: a removed peer that does not know is told");
      return host_.SendNews(from, message.from, *region_);
    default: return;
  }
}

// Tells who was a member in `before` and is none now. Who is removed does not get the entry that
// says so, and asks when it hears of no leader. In a quiet group it does not expect to hear of one.
void Replica::TellRemoved(const Region& before, int times) {
  bool is_any = false;
  for (const Peer& peer : before.peers) {
    if (peer.id == self_ || !region_->HasRemoved(peer.id)) continue;
    is_any = true;
    host_.SendNews(peer.store, peer.id, *region_);
  }
  if (!is_any || times == 1) return;
  parts_.executor.PostAfter(kTellAgain, WhileAlive([this, before, times] {
                              if (!retired_) TellRemoved(before, times - 1);
                            }));
}

void Replica::AskIfSilent() {
  const Instant now = parts_.clock.Now();
  if (raft_.is_leader()) heard_leader_ = now;
  if (now - heard_leader_ < options_.tick * options_.election_ticks * kSilentTimeouts) return;
  heard_leader_ = now;
  host_.AskMembers(region_id_, self_, addresses_.Stores());
}

void Replica::OnNews(Region region) {
  parts_.executor.Post(WhileAlive([this, region = std::move(region)] { TakeNews(region); }));
}

void Replica::TakeNews(const Region& region) {
  if (!last_news_ || region.epoch.conf_version > last_news_->epoch.conf_version) {
    last_news_ = region;
  }
  if (retired_) return;
  if (region.IsAbsorbed() && region_->frozen && host_.AwaitsSource(*region_->frozen)) return;
  RUTILE_SOMETIMES(region.IsAbsorbed(), "store: a source that was left behind goes");
  // Its addition may have been proposed and never committed, or be about to. It has nothing, and
  // nobody counts its votes (PlanChange): whoever wants it sends again, and it is made again.
  const bool has_nothing =
      region_->IsWaiting() && raft_.tail().last() == LogId{} && !raft_.hard_state().impaired_until;
  const bool unknown = has_nothing && region.FindPeer(self_) == nullptr;
  if (region.HasRemoved(self_) || unknown) {
    RUTILE_SOMETIMES(!region.HasRemoved(self_), "store: a replica was created for nothing");
    RUTILE_SOMETIMES(region_->IsWaiting(), "store: a peer is removed before it has any data");
    RUTILE_SOMETIMES(raft_.poisoned(), "store: a poisoned replica hears that it was removed");
    return BeginRetirement();
  }
  addresses_.Learn(region);
}

void Replica::Retire() {
  parts_.executor.Post(WhileAlive([this] {
    is_removed_ = true;
    BeginRetirement();
  }));
}

void Replica::BeginRetirement() {
  if (retired_) return;
  // What it knows to be committed may have split its region, and then nobody else may have the data
  // of the part that is here.
  if (!std::exchange(split_.retires, true) && !region_->IsWaiting()) {
    split_.replay_to = std::max(split_.replay_to, raft_.tail().committed());
  }
  if (MustReplay()) return;
  RUTILE_LOG(parts_.logger, kInfo, "a replica is not needed here any more",
             {"region", ToString(region_id_)}, {"peer", ToString(self_)});
  StopForGood();
}

void Replica::StopForGood() {
  retired_ = true;
  RUTILE_SOMETIMES(raft_.tail().applying() > raft_.tail().applied(),
                   "store: a replica is retired while entries are being applied");
  RUTILE_SOMETIMES(installing_.has_value(),
                   "store: a replica is retired while a snapshot is being installed");
  // A read that was confirmed and has not looked yet must ask again, and then finds nothing.
  ++installs_;
  PublishGate();
  EndRequests();
  host_.OnReplicaStopped(*this);
  apply_.PushStop([this](const Region& region) {
    parts_.executor.Post(WhileAlive([this, region] {
      applied_region_ = region;
      MaybeRetired();
    }));
  });
}

void Replica::EndRequests() {
  proposals_.Abandon("the replica was removed from this store");
  const RegionError gone = RegionNotFound{region_id_};
  // What gathers may be due to be looked at when this is no more: writes wait where memory is
  // short.
  std::vector<WriteRequest> writes;
  Reads reads;
  {
    MutexLock lock(mutex_);
    closed_ = true;
    writes.swap(incoming_writes_);
    reads.swap(incoming_reads_);
  }
  for (WriteRequest& write : writes) write.done(gone);
  for (ReadRequest& read : reads) read.Refuse(gone);
  for (WriteRequest& write : std::exchange(parked_writes_, {})) write.done(gone);
  for (ReadRequest& read : std::exchange(parked_reads_, {})) read.Refuse(gone);
  for (auto& [id, asked] : std::exchange(asked_reads_, {})) {
    for (ReadRequest& read : asked) read.Refuse(gone);
  }
  for (auto& [index, confirmed] : std::exchange(waiting_reads_, {})) {
    for (ReadRequest& read : confirmed.reads) read.Refuse(gone);
  }
}

void Replica::NoteMended() {
  if (raft_.hard_state().impaired_until || !impaired_.load(std::memory_order_relaxed)) return;
  impaired_.store(false, std::memory_order_relaxed);
  RUTILE_SOMETIMES(true, "store: a replica has back what its disk had lost");
  RUTILE_LOG(parts_.logger, kInfo, "the replica has back what its disk had lost, and votes again",
             {"region", ToString(region_id_)}, {"peer", ToString(self_)},
             {"term", ToString(raft_.term())}, {"last", ToString(raft_.tail().last())});
}

// Both the log's writes and what is handed out to apply are waited for: what comes after this may
// take their place in the log and in the engine.
void Replica::MaybeRetired() {
  if (!retired_ || told_retired_ || !applied_region_) return;
  {
    MutexLock lock(mutex_);
    awaits_log_ = true;
    if (log_writes_ > 0) return;
  }
  told_retired_ = true;
  TakeRegion();
  TellRegion();
  if (yields_) yielded_.store(rebuild_.cannot_apply ? Room::kSourceLost : Room::kMade);
  if (yields_ && !rebuild_.cannot_apply) return;
  if (rebuild_.starts_over) return host_.OnStartsOver(*applied_region_, self_, StateWithoutLog());
  const bool told =
      last_news_ && last_news_->epoch.conf_version > applied_region_->epoch.conf_version;
  host_.OnRetired(self_, *applied_region_, told ? *last_news_ : *applied_region_, is_removed_);
}

}  // namespace rutile::store
