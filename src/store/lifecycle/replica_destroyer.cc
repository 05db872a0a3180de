#include "store/lifecycle/replica_destroyer.h"

#include <memory>

#include "base/diagnostics/probe.h"
#include "codec/keys.h"
#include "store/peer_message.h"
#include "store/repair/check_record.h"
#include "store/replica/replica.h"

namespace rutile::store {
namespace {

// The log of a merge source is kept for this long, so that many merges share one flush.
constexpr Duration kSourceLogRetention = Seconds(1);

}  // namespace

// --- Destruction.

void ReplicaDestroyer::Destroy(const Replica& replica, PeerId self, const Region& applied,
                               const Region& last, bool is_removed) {
  Job job{.region = applied.id, .self = self};
  if (!applied.IsUninitialized() || last.HasRemoved(self) || is_removed) {
    job.tombstone = Tombstone{.peer = self, .last = last};
  }
  if (!applied.IsUninitialized()) job.ranges = replica.apply_queue().machine().Ranges(applied);
  background().Post([this, job = std::move(job)] {
    StopDataUsers(job.region);
    if (!job.tombstone) return FinishDestroy(job.region, job.self);
    deps_.store.executors.BlockingFor(job.region).Post([this, job] { DestroyData(job); });
  });
}

void ReplicaDestroyer::DestroyData(const Job& job) {
  engine::KvEngine& engine = deps_.store.engine;
  engine::WriteBatch batch;
  batch.Put(engine::ColumnFamily::kMeta, codec::TombstoneKey(job.region),
            EncodeTombstone(*job.tombstone));
  // The tombstone must be durable before any data are missing.
  Status status = engine.Write(batch);
  if (status.ok()) status = engine.Flush();
  if (status.ok()) status = DeleteOrAbandonData(job.region, job.ranges);
  if (!status.ok()) return FailDestroy(job.region, std::move(status));
  FinishDestroy(job.region, job.self, job.tombstone);
}

void ReplicaDestroyer::FinishDestroy(RegionId region, PeerId self,
                                     std::optional<Tombstone> tombstone) {
  DeleteLog(region, self, [this, region, self, tombstone = std::move(tombstone)] {
    deps_.store.executors.MaintenanceFor(region).Post(
        [this, region, self, tombstone] { Unregister(region, self, tombstone); });
  });
}

void ReplicaDestroyer::Unregister(RegionId region, PeerId self,
                                  const std::optional<Tombstone>& tombstone) {
  if (Status status = deps_.snapshots.DeleteReceived(region); !status.ok()) {
    return FailDestroy(region, std::move(status));
  }
  const std::shared_ptr<Replica> removed = deps_.registry.Remove(region, tombstone);
  // A merge or an unsafe recovery has already unregistered the replica that it replaced.
  if (removed == nullptr) return;
  RUTILE_LOG(deps_.store.logger, kInfo, "a replica was destroyed", {"region", ToString(region)},
             {"peer", ToString(self)});
}

void ReplicaDestroyer::FailDestroy(RegionId region, Status status) const {
  deps_.on_failure(std::move(status).WithContext("destroying region " + ToString(region)));
}

// --- Splits and merges.

// The source's log must stay until no crash can bring its descriptor back.
void ReplicaDestroyer::DestroyMergeSource(const Region& source) {
  const StoreDeps& store = deps_.store;
  RUTILE_SOMETIMES(true, "store: a merge source is destroyed");
  RUTILE_LOG(store.logger, kInfo, "region merged into its right neighbor",
             {"region", ToString(source.id)}, {"into", ToString(source.pending_merge->target)});
  if (store.data_watcher != nullptr) store.data_watcher->OnRegionRemoved(source.id);
  auto finish = [this, id = source.id, self = source.PeerOn(deps_.options.id)->id,
                 written = store.engine.WrittenSequence()] {
    engine::KvEngine& engine = deps_.store.engine;
    deps_.snapshots.StopSending(id);
    if (engine.DurableSequence() < written) {
      if (Status status = engine.Flush(); !status.ok()) return deps_.on_failure(status);
    }
    FinishDestroy(id, self);
  };
  background().PostAfter(kSourceLogRetention, std::move(finish));
}

void ReplicaDestroyer::DestroyOrphan(const Region& child) {
  deps_.store.executors.BlockingFor(child.id).Post([this, child] {
    const Status status =
        DeleteOrAbandonData(child.id, deps_.options.make_state_machine(child)->Ranges(child));
    if (!status.ok()) return deps_.on_failure(status);
    deps_.registry.ReleaseOrphanedRange(child.id);
  });
}

// --- Re-replication.

void ReplicaDestroyer::Wipe(const Region& applied, PeerId self, const raft::HardState& state,
                            Task done) {
  background().Post([this, applied, self, state, done = std::move(done)]() mutable {
    StopDataUsers(applied.id);
    // The engine is flushed first, because once the log is reset, a restart can no longer replay
    // the splits in it.
    if (Status status = deps_.store.engine.Flush(); !status.ok()) return deps_.on_failure(status);
    ResetLog(applied.id, self, state, [this, applied, done = std::move(done)]() mutable {
      WipeData(applied, std::move(done));
    });
  });
}

void ReplicaDestroyer::WipeData(const Region& applied, Task done) {
  const RegionId region = applied.id;
  const std::shared_ptr<Replica> old = deps_.registry.Find(region);
  if (old == nullptr) return;  // The store has stopped. The next start finishes the work.
  std::vector<DataRange> ranges;
  if (!applied.IsUninitialized()) ranges = old->apply_queue().machine().Ranges(applied);
  deps_.repair.Discard(region, std::move(ranges), [this, region, done = std::move(done)]() mutable {
    if (Status status = DeleteData(region, {}); !status.ok()) return deps_.on_failure(status);
    Executor& maintenance = deps_.store.executors.MaintenanceFor(region);
    maintenance.Post([this, region, done = std::move(done)]() mutable {
      const Status status = deps_.snapshots.DeleteReceived(region);
      if (!status.ok()) return deps_.on_failure(status);
      // The successor is created in a task of its own, so that no slow disk work can fall between
      // its first reading of the clock and its next.
      background().Post(std::move(done));
    });
  });
}

// --- Single steps.

void ReplicaDestroyer::StopDataUsers(RegionId region) {
  deps_.snapshots.StopSending(region);
  if (deps_.store.data_watcher != nullptr) deps_.store.data_watcher->OnRegionRemoved(region);
}

Status ReplicaDestroyer::DeleteData(RegionId region, const std::vector<DataRange>& ranges) {
  engine::KvEngine& engine = deps_.store.engine;
  engine::WriteBatch batch;
  for (const DataRange& range : ranges) batch.DeleteRange(range.family, range.begin, range.end);
  batch.Delete(engine::ColumnFamily::kMeta, codec::RegionKey(region));
  batch.Delete(engine::ColumnFamily::kMeta, codec::AppliedKey(region));
  DeleteCheckRecords(region, &batch);
  RUTILE_RETURN_IF_ERROR(engine.DeleteRanges(batch));
  return engine.Flush();
}

Status ReplicaDestroyer::DeleteOrAbandonData(RegionId region,
                                             const std::vector<DataRange>& ranges) {
  Status status = DeleteData(region, ranges);
  if (status.code() != Code::kCorruption) return status;
  RUTILE_RETURN_IF_ERROR(deps_.repair.Abandon(region, ranges));
  return DeleteData(region, {});
}

void ReplicaDestroyer::DeleteLog(RegionId region, PeerId self, Task done) {
  deps_.logs.WriterOf(region).Submit({.region = region, .peer = self, .clean = true},
                                     std::move(done));
}

void ReplicaDestroyer::ResetLog(RegionId region, PeerId self, const raft::HardState& state,
                                Task done) {
  deps_.logs.WriterOf(region).Submit(
      {.region = region,
       .peer = self,
       .term = state.term,
       .reset = true,
       .state = EncodeHardState(state)},
      [this, done = std::move(done)]() mutable { background().Post(std::move(done)); });
}

}  // namespace rutile::store
