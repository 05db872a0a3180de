#include "engine/rocks/rocks_engine.h"

#include <fmt/core.h>
#include <rocksdb/cache.h>
#include <rocksdb/convenience.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/table.h>
#include <rocksdb/write_buffer_manager.h>

#include <algorithm>
#include <atomic>
#include <cstdlib>
#include <map>
#include <optional>
#include <utility>

#include "base/check.h"
#include "base/mutex.h"
#include "engine/cache/caching_engine.h"
#include "engine/lost_ranges.h"
#include "engine/rocks/blob/blob_omitting_iterator.h"
#include "engine/rocks/blob/rocks_blobs.h"
#include "engine/rocks/damage/rocks_bad_blocks.h"
#include "engine/rocks/damage/rocks_damage.h"
#include "engine/rocks/damage/rocks_health.h"
#include "engine/rocks/damage/rocks_manifest_guard.h"
#include "engine/rocks/damage/rocks_meta_copies.h"
#include "engine/rocks/damage/rocks_sst_dropper.h"
#include "engine/rocks/rocks_backlog.h"
#include "engine/rocks/rocks_batch.h"
#include "engine/rocks/rocks_boundaries.h"
#include "engine/rocks/rocks_compaction_filter.h"
#include "engine/rocks/rocks_compat.h"
#include "engine/rocks/rocks_disk_waits.h"
#include "engine/rocks/rocks_flush_trigger.h"
#include "engine/rocks/rocks_iterator_pool.h"
#include "engine/rocks/rocks_listener.h"
#include "engine/rocks/rocks_range_tombstones.h"
#include "engine/rocks/rocks_read.h"
#include "engine/rocks/rocks_read_meter.h"
#include "engine/rocks/rocks_reclaimer.h"
#include "engine/rocks/rocks_settings.h"
#include "engine/rocks/rocks_space.h"
#include "engine/rocks/rocks_sst_writer.h"
#include "engine/rocks/rocks_status.h"
#include "engine/rocks/rocks_value_sizes.h"
#include "engine/rocks/rocks_versions.h"
#include "env/disk_wait.h"

#if defined(RUTILE_THREAD_SANITIZER)
// ThreadSanitizer cannot see the atomics of an uninstrumented library, and reports the accesses
// that they order as races. Rutile's threads and callbacks are still checked wherever RocksDB is
// not on the stack. Stacks inside zstd, whose contexts RocksDB shares, do not reach RocksDB.
extern "C" const char* __tsan_default_suppressions();
extern "C" const char* __tsan_default_suppressions() {
  return "race:librocksdb.so\nrace:libzstd.so\n";
}
#endif

namespace rutile::engine {
namespace {

// Runs `read`. If it meets a damaged meta SST, restores that from its copy and runs it again.
template <class Read>
auto WithMetaRepair(const RocksColumnFamilies& families, ColumnFamily family, Read read) {
  auto result = read();
  if (result.ok() || family != ColumnFamily::kMeta) return result;
  if (DiskPolicy::RefusesWaits()) return decltype(result)(MissedCacheError());
  families.meta_copies.ReportMissing(families.db, families.meta_copies.RestoreAll());
  return read();
}

class RocksSnapshot final : public Snapshot {
 public:
  // `families`, `iterators` and `open`, the count of open snapshots, belong to the engine.
  // With `bulk_view_of`, this is a bulk view and owns no snapshot.
  RocksSnapshot(const RocksColumnFamilies& families, const BlobCatalog& blobs,
                RocksIteratorPool& iterators, std::atomic<std::uint64_t>& open,
                const rocksdb::Snapshot* bulk_view_of = nullptr)
      : families_(families),
        blobs_(blobs),
        iterators_(iterators),
        open_(open),
        snapshot_(bulk_view_of != nullptr ? bulk_view_of : families.db.GetSnapshot()),
        is_bulk_(bulk_view_of != nullptr) {
    open_.fetch_add(1, std::memory_order_relaxed);
  }
  ~RocksSnapshot() override {
    if (!is_bulk_) {
      iterators_.Clear();
      families_.db.ReleaseSnapshot(snapshot_);
    }
    open_.fetch_sub(1, std::memory_order_relaxed);
  }
  RocksSnapshot(const RocksSnapshot&) = delete;
  RocksSnapshot& operator=(const RocksSnapshot&) = delete;

