#include "store/lifecycle/startup_recovery.h"

#include <algorithm>
#include <iterator>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "base/diagnostics/probe.h"
#include "codec/keys.h"
#include "store/admin/split.h"
#include "store/apply/apply_queue.h"
#include "store/repair/log_repair.h"
#include "store/replica/replica.h"
#include "store/snapshot/snapshot_file.h"

namespace rutile::store {
namespace {

// Reads the entries in (from, last] with their payloads.
Result<LogSlice> ReadLogSuffix(wal::Wal& wal, RegionId region, Index from, LogId last) {
  LogSlice all;
  all.prev = last;
  for (Index prev = from; prev < last.index; prev = all.last().index) {
    RUTILE_ASSIGN_OR_RETURN(LogSlice slice,
                            wal.Read(region, prev, last.index, std::size_t{64} << 20));
    if (prev == from) {
      all = std::move(slice);
    } else {
      std::move(slice.entries.begin(), slice.entries.end(), std::back_inserter(all.entries));
    }
  }
  return all;
}

bool IsImpaired(const wal::RegionLog& log) {
  const Result<raft::HardState> state =
      log.state.empty() ? raft::HardState() : DecodeHardState(log.state);
  return state.ok() && state.value().impaired_until.has_value();
}

// Returns the index of the last split in `slice` that has a child with a log. A child writes no log
// before its split is committed, so all entries up to that index are committed.
Index LastSplitIn(const LogSlice& slice, const std::map<RegionId, wal::RegionLog>& logs) {
  Index last;
  for (const Entry& entry : slice.entries) {
    if (entry.type != EntryType::kNormal || !IsSplit(entry.payload.view())) continue;
    const Result<SplitCommand> split = DecodeSplit(entry.payload.view());
    if (!split.ok()) continue;
    const bool has_begun = std::ranges::any_of(
        split.value().children, [&](const auto& child) { return logs.contains(child.region); });
    if (has_begun) last = entry.id.index;
  }
  return last;
}

Status InconsistentDataError(RegionId region, const std::string& why) {
  return Status(Code::kCorruption,
                "region " + ToString(region) + ": " + why +
                    "; restore the whole data directory from one consistent copy");
}

// Holds the working state of RecoverReplicas().
class StartupRecovery {
 public:
  StartupRecovery(const StartupRecoveryDeps& deps, const std::map<RegionId, wal::RegionLog>& logs,
                  const std::vector<Region>& initial)
      : deps_(deps), logs_(logs), initial_(initial) {}

  Status Run();

 private:
  using Contents = ReplicaRegistry::Contents;

  // Loads the engine's tombstones and descriptors, and stores the initial regions that are new
  // here.
  Status LoadRegions();
  // Deletes the data of replicas whose destruction or wipe was interrupted by a crash.
  Status RemoveLeftoverData();

  SnapshotFile FileOf(RegionId region, const wal::RegionLog& log) const {
    return {deps_.store.files, region, log.base};
  }
  Status ReadPendingInstall(const wal::RegionLog& log, Region* region,
                            RecoveredReplica* recovered) const;
  // Reads the log of a region whose data are at `applied`. If the log begins with a snapshot that
  // must be installed again, `region` is replaced by the snapshot's descriptor.
  Result<RecoveredReplica> ReadLog(const wal::RegionLog& log, LogId applied, Region* region);

  // These run with the registry locked.
  Status Register(const Contents& registry);
  Status OpenRegion(const Contents& registry, const Region& region);
  Status OpenWithoutData(const Contents& registry, RegionId id, const wal::RegionLog& log);
  Status Open(const Contents& registry, Region region, PeerId self, const wal::RegionLog* log);
  // Registers an uninitialized peer, which keeps its log until it is known where its data come
  // from.
  Status Defer(const Contents& registry, RegionId id, const wal::RegionLog& log, LogId applied,
               std::optional<Region> snapshot_region = {});

