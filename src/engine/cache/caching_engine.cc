#include "engine/cache/caching_engine.h"

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "codec/keys.h"
#include "engine/cache/cached_snapshot.h"
#include "engine/cache/read_cache.h"
#include "engine/cache/resident_records.h"
#include "engine/cache/write_rounds.h"
#include "engine/forwarding_engine.h"
#include "env/disk_wait.h"

namespace rutile::engine {
namespace {

// A larger round updates a copy of the resident records, so that readers need not wait for it.
constexpr std::size_t kMaxChangesUnderMutex = 8;

// The keys [begin, end) of a column family. An empty `end` means no upper bound.
struct FamilyRange {
  ColumnFamily family = ColumnFamily::kDefault;
  std::string begin = {};
  std::string end = {};
};
using FamilyRanges = std::vector<FamilyRange>;

FamilyRanges RangesOfSsts(const KvEngine& engine, const std::vector<SstFile>& ssts) {
  FamilyRanges ranges;
  for (const SstFile& sst : ssts) {
    if (sst.family == ColumnFamily::kMeta) continue;
    FamilyRange& range = ranges.emplace_back(FamilyRange{.family = sst.family});
    // After an error, the range stays unbounded.
    if (Result<SstExtent> extent = engine.ExtentOf(sst); extent.ok()) {
      range.begin = std::move(extent.value().begin);
      range.end = std::move(extent.value().end);
    }
  }
  return ranges;
}

// Implements WithCaches(). See KvEngine for the threading rules.
class CachingEngine final : public ForwardingEngine {
 public:
  CachingEngine(BackingEngine& backing, std::unique_ptr<KvEngine> owned)
      : ForwardingEngine(std::move(owned)), backing_(backing), cache_(backing) {
    ResumeDeferring();
  }

  Status Write(const WriteBatch& batch) override {
    if (batch.empty()) return backing_.Write(batch);
    backing_.WaitForRoom(batch);
    rounds_.Join();
    Status status = Store(bypasses_ > 0 ? AllChangesOf(batch) : resident_.ChangesToStore(batch));
    rounds_.Leave(status.ok() ? &batch : nullptr,
                  [this](WriteRounds::Batches batches) { FinishRound(batches); });
    if (backing_.NeedsFlush()) StartFlush();
    return status;
  }
  Status DeleteRanges(const WriteBatch& batch) override { return Write(batch); }
  Status DeleteAroundDamage(const WriteBatch& batch) override { return Write(batch); }

  std::unique_ptr<const Snapshot> GetSnapshot() const override {
    return std::make_unique<CachedSnapshot>(Published(), cache_, /*is_bulk=*/false);
  }
  std::unique_ptr<const Snapshot> GetLastingSnapshot() const override { return GetSnapshot(); }
  std::unique_ptr<const Snapshot> GetBulkSnapshot() const override {
    return std::make_unique<CachedSnapshot>(Published(), cache_, /*is_bulk=*/true);
  }
  Result<std::optional<std::string>> Get(ColumnFamily family, std::string_view key) const override {
    return CachedSnapshot(Published(), cache_, /*is_bulk=*/false).Get(family, key);
  }

  Status Flush() override {
    return Bypass({}, [this] { return backing_.Flush(); });
  }
  void StartFlush() override {
    // If the write-back fails, so does the next write.
    static_cast<void>(Bypass({}, [this] {
      backing_.StartFlush();
      return Status();
    }));
  }
  std::uint64_t WrittenSequence() const override {
    return std::max(promised_sequence_.load(), backing_.WrittenSequence());
  }