  Result<std::optional<std::string>> Get(ColumnFamily family, std::string_view key) const override {
    return WithMetaRepair(families_, family,
                          [&] { return GetFromRocks(Of(family), snapshot_, key); });
  }

  std::unique_ptr<Iterator> NewIterator(ColumnFamily family, Bounds bounds) const override {
    // Listing the blobs passes any number of tombstones.
    if (bounds.omits_blobs && bounds.max_skipped == 0 && family == ColumnFamily::kDefault &&
        blobs_.Current()->BytesIn(bounds.lower, bounds.upper) > 0) {
      return NewBlobOmittingIterator(Of(family), snapshot_, std::move(bounds));
    }
    return NewRocksIterator(Of(family), snapshot_, std::move(bounds));
  }

  std::unique_ptr<Cursor> NewVersionCursor() const override {
    return NewRocksVersionCursor(Of(ColumnFamily::kWrite), snapshot_);
  }

  std::unique_ptr<const Snapshot> NewBulkView() const override {
    return std::make_unique<RocksSnapshot>(families_, blobs_, iterators_, open_, snapshot_);
  }

 private:
  RocksColumnFamily Of(ColumnFamily family) const {
    RocksColumnFamily rocks = families_.Of(family);
    rocks.fills_cache = !is_bulk_ || family == ColumnFamily::kMeta;
    rocks.iterators = &iterators_;
    return rocks;
  }

  const RocksColumnFamilies& families_;
  const BlobCatalog& blobs_;
  RocksIteratorPool& iterators_;
  std::atomic<std::uint64_t>& open_;
  const rocksdb::Snapshot* const snapshot_;
  const bool is_bulk_;
};

using NamedValues = std::vector<std::pair<std::string, std::uint64_t>>;

// Implements KvEngine on a RocksDB database. Its helpers track durability and errors (RocksHealth),
// handle a full disk (RocksSpace) and find damaged SSTs (RocksScrubber). See KvEngine for the
// threading rules.
class RocksEngine final : public BackingEngine {
 public:
  // `env` wraps `base_env`, which must outlive the engine.
  RocksEngine(const RocksOptions& options, rocksdb::Env& base_env,
              std::unique_ptr<rocksdb::Env> env, std::unique_ptr<rocksdb::DB> db,
              const RocksHandles& handles, RocksHelpers helpers)
      : helpers_(std::move(helpers)),
        base_env_(base_env),
        env_(std::move(env)),
        db_(std::move(db)),
        families_{.db = *db_,
                  .handles = handles,
                  .directory = options.directory,
                  .suspects = *helpers_.suspects,
                  .meta_copies = *helpers_.meta_copies},
        blob_catalog_(Of(ColumnFamily::kDefault)),
        scrub_(families_, blob_catalog_, *helpers_.dropper),
        blobs_(std::in_place, Of(ColumnFamily::kDefault), blob_catalog_, options),
        reclaimer_(std::in_place, families_, blob_catalog_, options),
        range_tombstone_remover_(std::in_place, families_) {
    // There is no WAL to replay, so everything that the database contains is durable.
    helpers_.health->RaiseDurable(db_->GetLatestSequenceNumber());
    helpers_.filter->Enable([this] { return StableSequence(); });
    scrub_.VerifyMeta();
  }

  ~RocksEngine() override {
    RUTILE_CHECK(open_snapshots_ == 0, "a snapshot outlives its engine");
    helpers_.space->DisableWaiting();
    rocksdb::CancelAllBackgroundWork(db_.get(), /*wait=*/true);
    iterators_.Clear();
    range_tombstone_remover_.reset();
    reclaimer_.reset();
    blobs_.reset();
    for (rocksdb::ColumnFamilyHandle* handle : families_.handles) {
      // This fails only for a handle of another database.
      const rocksdb::Status destroyed = db_->DestroyColumnFamilyHandle(handle);
      RUTILE_CHECK(destroyed.ok(), destroyed.ToString());
    }
    // An error here loses nothing: since the last flush, files were only read or are not needed.
    db_->Close().PermitUncheckedError();
  }

