// What a store finds on its disk: which replicas there are, and what was left of others.

#include <algorithm>
#include <set>
#include <utility>

#include "base/diagnostics/probe.h"
#include "codec/keys.h"
#include "store/admin/split.h"
#include "store/apply/apply_queue.h"
#include "store/repair/log_repair.h"
#include "store/snapshot/snapshot_file.h"
#include "store/store.h"

namespace rutile::store {
namespace {

// The entries after `from` up to `last`, payload and all; none when there is nothing in between.
Result<LogSlice> ReadEnd(wal::Wal& wal, RegionId region, Index from, LogId last) {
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

// The last entry that has split off a region of which there is a log. Nobody begins one before the
// split is committed, so all up to there is.
Index LastSplitIn(const LogSlice& slice, const std::map<RegionId, wal::RegionLog>& logs) {
  Index last;
  for (const Entry& entry : slice.entries) {
    if (entry.type != EntryType::kNormal || !IsSplit(entry.payload.view())) continue;
    const Result<SplitCommand> split = DecodeSplit(entry.payload.view());
    if (!split.ok()) continue;
    const bool has_begun = std::ranges::any_of(
        split.value().parts, [&](const auto& part) { return logs.contains(part.region); });
    if (has_begun) last = entry.id.index;
  }
  return last;
}

Status NotWhole(RegionId region, const std::string& why) {
  return Status(Code::kCorruption, "region " + ToString(region) + ": " + why +
                                       "; put back all of the data directory as it was");
}

}  // namespace

// What there is to know, until all replicas are open.
class Store::Recovery {
 public:
  Recovery(Store& store, const std::map<RegionId, wal::RegionLog>& logs,
           const std::vector<Region>& initial)
      : store_(store), logs_(logs), initial_(initial) {}

  Status Run();

 private:
  Status LoadTombstones();
  // Those that the engine knows, and those of a cluster that begins which are new here.
  Status LoadRegions();
  // Of replicas with a tombstone or an empty log: a crash came before all of their data was gone.
  Status RemoveLeftoverData();

  SnapshotFile FileOf(RegionId region, const wal::RegionLog& log) const {
    return {store_.parts_.files, region, log.base};
  }
  Status ReadInstall(const wal::RegionLog& log, Region* region, RecoveredReplica* recovered) const;
  // Of a region whose data are at `applied`. Where the log begins with a snapshot that is to be
  // installed, `region` becomes what that brings.
  Result<RecoveredReplica> ReadLog(const wal::RegionLog& log, LogId applied, Region* region);

  Status Open(Region region, PeerId self, const wal::RegionLog* log) REQUIRES(store_.mutex_);
  // For when it shows where its data come from.
  Status Keep(RegionId id, const wal::RegionLog& log, LogId applied) REQUIRES(store_.mutex_);
  Status OpenRegion(const Region& region) REQUIRES(store_.mutex_);
  Status OpenWithoutData(RegionId id, const wal::RegionLog& log) REQUIRES(store_.mutex_);