  Status Ingest(const std::vector<SstFile>& ssts) override {
    return Bypass(RangesOfSsts(backing_, ssts), [&] { return backing_.Ingest(ssts); });
  }
  Status IngestWithoutIsolation(const std::vector<SstFile>& ssts) override {
    return Bypass(RangesOfSsts(backing_, ssts),
                  [&] { return backing_.IngestWithoutIsolation(ssts); });
  }
  Status Compact(ColumnFamily family, const Bounds& bounds) override {
    return Bypass({{.family = family}}, [&] { return backing_.Compact(family, bounds); });
  }
  Status DropDamaged(const Damage& sst) override {
    const FamilyRange changed =
        sst.is_blob ? FamilyRange{sst.family, sst.first, sst.last + '\0'} : FamilyRange{sst.family};
    return Bypass({changed}, [&] { return backing_.DropDamaged(sst); });
  }
  Status Discard(ColumnFamily family, const std::string& begin, const std::string& end) override {
    return Bypass({{family, begin, end}}, [&] { return backing_.Discard(family, begin, end); });
  }
  Status DropFiles(ColumnFamily family, const std::string& begin, const std::string& end) override {
    return Bypass({{family, begin, end}}, [&] { return backing_.DropFiles(family, begin, end); });
  }

  // The scrubber's periodic call also lets the caches follow a resized block cache.
  std::vector<Damage> FindDamage() override {
    cache_.Trim();
    return backing_.FindDamage();
  }

  bool HasSnapshotBefore(std::uint64_t sequence) const override {
    ReleaseIdleSnapshot();
    return backing_.HasSnapshotBefore(sequence);
  }

  std::uint64_t ApproximateBytes(ColumnFamily family, const Bounds& bounds) const override {
    DiskPolicy::CheckMayUseDisk();
    if (family == ColumnFamily::kLock) {
      MutexLock lock(mutex_);
      if (resident_.locks()) return resident_.locks()->BytesBetween(bounds.lower, bounds.upper);
    }
    return backing_.ApproximateBytes(family, bounds);
  }

  std::vector<std::pair<std::string, std::uint64_t>> Statistics() const override {
    ReleaseIdleSnapshot();
    auto statistics = backing_.Statistics();
    statistics.emplace_back("written_sequence", WrittenSequence());
    statistics.emplace_back("read_cache_bytes", cache_.bytes());
    MutexLock lock(mutex_);
    const std::optional<SortedMap>& locks = resident_.locks();
    statistics.emplace_back("lock_table_loaded", locks ? 1 : 0);
    statistics.emplace_back("lock_table_keys", locks ? locks->size() : 0);
    return statistics;
  }

 private:
  PublishedData Published() const {
    MutexLock lock(mutex_);
    if (stored_ == nullptr) stored_ = backing_.GetSnapshot();
    return {stored_, version_, resident_};
  }

  void ReleaseIdleSnapshot() const {
    std::shared_ptr<const Snapshot> idle;  // It is released after the mutex.
    MutexLock lock(mutex_);
    if (!is_storing_) idle.swap(stored_);
  }

  // Writes to the backing engine. Readers do not see that until Publish().
  Status Store(Changes changes) {
    if (!changes.empty()) {
      MutexLock lock(mutex_);
      if (stored_ == nullptr) stored_ = backing_.GetSnapshot();
      is_storing_ = true;
    }
    RUTILE_RETURN_IF_ERROR(backing_.WriteChanges(changes));
    cache_.OnStored(changes, version_ + 1);
    return {};
  }

  // Shows readers what has been stored, together with what `update` does to resident_.
  template <class Update>
  void Publish(const Update& update) {
    std::shared_ptr<const Snapshot> outdated;  // It is released after the mutex.
    published_sequence_ = backing_.WrittenSequence();
    MutexLock lock(mutex_);
    update();
    if (std::exchange(is_storing_, false) || bypasses_ > 0) outdated.swap(stored_);
    version_ += 2;
  }
  void PublishResident(ResidentRecords next) {
    Publish([&] { std::swap(resident_, next); });
  }