  RocksEngine(const RocksEngine&) = delete;
  RocksEngine& operator=(const RocksEngine&) = delete;

  Status WriteChanges(Changes changes) override {
    RUTILE_RETURN_IF_ERROR(helpers_.health->Check());
    if (changes.empty()) return {};
    // RocksDB adds a type, a column family id and two lengths to each change.
    constexpr std::size_t kRecordBytes = 12;
    std::size_t bytes = kRecordBytes;
    for (const auto* change : changes)
      bytes += kRecordBytes + change->key.size() + change->value.size();
    rocksdb::WriteBatch converted(bytes);
    // An error here is a read error. Nothing has been written yet, so the engine stays usable.
    RUTILE_RETURN_IF_ERROR(ConvertBatch(changes, families_, &converted));
    if (converted.Count() == 0) return {};
    blobs_->BeforeWrite(changes);
    DisablePerfCounters();
    rocksdb::WriteOptions options;
    options.disableWAL = true;
    // Without this, concurrent writers search the memtable from the top for each key of a batch.
    options.memtable_insert_hint_per_batch = true;
    Status status = FromRocks(db_->Write(options, &converted), families_.directory);
    iterators_.Clear();
    helpers_.flush_trigger->OnWritten(converted);
    return status.ok() ? status : helpers_.health->Fail(std::move(status));
  }

  std::unique_ptr<const Snapshot> GetSnapshot() const override {
    return std::make_unique<RocksSnapshot>(families_, blob_catalog_, iterators_, open_snapshots_);
  }

  void WaitForRoom(const WriteBatch& batch) override {
    const auto is_meta = [](const auto& change) { return change.family == ColumnFamily::kMeta; };
    if (!helpers_.backlog->is_stalled() || std::ranges::all_of(batch.changes(), is_meta)) return;
    helpers_.backlog->WaitForRoomToWrite(families_, *helpers_.health);
  }

  bool NeedsFlush() override {
    if (!helpers_.flush_trigger->HasGrown()) return false;
    helpers_.backlog->Measure(families_);
    return helpers_.flush_trigger->AreMemtablesFull(families_);
  }

  std::size_t ChargeBlockCache(std::size_t bytes) override {
    const std::size_t before = cache_charge_.memory_usage();
    bytes >= before ? cache_charge_.ReserveMem(bytes - before)
                    : cache_charge_.FreeMem(before - bytes);
    return block_cache_ != nullptr ? block_cache_->GetCapacity() : 0;
  }

  Result<std::optional<std::string>> Get(ColumnFamily family, std::string_view key) const override {
    return WithMetaRepair(families_, family,
                          [&] { return GetFromRocks(Of(family), nullptr, key); });
  }

  Status Flush() override {
    RUTILE_RETURN_IF_ERROR(helpers_.health->Check());
    const std::uint64_t written = WrittenSequence();
    if (DurableSequence() >= written) return {};
    // Callers take turns, so that one flush serves all that have waited for the previous one.
    MutexLock flushing(flush_mutex_);
    if (DurableSequence() < written) helpers_.backlog->WaitForRoomToFlush(families_);
    if (DurableSequence() >= written) return {};
    const std::uint64_t flushed_sequence = WrittenSequence();
    rocksdb::FlushOptions options;
    options.wait = true;
    options.allow_write_stall = true;  // RocksDB would wait without a limit.
    const rocksdb::Status flushed =
        db_->Flush(options, {families_.handles.begin(), families_.handles.end()});
    if (!flushed.ok()) return helpers_.health->Fail(FromRocks(flushed, families_.directory));
    // The listener has already recorded this, unless the last writes left nothing to store.
    helpers_.health->RaiseDurable(flushed_sequence);
    return {};
  }

  void StartFlush() override {
    // While a flush is in progress, another one would only stall writes, unless it is due.
    std::uint64_t immutable_memtables = 0;
    for (rocksdb::ColumnFamilyHandle* handle : families_.handles) {
      immutable_memtables +=
          GetIntPropertyOrZero(handle, rocksdb::DB::Properties::kNumImmutableMemTable);
    }
    if (immutable_memtables > 0 && !helpers_.flush_trigger->AreMemtablesFull(families_)) return;
    if (DurableSequence() >= WrittenSequence()) return;
    rocksdb::FlushOptions options;
    options.wait = false;
    options.allow_write_stall = true;
    // The listener records a failure.
    db_->Flush(options, {families_.handles.begin(), families_.handles.end()})
        .PermitUncheckedError();
  }