  Store& store_;
  const std::map<RegionId, wal::RegionLog>& logs_;
  const std::vector<Region>& initial_;
  std::map<RegionId, Region> regions_;
  std::set<std::string> needed_;  // Files of snapshots.
  std::vector<LogRepair> repairs_;
};

Status Store::Recovery::LoadTombstones() {
  const std::unique_ptr<const engine::Snapshot> snapshot = store_.parts_.engine.GetSnapshot();
  const std::unique_ptr<engine::Iterator> iterator = snapshot->NewIterator(
      engine::Family::kMeta, {.lower = codec::RegionKeysBegin(), .upper = codec::RegionKeysEnd()});
  MutexLock lock(store_.mutex_);
  for (iterator->Seek(codec::RegionKeysBegin()); iterator->Valid(); iterator->Next()) {
    const RegionId id = codec::RegionOfTombstoneKey(iterator->key());
    if (id == RegionId()) continue;
    RUTILE_ASSIGN_OR_RETURN(store_.tombstones_[id], DecodeTombstone(iterator->value()));
  }
  return iterator->status();
}

Status Store::Recovery::LoadRegions() {
  const std::unique_ptr<const engine::Snapshot> snapshot = store_.parts_.engine.GetSnapshot();
  const std::unique_ptr<engine::Iterator> iterator = snapshot->NewIterator(
      engine::Family::kMeta, {.lower = codec::RegionKeysBegin(), .upper = codec::RegionKeysEnd()});
  for (iterator->Seek(codec::RegionKeysBegin()); iterator->Valid(); iterator->Next()) {
    const RegionId id = codec::RegionOfDescriptorKey(iterator->key());
    if (id == RegionId()) continue;
    RUTILE_ASSIGN_OR_RETURN(Region region, DecodeRegion(iterator->value()));
    regions_.emplace(id, std::move(region));
  }
  RUTILE_RETURN_IF_ERROR(iterator->status());

  engine::WriteBatch batch;
  MutexLock lock(store_.mutex_);
  for (const Region& region : initial_) {
    // Where a first member was, and is no more, another may wait.
    const bool begun = logs_.contains(region.id) || store_.tombstones_.contains(region.id) ||
                       store_.options_.engine_history != EngineHistory::kComplete;
    if (begun || regions_.contains(region.id) || region.PeerOn(store_.options_.id) == nullptr)
      continue;
    batch.Put(engine::Family::kMeta, codec::RegionKey(region.id), EncodeRegion(region));
    batch.Put(engine::Family::kMeta, codec::AppliedKey(region.id), EncodeApplied(kFirstOfGroup));
    regions_.emplace(region.id, region);
  }
  if (!batch.empty()) {
    // Descriptors must not be lost while their logs are kept.
    RUTILE_RETURN_IF_ERROR(store_.parts_.engine.Write(batch));
    RUTILE_RETURN_IF_ERROR(store_.parts_.engine.Flush());
  }
  return {};
}

Status Store::Recovery::RemoveLeftoverData() {
  std::vector<Region> left;
  for (const auto& [id, region] : regions_) {
    const auto log = logs_.find(id);
    // Unless it has only promised something before a split has brought its data.
    const bool gave_up =
        log != logs_.end() && log->second.last == LogId{} && IsImpaired(log->second);
    if (!gave_up) continue;
    RUTILE_SOMETIMES(true, "store: a crash came before damaged data were gone");
    left.push_back(region);
  }
  {
    MutexLock lock(store_.mutex_);
    for (const auto& [id, tombstone] : store_.tombstones_) {
      const auto region = regions_.find(id);
      if (region == regions_.end()) continue;
      const auto log = logs_.find(id);
      // A split may have brought back what had been removed by then.
      const Peer* born = region->second.PeerOn(store_.options_.id);
      const PeerId peer = log != logs_.end() ? log->second.peer : born ? born->id : PeerId();
      if (peer <= tombstone.peer) left.push_back(region->second);
    }
  }
  for (const Region& region : left) {
    RUTILE_SOMETIMES(true, "store: a crash came between a tombstone and the end of its data");
    const std::vector<DataRange> ranges = store_.options_.machine_of(region)->Ranges(region);
    for (const DataRange& range : ranges) {
      RUTILE_RETURN_IF_ERROR(store_.parts_.engine.DropFiles(range.family, range.begin, range.end));
    }
    RUTILE_RETURN_IF_ERROR(store_.RemoveOrAbandonData(region.id, ranges));
    regions_.erase(region.id);
  }
  return {};
}

// The log begins with a snapshot that the engine does not hold yet.
Status Store::Recovery::ReadInstall(const wal::RegionLog& log, Region* region,
                                    RecoveredReplica* recovered) const {
  const SnapshotFile file(store_.parts_.files, region->id, log.base);
  Result<Region> descriptor = ReadDescriptor(file, region->id);
  if (descriptor.status().code() == Code::kNotFound) {
    return NotWhole(region->id, "the log begins after " + ToString(log.base) +
                                    ", the data ends at " + ToString(recovered->applied) + " and " +
                                    file.path() + " is missing");
  }
  RUTILE_SOMETIMES(region->IsWaiting(), "store: a crash came before a descriptor was installed");
  recovered->install_pending = true;
  // What is in force where the log begins; the engine may still have what was before.
  RUTILE_ASSIGN_OR_RETURN(*region, std::move(descriptor));
  return {};
}

Result<RecoveredReplica> Store::Recovery::ReadLog(const wal::RegionLog& log, LogId applied,
                                                  Region* region) {
  RecoveredReplica recovered{.log = log, .applied = applied};
  if (log.base.index > applied.index) {
    RUTILE_RETURN_IF_ERROR(ReadInstall(log, region, &recovered));
  }
  const LogId from = recovered.install_pending ? log.base : applied;
  if (log.lost) repairs_.push_back(PlanLogRepair(region->id, from, &recovered.log));
  RUTILE_ASSIGN_OR_RETURN(recovered.resident, ReadEnd(store_.logs_->WalOf(region->id), region->id,
                                                      from.index, recovered.log.last));
  for (Entry& entry : recovered.resident.entries) {
    if (!entry.payload.empty()) entry.payload = store_.log_memory_.Copy(entry.payload.view(), 1);
  }
  if (region->id >= kFirstUserRegion) recovered.replay_to = LastSplitIn(recovered.resident, logs_);
  return recovered;
}

Status Store::Recovery::Open(Region region, PeerId self, const wal::RegionLog* log) {
  const std::size_t repaired = repairs_.size();
  RecoveredReplica recovered;
  RUTILE_ASSIGN_OR_RETURN(
      const std::optional<std::string> stored,
      store_.parts_.engine.Get(engine::Family::kMeta, codec::AppliedKey(region.id)));
  LogId applied;
  if (stored) {
    RUTILE_ASSIGN_OR_RETURN(applied, DecodeApplied(*stored));
  }
  if (log != nullptr) {
    RUTILE_ASSIGN_OR_RETURN(recovered, ReadLog(*log, applied, &region));
  } else if (applied.index > kFirstOfGroup.index) {
    return NotWhole(region.id,
                    "the data are at " + ToString(applied) + " and there is no log of it");
  } else {
    recovered.fresh = true;
    recovered.log.base = recovered.log.last = recovered.resident.prev = recovered.applied = applied;
  }
  RUTILE_ASSIGN_OR_RETURN(std::shared_ptr<Replica> replica,
                          store_.MakeReplica(region, self, recovered));
  if (repairs_.size() > repaired) {
    RUTILE_RETURN_IF_ERROR(CheckPeersCanRepair(region.id, repairs_.back(), replica->raft()));
  }
  // Unless the engine has it durably: a crash may have come before the file was removed.
  if (replica->is_installing()) needed_.insert(FileOf(region.id, recovered.log).path());
  store_.replicas_.emplace(region.id, std::move(replica));
  return {};
}

Status Store::Recovery::Keep(RegionId id, const wal::RegionLog& log, LogId applied) {
  Region region{.id = id};
  RUTILE_ASSIGN_OR_RETURN(RecoveredReplica recovered, ReadLog(log, applied, &region));
  store_.newcomers_[id] = {.self = log.peer, .recovered = std::move(recovered)};
  return {};
}

Status Store::Recovery::OpenRegion(const Region& region) {
  if (!store_.region_map_.Claim(region)) {
    return NotWhole(region.id, "another region has some of its keys");
  }
  const auto log = logs_.find(region.id);
  if (log != logs_.end()) return Open(region, log->second.peer, &log->second);
  if (const Peer* peer = region.PeerOn(store_.options_.id)) return Open(region, peer->id, nullptr);
  return NotWhole(region.id, "there is a descriptor, which names no peer of store " +
                                 ToString(store_.options_.id) + ", and no log");
}

Status Store::Recovery::OpenWithoutData(RegionId id, const wal::RegionLog& log) {
  const auto buried = store_.tombstones_.find(id);
  if (buried != store_.tombstones_.end() && log.peer <= buried->second.peer) {
    RUTILE_SOMETIMES(true, "store: a crash came between a tombstone and the end of its log");
    store_.CleanLog(id, log.peer, [] {});
    return {};
  }
  const SnapshotFile file = FileOf(id, log);
  if (!store_.parts_.files.Exists(file.path())) {
    const bool is_first =
        std::ranges::any_of(initial_, [&](const Region& region) { return region.id == id; });
    // What a split has brought is gone with the power, and comes with the split again.
    const bool is_part = log.base == kFirstOfGroup && !is_first;
    RUTILE_SOMETIMES(is_part, "store: a crash came after a split, and before its data");
    if (is_part) return Keep(id, log, kFirstOfGroup);
    if (log.last == LogId()) return Keep(id, log, {});
    if (store_.options_.engine_history == EngineHistory::kRebuilding) {
      // The log stays as it is until another member of the region answers.
      store_.newcomers_[id] = {
          .self = log.peer, .recovered = RecoveredReplica{.log = log}, .has_lost_data = true};
      return {};
    }
    return Open({.id = id}, log.peer, &log);  // Says what is missing.
  }
  RUTILE_ASSIGN_OR_RETURN(const Region brought, ReadDescriptor(file, id));
  if (store_.region_map_.Claim(brought)) return Open({.id = id}, log.peer, &log);
  // A split comes first that was applied before.
  RUTILE_SOMETIMES(true, "store: a crash came after a split, and before a part's snapshot");
  needed_.insert(file.path());
  RUTILE_RETURN_IF_ERROR(Keep(id, log, {}));
  store_.newcomers_[id].brought = brought;
  return {};
}

Status Store::Recovery::Run() {
  RUTILE_RETURN_IF_ERROR(LoadTombstones());
  RUTILE_RETURN_IF_ERROR(LoadRegions());
  RUTILE_RETURN_IF_ERROR(RemoveLeftoverData());
  MutexLock lock(store_.mutex_);
  for (const auto& [id, region] : regions_) RUTILE_RETURN_IF_ERROR(OpenRegion(region));
  // A snapshot may bring the keys of a source that is gone by now.
  for (const auto& [id, replica] : store_.replicas_) {
    if (replica->is_installing()) store_.region_map_.Widen(replica->region());
  }
  for (const auto& [id, log] : logs_) {
    if (!regions_.contains(id)) RUTILE_RETURN_IF_ERROR(OpenWithoutData(id, log));
  }
  // Nothing is given up before it is known that all can be had back.
  for (LogRepair& repair : repairs_) {
    Report(store_.parts_.logger, repair);
    wal::LogWriter& writer = store_.logs_->WriterOf(repair.write.region);
    writer.Submit(std::move(repair.write), [] {});
  }
  return store_.receiver_->RemoveLeftovers(needed_);
}

Status Store::Recover(const std::map<RegionId, wal::RegionLog>& logs,
                      const std::vector<Region>& initial) {
  return Recovery(*this, logs, initial).Run();
}

Result<std::shared_ptr<Replica>> Store::MakeReplica(const Region& region, PeerId self,
                                                    const RecoveredReplica& recovered) {
  std::unique_ptr<StateMachine> machine = options_.machine_of(region);
  // A replica without data has nothing to load, and placement keeps serving its last state.
  if (!region.IsWaiting()) RUTILE_RETURN_IF_ERROR(machine->Load(parts_.engine));
  const std::size_t lane = region.id.value();
  const Executors& executors = parts_.executors;
  return Replica::Create(
      options_.replica,
      Replica::Parts{.clock = parts_.clock,
                     .files = parts_.files,
                     .engine = parts_.engine,
                     .log_writer = logs_->WriterOf(region.id),
                     .wal = logs_->WalOf(region.id),
                     .executor = *executors.regions[lane % executors.regions.size()],
                     .ticker = *tickers_[lane % tickers_.size()],
                     .beat = *beat_,
                     .apply_executor = *executors.apply[lane % executors.apply.size()],
                     .apply_group = *apply_groups_[lane % apply_groups_.size()],
                     .background = *executors.background,
                     .logger = parts_.logger,
                     .log_memory = log_memory_,
                     .log_metrics = log_metrics_,
                     .data_watcher = parts_.data_watcher,
                     .disk = disk_,
                     .disk_monitor = *disk_monitor_,
                     .observer = observer_.of_core ? observer_.of_core(region.id, self) : nullptr},
      static_cast<Replica::Host&>(*this), region, self, parts_.random.Next(), recovered,
      std::move(machine));
}

}  // namespace rutile::store
