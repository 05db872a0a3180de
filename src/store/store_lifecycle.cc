// How replicas come to a running store, and how they leave it.
//
// What makes it safe that a replica goes and another of the same region comes:
//   - the order on disk: the tombstone; the data, with the descriptor last; the log; files. Each is
//     durable before the next begins. A crash before the first leaves the replica whole (it finds
//     out again that it was removed); a crash after it leaves what the next start cleans by the
//     tombstone.
//   - nothing of the replica is at work any more when that begins (Replica::OnRetired), so no write
//     of its can come behind the end of its log or of its data.
//   - it keeps its place in the map until the end, so a later peer meets nothing of it.
//   - the tombstone refuses messages to it for ever, and ids of peers only grow.

#include <set>
#include <utility>

#include "base/diagnostics/probe.h"
#include "codec/keys.h"
#include "engine/delete_range.h"
#include "store/repair/unsafe_recovery.h"
#include "store/store.h"

namespace rutile::store {
namespace {

constexpr Duration kLookForReaders = Milliseconds(100);
// Then the data of a replica that has ended are deleted key by key.
constexpr Duration kAwaitReadersFor = Seconds(10);

// What a leader or a candidate sends to a member of its group that may not exist yet.
bool MayCreate(raft::MessageType type) {
  return type == raft::MessageType::kAppend || type == raft::MessageType::kHeartbeat ||
         type == raft::MessageType::kPreVote || type == raft::MessageType::kVote;
}

}  // namespace

void Store::ReceiveStray(StoreId from, Replica* replica, RaftEnvelope envelope) {
  const raft::Message& message = envelope.message;
  if (!MayCreate(message.type) || message.to.IsZero()) return;
  if (replica == nullptr && options_.engine_history != EngineHistory::kComplete) {
    // The peer may have been removed, and its tombstone lost with the engine. It would then help a
    // stale member to a majority. Only a leader proves that the peer is wanted.
    const bool is_election =
        message.type == raft::MessageType::kPreVote || message.type == raft::MessageType::kVote;
    if (is_election) return;
  }
  if (replica == nullptr) return Welcome(from, std::move(envelope));
  if (message.to < replica->self()) {
    RUTILE_SOMETIMES(true, "store: a message for a peer that was here before another");
    return TellWhatIsKnown(from, envelope.region, message.from);
  }
  // A group has one peer on a store at a time: whoever speaks to a later one has applied the
  // removal of this one. The message comes again when there is room for its receiver.
  RUTILE_SOMETIMES(true, "store: a message for a later peer retires the one that is here");
  replica->Retire();
}

Region Store::WhatIsKnown(RegionId region) const {
  Region known;
  if (const std::optional<GateState> gate = Gate(region)) known = *gate->region;
  if (known.IsWaiting()) {
    MutexLock lock(mutex_);
    const auto tombstone = tombstones_.find(region);
    if (tombstone != tombstones_.end()) known = tombstone->second.last;
  }
  return known;
}

void Store::TakeNews(Region region) {
  if (const auto replica = Find(region.id)) replica->OnNews(std::move(region));
}

void Store::TellWhatIsKnown(StoreId to, RegionId region, PeerId peer) {
  const Region known = WhatIsKnown(region);
  if (!known.IsWaiting()) SendNews(to, peer, known);
}

void Store::AnswerQuery(StoreId from, const MembershipQuery& query) {
  TellWhatIsKnown(from, query.region, query.peer);
}

void Store::SendNews(StoreId to, PeerId peer, const Region& region) {
  parts_.transport.Send(to, Encode(MembershipNews{.to = peer, .region = region}));
}

void Store::AskMembers(RegionId region, PeerId self, const std::vector<StoreId>& stores) {
  // Those it knows may all be gone from the group; after a restart in waiting it knows nobody.
  std::set<StoreId> all(stores.begin(), stores.end());
  if (observer_.known_stores) {
    for (const StoreId store : observer_.known_stores()) all.insert(store);
  }
  for (const StoreId store : all) {
    if (store == options_.id) continue;
    parts_.transport.Send(store, Encode(MembershipQuery{.region = region, .peer = self}));
  }
}

void Store::OnRetired(PeerId self, const Region& applied, const Region& last, bool is_removed) {
  const RegionId region = applied.id;
  const std::shared_ptr<Replica> replica = Find(region);
  if (replica == nullptr) return;  // The store has stopped: the next start goes on.
  if (salvage_->TakeRetired(replica, applied)) return;
  const Ending ending{.self = self,
                      // One that only waited has nothing to forget, and may be wanted again.
                      .buried = !applied.IsWaiting() || last.HasRemoved(self) || is_removed,
                      .last = last,
                      .ranges = applied.IsWaiting() ? std::vector<DataRange>()
                                                    : replica->machine().Ranges(applied)};
  parts_.executors.background->Post([this, region, ending] { DestroyReplica(region, ending); });
}

void Store::DestroyReplica(RegionId region, const Ending& ending) {
  sender_->Forget(region);
  if (parts_.data_watcher != nullptr) parts_.data_watcher->Forget(region);
  if (!ending.buried) return EndDestruction(region, ending);
  const Tombstone tombstone{.peer = ending.self, .last = ending.last};
  engine::WriteBatch batch;
  batch.Put(engine::Family::kMeta, codec::TombstoneKey(region), EncodeTombstone(tombstone));
  // Durable before anything is missing.
  Status status = parts_.engine.Write(batch);
  if (status.ok()) status = parts_.engine.Flush();
  if (!status.ok()) {
    return OnFailure(std::move(status).WithContext("end of region " + ToString(region)));
  }
  RemoveBuried(region, ending, parts_.engine.WrittenSequence(),
               parts_.clock.Now() + kAwaitReadersFor);
}

// What goes as whole files costs nothing, and leaves nothing behind that somebody has to clean up.
// But who reads a snapshot from before would miss it.
void Store::RemoveBuried(RegionId region, const Ending& ending, std::uint64_t since,
                         Instant until) {
  const bool is_read = parts_.engine.HasSnapshotBefore(since);
  if (is_read && parts_.clock.Now() < until) {
    return parts_.executors.background->PostAfter(
        kLookForReaders, [=, this] { RemoveBuried(region, ending, since, until); });
  }
  Status status;
  for (const DataRange& range : ending.ranges) {
    if (is_read || !status.ok()) break;
    status = parts_.engine.DropFiles(range.family, range.begin, range.end);
  }
  if (status.ok()) status = RemoveOrAbandonData(region, ending.ranges);
  if (!status.ok()) {
    return OnFailure(std::move(status).WithContext("end of region " + ToString(region)));
  }
  EndDestruction(region, ending);
}

void Store::EndDestruction(RegionId region, const Ending& ending) {
  CleanLog(region, ending.self, [this, region, ending] {
    parts_.executors.background->Post(
        [this, region, ending] { FinishDestruction(region, ending); });
  });
}

Status Store::RemoveData(RegionId region, const std::vector<DataRange>& ranges) {
  engine::WriteBatch batch;
  for (const DataRange& range : ranges) {
    RUTILE_RETURN_IF_ERROR(
        engine::DeleteRange(parts_.engine, range.family, range.begin, range.end, &batch));
  }
  // The descriptor last: by it the next start knows what may be left.
  batch.Delete(engine::Family::kMeta, codec::RegionKey(region));
  batch.Delete(engine::Family::kMeta, codec::AppliedKey(region));
  RUTILE_RETURN_IF_ERROR(parts_.engine.Write(batch));
  return parts_.engine.Flush();
}

void Store::CleanLog(RegionId region, PeerId self, Task done) {
  logs_->WriterOf(region).Submit({.region = region, .peer = self, .clean = true}, std::move(done));
}

void Store::FinishDestruction(RegionId region, const Ending& ending) {
  if (Status status = receiver_->Forget(region); !status.ok()) {
    return OnFailure(std::move(status).WithContext("end of region " + ToString(region)));
  }
  std::shared_ptr<Replica> gone;
  {
    MutexLock lock(mutex_);
    if (ending.buried) tombstones_[region] = {.peer = ending.self, .last = ending.last};
    const auto found = replicas_.find(region);
    if (found == replicas_.end()) return;
    gone = std::move(found->second);
    replicas_.erase(found);
    region_map_.Release(region);
    differences_.erase(region);
  }
  RUTILE_LOG(parts_.logger, kInfo, "a replica was destroyed", {"region", ToString(region)},
             {"peer", ToString(ending.self)});
  // Whoever has found it before may hold it for a moment longer.
}

}  // namespace rutile::store