  std::uint64_t WrittenSequence() const override { return db_->GetLatestSequenceNumber(); }

  std::uint64_t DurableSequence() const override { return helpers_.health->durable(); }

  bool IsCompactionBehind() const override {
    return helpers_.backlog->IsCompactionBehind(families_);
  }

  std::optional<std::uint64_t> WriteHeadroom() const override {
    return helpers_.backlog->WriteHeadroom(families_);
  }

  Result<std::unique_ptr<SstWriter>> NewSstWriter(const SstFile& sst) override {
    return NewRocksSstWriter(Of(sst.family), base_env_, sst.path);
  }

  std::unique_ptr<SstEncoder> NewSstEncoder(ColumnFamily family) override {
    return NewRocksSstEncoder(Of(family));
  }

  Result<std::unique_ptr<SstReceiver>> NewSstReceiver(const SstFile& sst) override {
    return NewRocksSstReceiver(Of(sst.family), base_env_, sst.path);
  }

  Status Ingest(const std::vector<SstFile>& ssts) override {
    RUTILE_RETURN_IF_ERROR(helpers_.health->Check());
    return FailureOr(IngestIntoRocks(families_, ssts, /*is_isolated=*/true));
  }

  Status IngestWithoutIsolation(const std::vector<SstFile>& ssts) override {
    RUTILE_RETURN_IF_ERROR(helpers_.health->Check());
    return FailureOr(IngestIntoRocks(families_, ssts, /*is_isolated=*/false));
  }

  Result<SstExtent> ExtentOf(const SstFile& sst) const override {
    return ExtentOfRocksSst(Of(sst.family), sst.path);
  }

  void SetCompactionFilter(std::shared_ptr<CompactionFilter> filter) override {
    helpers_.filter->Set(std::move(filter));
  }

  void SetBoundaries(std::shared_ptr<const KeyBoundaries> boundaries) override {
    helpers_.boundaries->Set(std::move(boundaries));
  }

  void AllowBlobFiles() override { blobs_->Allow(); }

  // No writes may run concurrently. A manual compaction begins with a flush, and RocksDB before 8.1
  // leaves concurrent writes to an empty column family out of that flush but counts them as
  // durable.
  Status Compact(ColumnFamily family, const Bounds& bounds) override {
    RUTILE_RETURN_IF_ERROR(helpers_.health->Check());
    rocksdb::CompactRangeOptions options;
    // Include the bottommost level, which would otherwise not be rewritten.
    options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForce;
    options.exclusive_manual_compaction = false;
    const rocksdb::Slice lower(bounds.lower);
    const rocksdb::Slice upper(bounds.upper);
    return FromRocks(db_->CompactRange(options, Of(family).handle, &lower,
                                       bounds.upper.empty() ? nullptr : &upper),
                     families_.directory);
  }

  // The scrubber's periodic call also releases the SSTs that idle iterators pin.
  std::vector<Damage> FindDamage() override {
    iterators_.Clear();
    return scrub_.Step();
  }

  Status DropDamaged(const Damage& sst) override {
    RUTILE_RETURN_IF_ERROR(helpers_.health->Check());
    if (!sst.is_blob) return scrub_.Drop(sst);
    WriteBatch batch;
    batch.Delete(sst.family, sst.first);
    return Write(batch);
  }

  Status Discard(ColumnFamily family, const std::string& begin, const std::string& end) override {
    RUTILE_RETURN_IF_ERROR(DropFiles(family, begin, end));
    return WithMetaRepair(families_, family, [&] { return KvEngine::Discard(family, begin, end); });
  }