  void FinishRound(WriteRounds::Batches batches) {
    if (bypasses_ == 0 && backing_.WrittenSequence() == published_sequence_) {
      promised_sequence_ = published_sequence_ + 1;
    }
    const auto apply_to = [&](ResidentRecords& resident) {
      for (const WriteBatch* batch : batches) resident.Apply(*batch);
      if (bypasses_ > 0) resident.ForgetAppliedPositions();
    };
    std::size_t changes = 0;
    for (const WriteBatch* batch : batches) changes += batch->changes().size();
    if (changes <= kMaxChangesUnderMutex) {
      Publish([&] { apply_to(resident_); });
    } else {
      ResidentRecords next = resident_;
      apply_to(next);
      PublishResident(std::move(next));
    }
    // If the write-back fails, so does the next write.
    if (resident_.HasTooManyLocks()) static_cast<void>(WriteBack(/*unloads_locks=*/true));
  }

  // Brings the backing engine up to date.
  Status WriteBack(bool unloads_locks) {
    WriteBatch batch = bypasses_ > 0 ? WriteBatch() : resident_.WriteBackBatch(stored_locks_);
    // The changes may have cancelled out, but the promised sequence number must be reached.
    if (batch.empty() && backing_.WrittenSequence() < promised_sequence_) {
      batch.Delete(ColumnFamily::kMeta, codec::AppliedKey(RegionId()));
    }
    RUTILE_RETURN_IF_ERROR(Store(AllChangesOf(batch)));
    ResidentRecords next = resident_;
    next.ForgetAppliedPositions();
    if (unloads_locks) next.UnloadLocks();
    PublishResident(std::move(next));
    stored_locks_ = {};
    return {};
  }

  // Requires that the backing engine is up to date.
  void ResumeDeferring() {
    ResidentRecords next = resident_;
    next.TryToLoadLocks(backing_);
    stored_locks_ = next.locks().value_or(SortedMap());
    PublishResident(std::move(next));
  }

  // Runs a `call` of the backing engine that may flush, and may change the data in `ranges`.
  Status Bypass(const FamilyRanges& ranges, const std::function<Status()>& call) {
    Status status;
    std::vector<ReadCache::Suspension> suspended;
    rounds_.RunAlone([&] {
      status = WriteBack(/*unloads_locks=*/std::ranges::count(ranges, ColumnFamily::kLock,
                                                              &FamilyRange::family) > 0);
      if (!status.ok()) return;
      ++bypasses_;
      for (const auto& [family, begin, end] : ranges) {
        suspended.push_back(cache_.Suspend(family, begin, end));
      }
    });
    RUTILE_RETURN_IF_ERROR(status);
    status = call();
    rounds_.RunAlone([&] {
      for (const ReadCache::Suspension& one : suspended) cache_.Resume(one, version_ + 1);
      bypasses_ == 1 ? ResumeDeferring() : PublishResident(resident_);
      --bypasses_;
    });
    return status;
  }

  BackingEngine& backing_;
  mutable ReadCache cache_;
  WriteRounds rounds_;
  // A round that stores nothing gets the sequence number of the backing engine's next write. A
  // flush that covers that write also covers the write-back of the round.
  std::atomic<std::uint64_t> promised_sequence_ = 0;

  // These change only between rounds, and only writers read them.
  int bypasses_ = 0;        // While there are any, nothing is deferred.
  SortedMap stored_locks_;  // The locks in the backing engine, while locks are deferred.
  std::uint64_t published_sequence_ = 0;

  mutable Mutex mutex_;
  // The snapshot that readers share. It is taken on demand, but never while a write is unpublished.
  mutable std::shared_ptr<const Snapshot> stored_ GUARDED_BY(mutex_);
  bool is_storing_ GUARDED_BY(mutex_) = false;
  // These change only between rounds and under the mutex, so writers read them without it.
  // Snapshots have even versions, and writes the odd ones between them.
  CacheVersion version_ = 0;
  ResidentRecords resident_;
};

}  // namespace

std::unique_ptr<KvEngine> WithCaches(std::unique_ptr<BackingEngine> backing) {
  BackingEngine& engine = *backing;
  return std::make_unique<CachingEngine>(engine, std::move(backing));
}

}  // namespace rutile::engine