  const StartupRecoveryDeps& deps_;
  const std::map<RegionId, wal::RegionLog>& logs_;
  const std::vector<Region>& initial_;
  std::map<RegionId, Tombstone> tombstones_;
  std::map<RegionId, Region> regions_;
  // The paths of the snapshot files that are still to be installed.
  std::set<std::string> needed_snapshots_;
  std::vector<LogRepair> repairs_;
};

Status StartupRecovery::LoadRegions() {
  const std::unique_ptr<const engine::Snapshot> snapshot = deps_.store.engine.GetSnapshot();
  const std::unique_ptr<engine::Iterator> iterator =
      snapshot->NewIterator(engine::ColumnFamily::kMeta,
                            {.lower = codec::RegionKeysBegin(), .upper = codec::RegionKeysEnd()});
  for (iterator->Seek(codec::RegionKeysBegin()); iterator->Valid(); iterator->Next()) {
    if (const RegionId id = codec::RegionOfTombstoneKey(iterator->key()); !id.IsZero()) {
      RUTILE_ASSIGN_OR_RETURN(tombstones_[id], DecodeTombstone(iterator->value()));
    }
    if (const RegionId id = codec::RegionOfDescriptorKey(iterator->key()); !id.IsZero()) {
      RUTILE_ASSIGN_OR_RETURN(regions_[id], DecodeRegion(iterator->value()));
    }
  }
  RUTILE_RETURN_IF_ERROR(iterator->status());

  engine::WriteBatch batch;
  for (const Region& region : initial_) {
    // If the founding peer was here and is gone, a later peer may be waiting in its place.
    const bool begun = logs_.contains(region.id) || tombstones_.contains(region.id) ||
                       deps_.options.engine_history != EngineHistory::kComplete;
    if (begun || regions_.contains(region.id) || region.PeerOn(deps_.options.id) == nullptr)
      continue;
    batch.Put(engine::ColumnFamily::kMeta, codec::RegionKey(region.id), EncodeRegion(region));
    batch.Put(engine::ColumnFamily::kMeta, codec::AppliedKey(region.id),
              EncodeApplied(kInitialLogId));
    regions_.emplace(region.id, region);
  }
  if (!batch.empty()) {
    // Descriptors must not be lost while their logs are kept.
    RUTILE_RETURN_IF_ERROR(deps_.store.engine.Write(batch));
    RUTILE_RETURN_IF_ERROR(deps_.store.engine.Flush());
  }
  return {};
}

Status StartupRecovery::RemoveLeftoverData() {
  std::vector<Region> leftovers;
  for (const auto& [id, region] : regions_) {
    const auto log = logs_.find(id);
    // An empty log that is not impaired only holds a vote from before a split brought the data.
    const bool was_wiped =
        log != logs_.end() && log->second.last == LogId{} && IsImpaired(log->second);
    if (!was_wiped) continue;
    RUTILE_SOMETIMES(true, "store: a crash interrupted the wipe of a damaged replica");
    leftovers.push_back(region);
  }
  for (const auto& [id, tombstone] : tombstones_) {
    const auto region = regions_.find(id);
    if (region == regions_.end()) continue;
    const auto log = logs_.find(id);
    // A split may have written the descriptor of a peer that had already been destroyed.
    const Peer* local = region->second.PeerOn(deps_.options.id);
    const PeerId peer = log != logs_.end() ? log->second.peer : local ? local->id : PeerId();
    if (peer <= tombstone.peer) leftovers.push_back(region->second);
  }
  for (const Region& region : leftovers) {
    RUTILE_SOMETIMES(true,
                     "store: a crash interrupted the deletion of a tombstoned replica's data");
    const std::vector<DataRange> ranges = deps_.options.make_state_machine(region)->Ranges(region);
    RUTILE_RETURN_IF_ERROR(deps_.destroyer.DeleteOrAbandonData(region.id, ranges));
    regions_.erase(region.id);
  }
  return {};
}

// Prepares to repeat the install of the snapshot that the log begins with and that the engine does
// not hold yet.
Status StartupRecovery::ReadPendingInstall(const wal::RegionLog& log, Region* region,
                                           RecoveredReplica* recovered) const {
  const SnapshotFile file(deps_.store.files, region->id, log.base);
  Result<Region> descriptor = ReadDescriptor(file, region->id);
  if (descriptor.status().code() == Code::kNotFound) {
    return InconsistentDataError(
        region->id, "the log begins after " + ToString(log.base) + ", the data end at " +
                        ToString(recovered->applied) + " and " + file.path() + " is missing");
  }
  RUTILE_SOMETIMES(region->IsUninitialized(),
                   "store: a crash interrupted the install of a first snapshot");
  recovered->install_pending = true;
  // This descriptor is in force where the log begins. The engine may still have an older one.
  RUTILE_ASSIGN_OR_RETURN(*region, std::move(descriptor));
  return {};
}

Result<RecoveredReplica> StartupRecovery::ReadLog(const wal::RegionLog& log, LogId applied,
                                                  Region* region) {
  RecoveredReplica recovered{.log = log, .applied = applied};
  if (log.base.index > applied.index) {
    RUTILE_RETURN_IF_ERROR(ReadPendingInstall(log, region, &recovered));
  }
  const LogId from = recovered.install_pending ? log.base : applied;
  if (log.lost) repairs_.push_back(PlanLogRepair(region->id, from, &recovered.log));
  RUTILE_ASSIGN_OR_RETURN(
      recovered.resident,
      ReadLogSuffix(deps_.logs.WalOf(region->id), region->id, from.index, recovered.log.last));
  for (Entry& entry : recovered.resident.entries) {
    if (!entry.payload.empty()) entry.payload = deps_.log_memory.Copy(entry.payload.view(), 1);
  }
  if (region->id >= kFirstUserRegion) recovered.replay_to = LastSplitIn(recovered.resident, logs_);
  return recovered;
}

Status StartupRecovery::Open(const Contents& registry, Region region, PeerId self,
                             const wal::RegionLog* log) {
  const std::size_t repaired = repairs_.size();
  RecoveredReplica recovered;
  RUTILE_ASSIGN_OR_RETURN(const std::optional<LogId> stored,
                          ReadApplied(deps_.store.engine, region.id));
  const LogId applied = stored.value_or(LogId());
  if (log != nullptr) {
    RUTILE_ASSIGN_OR_RETURN(recovered, ReadLog(*log, applied, &region));
  } else if (applied.index > kInitialLogId.index) {
    return InconsistentDataError(
        region.id, "the data are at " + ToString(applied) + " but the Raft log is missing");
  } else {
    recovered.fresh = true;
    recovered.log.base = recovered.log.last = recovered.resident.prev = recovered.applied = applied;
  }
  RUTILE_ASSIGN_OR_RETURN(std::shared_ptr<Replica> replica,
                          deps_.runtime.Create(region, self, recovered));
  if (repairs_.size() > repaired) {
    RUTILE_RETURN_IF_ERROR(CheckPeersCanRepair(region.id, repairs_.back(), replica->raft()));
  }
  // If the engine already has the snapshot, its file is a leftover.
  if (replica->is_installing()) needed_snapshots_.insert(FileOf(region.id, recovered.log).path());
  registry.replicas.emplace(region.id, std::move(replica));
  return {};
}

Status StartupRecovery::Defer(const Contents& registry, RegionId id, const wal::RegionLog& log,
                              LogId applied, std::optional<Region> snapshot_region) {
  Region region{.id = id};
  RUTILE_ASSIGN_OR_RETURN(RecoveredReplica recovered, ReadLog(log, applied, &region));
  registry.uninitialized.Add(id, {.self = log.peer,
                                  .recovered = std::move(recovered),
                                  .snapshot_region = std::move(snapshot_region)});
  return {};
}

Status StartupRecovery::OpenRegion(const Contents& registry, const Region& region) {
  if (!registry.ranges.Claim(region)) {
    return InconsistentDataError(region.id, "its key range overlaps another region");
  }
  const auto log = logs_.find(region.id);
  if (log != logs_.end()) return Open(registry, region, log->second.peer, &log->second);
  if (const Peer* peer = region.PeerOn(deps_.options.id))
    return Open(registry, region, peer->id, nullptr);
  return InconsistentDataError(region.id,
                               "it has no Raft log, and its descriptor names no peer on store " +
                                   ToString(deps_.options.id));
}

Status StartupRecovery::OpenWithoutData(const Contents& registry, RegionId id,
                                        const wal::RegionLog& log) {
  const auto tombstone = registry.tombstones.find(id);
  if (tombstone != registry.tombstones.end() && log.peer <= tombstone->second.peer) {
    RUTILE_SOMETIMES(true, "store: a crash interrupted the deletion of a tombstoned replica's log");
    deps_.destroyer.DeleteLog(id, log.peer, [] {});
    return {};
  }
  const SnapshotFile file = FileOf(id, log);
  if (!deps_.store.files.Exists(file.path())) {
    const bool is_initial =
        std::ranges::any_of(initial_, [&](const Region& region) { return region.id == id; });
    // A power loss has undone the split. The data come back when the parent applies it again.
    const bool is_child = log.base == kInitialLogId && !is_initial;
    RUTILE_SOMETIMES(is_child, "store: a crash kept a child region's log but lost its split");
    if (is_child) return Defer(registry, id, log, kInitialLogId);
    if (log.last == LogId()) return Defer(registry, id, log, {});
    if (deps_.options.engine_history == EngineHistory::kRebuilding) {
      // The log stays as it is until another member of the region answers.
      registry.uninitialized.Add(
          id, {.self = log.peer, .recovered = RecoveredReplica{.log = log}, .has_lost_data = true});
      return {};
    }
    return Open(registry, {.id = id}, log.peer, &log);  // Reports the missing snapshot file.
  }
  RUTILE_ASSIGN_OR_RETURN(const Region descriptor, ReadDescriptor(file, id));
  if (registry.ranges.Claim(descriptor)) return Open(registry, {.id = id}, log.peer, &log);
  // The parent still owns the keys, and must first apply its split again.
  RUTILE_SOMETIMES(true, "store: a crash kept a child region's snapshot but lost its split");
  needed_snapshots_.insert(file.path());
  return Defer(registry, id, log, {}, descriptor);
}

Status StartupRecovery::Register(const Contents& registry) {
  registry.tombstones = std::move(tombstones_);
  for (const auto& [id, region] : regions_) RUTILE_RETURN_IF_ERROR(OpenRegion(registry, region));
  // A snapshot may include the keys of a merge source that is gone by now.
  for (const auto& [id, replica] : registry.replicas) {
    if (replica->is_installing()) registry.ranges.Widen(replica->region());
  }
  for (const auto& [id, log] : logs_) {
    if (!regions_.contains(id)) RUTILE_RETURN_IF_ERROR(OpenWithoutData(registry, id, log));
  }
  // No log is truncated before it is known that peers can restore every lost entry.
  for (LogRepair& repair : repairs_) {
    ReportLogRepair(deps_.store.logger, repair);
    wal::LogWriter& writer = deps_.logs.WriterOf(repair.write.region);
    writer.Submit(std::move(repair.write), [] {});
  }
  return deps_.snapshots.DeleteLeftovers(needed_snapshots_);
}

Status StartupRecovery::Run() {
  RUTILE_RETURN_IF_ERROR(LoadRegions());
  RUTILE_RETURN_IF_ERROR(RemoveLeftoverData());
  return deps_.registry.Load([this](const Contents& registry) { return Register(registry); });
}

}  // namespace

Status RecoverReplicas(const StartupRecoveryDeps& deps,
                       const std::map<RegionId, wal::RegionLog>& logs,
                       const std::vector<Region>& initial) {
  return StartupRecovery(deps, logs, initial).Run();
}

}  // namespace rutile::store