  Status DropFiles(ColumnFamily family, const std::string& begin, const std::string& end) override {
    RUTILE_RETURN_IF_ERROR(helpers_.health->Check());
    if (family != ColumnFamily::kDefault) return DropSstsInRange(Of(family), begin, end);
    // RocksDB frees a blob at once only when a compaction drops its reference. The blobs of a
    // dropped SST stay until the GC of blob files reaches them, so SSTs with many are kept.
    const std::shared_ptr<const BlobLayout> layout = blob_catalog_.Current();
    for (const Bounds& range : layout->SplitAtSsts(begin, end)) {
      RUTILE_RETURN_IF_ERROR(DropSstsInRange(Of(family), range.lower, range.upper));
    }
    return layout->files.empty() ? Status() : DeleteBlobs({.lower = begin, .upper = end});
  }

  bool HasSnapshotBefore(std::uint64_t sequence) const override {
    const std::uint64_t oldest = GetIntPropertyOrZero(
        families_.handles.front(), rocksdb::DB::Properties::kOldestSnapshotSequence);
    return oldest != 0 && oldest < sequence;
  }

  std::uint64_t ApproximateBytes(ColumnFamily family, const Bounds& bounds) const override {
    std::string upper = bounds.upper;
    if (upper.empty()) {
      Result<std::optional<std::string>> last = LastKeyInRocks(Of(family));
      if (!last.ok() || !last.value()) return 0;
      upper = *std::move(last).value() + '\0';
    }
    if (upper <= bounds.lower) return 0;
    rocksdb::SizeApproximationOptions options;
    options.include_memtables = true;
    options.files_size_error_margin = 0.1;
    const rocksdb::Range range(bounds.lower, upper);
    std::uint64_t bytes = 0;
    const rocksdb::Status status =
        db_->GetApproximateSizes(options, Of(family).handle, &range, 1, &bytes);
    if (family == ColumnFamily::kDefault) {
      bytes += blob_catalog_.Current()->BytesIn(bounds.lower, upper);
    }
    return status.ok() ? bytes : 0;
  }

  std::uint64_t LargestValueBytes(const Bounds& bounds) const override {
    return LargestValueInSsts(Of(ColumnFamily::kDefault), bounds);
  }

  NamedValues Statistics() const override {
    using P = rocksdb::DB::Properties;
    NamedValues statistics = {
        {"durable_sequence", DurableSequence()},
        {"open_snapshots", open_snapshots_.load(std::memory_order_relaxed)},
        {"scrub_passes", scrub_.passes()},
        {"failed", helpers_.health->Check().ok() ? 0u : 1u},
        {"may_have_range_deletions", families_.may_have_range_tombstones ? 1u : 0u}};
    const auto add_sum_over_cfs = [&](const char* name, const std::string& property) {
      std::uint64_t sum = 0;
      for (rocksdb::ColumnFamilyHandle* handle : families_.handles)
        sum += GetIntPropertyOrZero(handle, property);
      statistics.emplace_back(name, sum);
    };
    add_sum_over_cfs("memtable_bytes", P::kCurSizeAllMemTables);
    add_sum_over_cfs("immutable_memtables", P::kNumImmutableMemTable);
    add_sum_over_cfs("pending_compaction_bytes", P::kEstimatePendingCompactionBytes);
    add_sum_over_cfs("table_reader_bytes", P::kEstimateTableReadersMem);
    add_sum_over_cfs("table_file_bytes", P::kTotalSstFilesSize);
    // Dashboards show table_file_bytes as the size of the engine, so it includes blob files.
    statistics.back().second +=
        GetIntPropertyOrZero(Of(ColumnFamily::kDefault).handle, P::kTotalBlobFileSize);
    const auto add_db_wide = [&](const char* name, const std::string& property) {
      statistics.emplace_back(name, GetIntPropertyOrZero(families_.handles.front(), property));
    };
    add_db_wide("block_cache_bytes", P::kBlockCacheUsage);
    add_db_wide("block_cache_pinned_bytes", P::kBlockCachePinnedUsage);
    add_db_wide("block_cache_capacity_bytes", P::kBlockCacheCapacity);
    add_db_wide("running_flushes", P::kNumRunningFlushes);
    add_db_wide("running_compactions", P::kNumRunningCompactions);
    helpers_.backlog->Measure(families_);
    add_db_wide("writes_stopped", P::kIsWriteStopped);
    if (helpers_.backlog->is_stalled()) statistics.back().second = 1;
    add_db_wide("delayed_write_bytes_per_second", P::kActualDelayedWriteRate);
    statistics.emplace_back("write_stall_micros",
                            WriteStallMicros() + helpers_.backlog->stall_micros());
    AppendColumnFamilyStatistics(&statistics);
    return statistics;
  }

 private:
  RocksColumnFamily Of(ColumnFamily family) const { return families_.Of(family); }

  // If a call has made the engine fail, its outcome is unknown, whatever its own error says.
  Status FailureOr(Status status) const {
    if (!status.ok()) RUTILE_RETURN_IF_ERROR(helpers_.health->Check());
    return status;
  }

  // Deletes the keys whose values are in blob files, which an iterator would read as it passes.
  Status DeleteBlobs(const Bounds& bounds) {
    constexpr std::size_t kBlobsPerWrite = 128;
    WriteBatch batch;
    Status status;
    ForEachStoredKey(Of(ColumnFamily::kDefault), bounds,
                     [&](const std::string& key, std::span<const StoredVersion> versions) {
                       if (versions.front().blob) batch.Delete(ColumnFamily::kDefault, key);
                       if (batch.changes().size() < kBlobsPerWrite) return true;
                       status = Write(std::exchange(batch, {}));
                       return status.ok();
                     });
    return status.ok() ? Write(batch) : status;
  }

  std::uint64_t GetIntPropertyOrZero(rocksdb::ColumnFamilyHandle* handle,
                                     const std::string& property) const {
    std::uint64_t number = 0;
    return db_->GetIntProperty(handle, property, &number) ? number : 0;
  }

  // Returns the highest sequence number that is durable and visible to every snapshot. The order of
  // the two reads matters: a snapshot that is taken between them includes everything that was
  // durable at the first read.
  std::uint64_t StableSequence() const {
    const std::uint64_t durable = DurableSequence();
    const std::uint64_t oldest = GetIntPropertyOrZero(
        families_.handles.front(), rocksdb::DB::Properties::kOldestSnapshotSequence);
    return oldest == 0 ? durable : std::min(durable, oldest);
  }

  // Returns how long RocksDB has delayed or stopped writes, up to the last stall that has ended.
  std::uint64_t WriteStallMicros() const {
    std::map<std::string, std::string> totals;
    db_->GetMapProperty(families_.handles.front(), rocksdb::DB::Properties::kDBStats, &totals);
    return std::strtoull(totals["db.user_write_stall_micros"].c_str(), nullptr, 10);
  }

  void AppendColumnFamilyStatistics(NamedValues* statistics) const {
    using P = rocksdb::DB::Properties;
    for (const ColumnFamily family : kAllColumnFamilies) {
      const std::string name(ToString(family));
      rocksdb::ColumnFamilyHandle* handle = Of(family).handle;
      statistics->emplace_back(name + "_keys_estimate",
                               GetIntPropertyOrZero(handle, P::kEstimateNumKeys));
      statistics->emplace_back(name + "_pending_compaction_bytes",
                               GetIntPropertyOrZero(handle, P::kEstimatePendingCompactionBytes));
      for (int level = 0; level < db_->NumberLevels(handle); ++level) {
        const std::string number = std::to_string(level);
        std::string files;
        if (!db_->GetProperty(handle, P::kNumFilesAtLevelPrefix + number, &files)) continue;
        statistics->emplace_back(fmt::format("{}_level{}_files", name, level), std::stoull(files));
      }
    }
  }

  const RocksHelpers helpers_;
  rocksdb::Env& base_env_;
  const std::unique_ptr<rocksdb::Env> env_;  // It must outlive db_.
  const std::unique_ptr<rocksdb::DB> db_;
  RocksColumnFamilies families_;
  mutable RocksIteratorPool iterators_{*db_};
  BlobCatalog blob_catalog_;
  RocksScrubber scrub_;
  // These three are stopped before the members above are destroyed.
  std::optional<RocksBlobs> blobs_;
  std::optional<RocksReclaimer> reclaimer_;
  std::optional<RangeTombstoneRemover> range_tombstone_remover_;

  const std::shared_ptr<rocksdb::Cache> block_cache_ =
      db_->GetOptions().table_factory->GetOptions<rocksdb::BlockBasedTableOptions>()->block_cache;
  // This is RocksDB's public way to reserve memory in a cache. It manages no write buffers.
  rocksdb::WriteBufferManager cache_charge_{0, block_cache_};

  Mutex flush_mutex_;  // Only callers of Flush() wait for it.

  // This count is used only for checks and statistics, so relaxed ordering is enough.
  mutable std::atomic<std::uint64_t> open_snapshots_ = 0;
};

}  // namespace

Result<std::unique_ptr<KvEngine>> OpenRocksEngine(const RocksOptions& options) {
  rocksdb::Options settings;
  ConfigureRocks(options, &settings);
  if (!options.overrides.empty()) {
    const rocksdb::Status status =
        rocksdb::GetOptionsFromString({}, settings, options.overrides, &settings);
    if (!status.ok()) {
      return Status(Code::kInvalidArgument, "invalid RocksDB options: " + status.ToString());
    }
  }
  rocksdb::Env& base_env = *settings.env;
  const RocksHelpers helpers{
      .health = std::make_shared<RocksHealth>(),
      .suspects = std::make_shared<RocksSuspects>(),
      .space = std::make_shared<RocksSpace>(options.reserved_free_bytes, options.fail_on_no_space),
      .filter = std::make_shared<RocksFilterSlot>(),
      .boundaries = std::make_shared<RocksBoundaries>(),
      .meta_copies = std::make_shared<RocksMetaCopies>(options.directory, base_env,
                                                       RawEnvOf(options), options.logger),
      .dropper = std::make_shared<RocksSstDropper>(&settings),
      .backlog = std::make_shared<RocksBacklog>(&settings),
      .flush_trigger = std::make_shared<RocksFlushTrigger>(&settings)};
  const std::shared_ptr<rocksdb::FileSystem> files =
      options.env != nullptr ? base_env.GetFileSystem() : NewDiskWaitFileSystem();
  std::unique_ptr<rocksdb::Env> env = rocksdb::NewCompositeEnv(NewManifestGuard(
      NewSpaceFileSystem(NewBlobFileSystem(NewMeteredFileSystem(NewBadBlockFileSystem(files))),
                         helpers.space),
      helpers.health, options.directory));
  settings.env = env.get();
  const std::vector<std::string> missing_ssts = helpers.meta_copies->RestoreAll();
  settings.listeners.push_back(NewRocksListener(helpers, *env->GetFileSystem(), options.directory));

  std::vector<rocksdb::ColumnFamilyDescriptor> families;
  families.reserve(kAllColumnFamilies.size());
  for (const ColumnFamily family : kAllColumnFamilies) {
    rocksdb::ColumnFamilyOptions cf_options(settings);
    ConfigureColumnFamily(family, &cf_options);
    cf_options.compaction_filter_factory = NewRocksFilterFactory(family, helpers.filter);
    if (family != ColumnFamily::kMeta)
      cf_options.sst_partitioner_factory = NewRocksPartitionerFactory(helpers.boundaries);
    families.emplace_back(std::string(ToString(family)), cf_options);
  }
  // RocksDB would create the directory too, but first logs that it is missing. If this call fails,
  // Open() reports the same error.
  settings.env->CreateDirIfMissing(options.directory).PermitUncheckedError();
  std::vector<rocksdb::ColumnFamilyHandle*> opened;
  std::unique_ptr<rocksdb::DB> db;
  rocksdb::Status status =
      rocksdb::DB::Open(settings, options.directory, families, &opened, OutPtr(db));
  if (IsDamage(status) && helpers.health->Check().ok()) {
    // One unreadable SST must not make all the others inaccessible.
    settings.paranoid_checks = false;
    status = rocksdb::DB::Open(settings, options.directory, families, &opened, OutPtr(db));
  }
  if (!status.ok()) return FromRocks(status, options.directory);
  helpers.meta_copies->ReportMissing(*db, missing_ssts);
  RocksHandles handles;
  RUTILE_CHECK(opened.size() == handles.size());
  std::copy(opened.begin(), opened.end(), handles.begin());
  helpers.space->EnableWaiting();
  return TrackLostRanges(WithCaches(std::make_unique<RocksEngine>(
      options, base_env, std::move(env), std::move(db), handles, helpers)));
}

}  // namespace rutile::engine
