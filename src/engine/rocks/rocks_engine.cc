#include "engine/rocks/rocks_engine.h"

#include <rocksdb/convenience.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>

#include <algorithm>
#include <atomic>
#include <optional>
#include <utility>

#include "base/check.h"
#include "engine/lost_ranges.h"
#include "engine/rocks/damage/rocks_damage.h"
#include "engine/rocks/damage/rocks_health.h"
#include "engine/rocks/damage/rocks_meta_copies.h"
#include "engine/rocks/damage/rocks_sst_dropper.h"
#include "engine/rocks/rocks_batch.h"
#include "engine/rocks/rocks_boundaries.h"
#include "engine/rocks/rocks_compaction_filter.h"
#include "engine/rocks/rocks_listener.h"
#include "engine/rocks/rocks_range_tombstones.h"
#include "engine/rocks/rocks_read.h"
#include "engine/rocks/rocks_settings.h"
#include "engine/rocks/rocks_space.h"
#include "engine/rocks/rocks_sst_writer.h"
#include "engine/rocks/rocks_status.h"

namespace rutile::engine {
namespace {

// Runs `read`. If it meets a damaged meta SST, restores that from its copy and runs it again.
template <class Read>
auto WithMetaRepair(const RocksFamilies& families, Family family, Read read) {
  auto result = read();
  if (result.ok() || family != Family::kMeta) return result;
  families.meta_copies.RestoreAll();
  return read();
}

class RocksSnapshot final : public Snapshot {
 public:
  // `families` and `open`, which counts the engine's snapshots, are the engine's.
  RocksSnapshot(const RocksFamilies& families, std::atomic<std::uint64_t>& open)
      : families_(families), open_(open), snapshot_(families.db.GetSnapshot()) {
    open_.fetch_add(1, std::memory_order_relaxed);
  }
  ~RocksSnapshot() override {
    families_.db.ReleaseSnapshot(snapshot_);
    open_.fetch_sub(1, std::memory_order_relaxed);
  }
  RocksSnapshot(const RocksSnapshot&) = delete;
  RocksSnapshot& operator=(const RocksSnapshot&) = delete;

  Result<std::optional<std::string>> Get(Family family, std::string_view key) const override {
    return WithMetaRepair(families_, family,
                          [&] { return GetFromRocks(families_.Of(family), snapshot_, key); });
  }

  std::unique_ptr<Iterator> NewIterator(Family family, Bounds bounds) const override {
    return NewRocksIterator(families_.Of(family), snapshot_, std::move(bounds));
  }

  std::unique_ptr<Cursor> NewVersionCursor() const override {
    return NewRocksVersionCursor(families_.Of(Family::kWrite), snapshot_);
  }

 private:
  const RocksFamilies& families_;
  std::atomic<std::uint64_t>& open_;
  const rocksdb::Snapshot* const snapshot_;
};

using Numbers = std::vector<std::pair<std::string, std::uint64_t>>;

class RocksEngine final : public KvEngine {
 public:
  // `env` is made from `base_env`, which outlives the engine.
  RocksEngine(std::string directory, rocksdb::Env& base_env, std::unique_ptr<rocksdb::Env> env,
              std::unique_ptr<rocksdb::DB> db, const RocksHandles& handles,
              std::shared_ptr<RocksHealth> health, std::shared_ptr<RocksSuspects> suspects,
              std::shared_ptr<RocksSpace> space, std::shared_ptr<RocksFilterSlot> filter,
              std::shared_ptr<RocksBorders> borders,
              std::shared_ptr<const RocksMetaCopies> meta_copies,
              std::shared_ptr<RocksSstDropper> dropper)
      : health_(std::move(health)),
        suspects_(std::move(suspects)),
        space_(std::move(space)),
        filter_(std::move(filter)),
        borders_(std::move(borders)),
        meta_copies_(std::move(meta_copies)),
        dropper_(std::move(dropper)),
        base_env_(base_env),
        env_(std::move(env)),
        db_(std::move(db)),
        families_{.db = *db_,
                  .handles = handles,
                  .directory = std::move(directory),
                  .suspects = *suspects_,
                  .meta_copies = *meta_copies_},
        scrub_(families_, *dropper_),
        old_ranges_(std::in_place, families_) {
    // Without a log, what was found on disk is all there is.
    health_->RaiseDurable(db_->GetLatestSequenceNumber());
    filter_->Open([this] { return SeenByAll(); });
    scrub_.VerifyMeta();
  }

  ~RocksEngine() override {
    RUTILE_CHECK(open_snapshots_ == 0, "a snapshot outlives its engine");
    space_->EndWaiting();
    rocksdb::CancelAllBackgroundWork(db_.get(), /*wait=*/true);
    old_ranges_.reset();
    for (rocksdb::ColumnFamilyHandle* handle : families_.handles) {
      // Fails only for a handle of another database.
      const rocksdb::Status destroyed = db_->DestroyColumnFamilyHandle(handle);
      RUTILE_CHECK(destroyed.ok(), destroyed.ToString());
    }
    // Files were only read since the last flush or are not needed: an error here loses nothing.
    db_->Close().PermitUncheckedError();
  }

  RocksEngine(const RocksEngine&) = delete;
  RocksEngine& operator=(const RocksEngine&) = delete;

  Status Write(const WriteBatch& batch) override {
    RUTILE_RETURN_IF_ERROR(health_->Check());
    if (batch.empty()) return {};
    // What RocksDB adds to each change: kind, family and two lengths.
    constexpr std::size_t kRecordBytes = 12;
    rocksdb::WriteBatch converted(batch.size_bytes() + kRecordBytes * (batch.changes().size() + 1));
    // What fails here is a read, and nothing is written yet.
    RUTILE_RETURN_IF_ERROR(ConvertBatch(batch, families_, &converted));
    if (converted.Count() == 0) return {};
    StopCounting();
    rocksdb::WriteOptions options;
    options.disableWAL = true;
    Status status = FromRocks(db_->Write(options, &converted), families_.directory);
    return status.ok() ? status : health_->Fail(std::move(status));
  }

  std::unique_ptr<const Snapshot> GetSnapshot() const override {
    return std::make_unique<RocksSnapshot>(families_, open_snapshots_);
  }

  Result<std::optional<std::string>> Get(Family family, std::string_view key) const override {
    return WithMetaRepair(families_, family,
                          [&] { return GetFromRocks(Of(family), nullptr, key); });
  }

  Status Flush() override {
    RUTILE_RETURN_IF_ERROR(health_->Check());
    const std::uint64_t written = WrittenSequence();
    if (DurableSequence() >= written) return {};
    rocksdb::FlushOptions options;
    options.wait = true;
    options.allow_write_stall = true;  // The caller wants it now.
    const rocksdb::Status flushed =
        db_->Flush(options, {families_.handles.begin(), families_.handles.end()});
    if (!flushed.ok()) return health_->Fail(FromRocks(flushed, families_.directory));
    // The listener has said so already, unless the last of the writes left nothing to store.
    health_->RaiseDurable(written);
    return {};
  }

  void StartFlush() override {
    // While one is under way, another would only make writes wait.
    std::uint64_t sealed = 0;
    for (rocksdb::ColumnFamilyHandle* handle : families_.handles) {
      sealed += Number(handle, rocksdb::DB::Properties::kNumImmutableMemTable);
    }
    if (sealed > 0 || DurableSequence() >= WrittenSequence()) return;
    rocksdb::FlushOptions options;
    options.wait = false;
    options.allow_write_stall = true;
    // The listener hears of what fails.
    db_->Flush(options, {families_.handles.begin(), families_.handles.end()})
        .PermitUncheckedError();
  }

  std::uint64_t WrittenSequence() const override { return db_->GetLatestSequenceNumber(); }

  std::uint64_t DurableSequence() const override { return health_->durable(); }

  Result<std::unique_ptr<TableWriter>> NewTable(const Table& table) override {
    return NewRocksTable(Of(table.family), base_env_, table.path);
  }

  Status Ingest(const std::vector<Table>& tables) override {
    RUTILE_RETURN_IF_ERROR(health_->Check());
    return IngestIntoRocks(families_, tables);
  }

  void SetFilter(std::shared_ptr<RecordFilter> filter) override { filter_->Set(std::move(filter)); }

  void SetBorders(std::shared_ptr<const Borders> borders) override {
    borders_->Set(std::move(borders));
  }

  // Nobody may write meanwhile: versions before 8.1 leave what comes to an empty family out of the
  // flush with which this begins, and count it as durable.
  Status Compact(Family family, const Bounds& bounds) override {
    RUTILE_RETURN_IF_ERROR(health_->Check());
    rocksdb::CompactRangeOptions options;
    // Also what no compaction would touch, being as low as it gets.
    options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForce;
    options.exclusive_manual_compaction = false;
    const rocksdb::Slice lower(bounds.lower);
    const rocksdb::Slice upper(bounds.upper);
    return FromRocks(db_->CompactRange(options, Of(family).handle, &lower,
                                       bounds.upper.empty() ? nullptr : &upper),
                     families_.directory);
  }

  std::vector<Damage> FindDamage() override { return scrub_.Step(); }

  Status DropDamaged(const Damage& sst) override {
    RUTILE_RETURN_IF_ERROR(health_->Check());
    return scrub_.Drop(sst);
  }

  Status Discard(Family family, const std::string& begin, const std::string& end) override {
    RUTILE_RETURN_IF_ERROR(DropFiles(family, begin, end));
    return WithMetaRepair(families_, family, [&] { return KvEngine::Discard(family, begin, end); });
  }

  Status DropFiles(Family family, const std::string& begin, const std::string& end) override {
    RUTILE_RETURN_IF_ERROR(health_->Check());
    return DropTables(Of(family), begin, end);
  }

  bool HasSnapshotBefore(std::uint64_t sequence) const override {
    const std::uint64_t oldest =
        Number(families_.handles.front(), rocksdb::DB::Properties::kOldestSnapshotSequence);
    return oldest != 0 && oldest < sequence;
  }

  std::uint64_t ApproximateBytes(Family family, const Bounds& bounds) const override {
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
    return status.ok() ? bytes : 0;
  }

  Numbers Statistics() const override {
    using P = rocksdb::DB::Properties;
    Numbers numbers = {{"written_sequence", WrittenSequence()},
                       {"durable_sequence", DurableSequence()},
                       {"open_snapshots", open_snapshots_.load(std::memory_order_relaxed)},
                       {"scrub_passes", scrub_.passes()},
                       {"failed", health_->Check().ok() ? 0u : 1u},
                       {"may_have_range_deletions", families_.may_have_ranges ? 1u : 0u}};
    const auto of_all = [&](const char* name, const std::string& property) {
      std::uint64_t sum = 0;
      for (rocksdb::ColumnFamilyHandle* handle : families_.handles) sum += Number(handle, property);
      numbers.emplace_back(name, sum);
    };
    of_all("memtable_bytes", P::kCurSizeAllMemTables);
    of_all("immutable_memtables", P::kNumImmutableMemTable);
    of_all("pending_compaction_bytes", P::kEstimatePendingCompactionBytes);
    of_all("table_reader_bytes", P::kEstimateTableReadersMem);
    of_all("table_file_bytes", P::kTotalSstFilesSize);
    const auto of_one = [&](const char* name, const std::string& property) {
      numbers.emplace_back(name, Number(families_.handles.front(), property));
    };
    of_one("block_cache_bytes", P::kBlockCacheUsage);
    of_one("block_cache_pinned_bytes", P::kBlockCachePinnedUsage);
    of_one("block_cache_capacity_bytes", P::kBlockCacheCapacity);
    of_one("running_flushes", P::kNumRunningFlushes);
    of_one("running_compactions", P::kNumRunningCompactions);
    of_one("writes_stopped", P::kIsWriteStopped);
    of_one("delayed_write_bytes_per_second", P::kActualDelayedWriteRate);
    AppendFamilies(&numbers);
    return numbers;
  }

 private:
  RocksFamily Of(Family family) const { return families_.Of(family); }

  std::uint64_t Number(rocksdb::ColumnFamilyHandle* handle, const std::string& property) const {
    std::uint64_t number = 0;
    return db_->GetIntProperty(handle, property, &number) ? number : 0;
  }

  // Up to where all is durable, and seen by every snapshot. In this order: a snapshot that is taken
  // in between is of what was durable before it.
  std::uint64_t SeenByAll() const {
    const std::uint64_t durable = DurableSequence();
    const std::uint64_t oldest =
        Number(families_.handles.front(), rocksdb::DB::Properties::kOldestSnapshotSequence);
    return oldest == 0 ? durable : std::min(durable, oldest);
  }

  void AppendFamilies(Numbers* numbers) const {
    using P = rocksdb::DB::Properties;
    for (const Family family : kAllFamilies) {
      const std::string name(ToString(family));
      rocksdb::ColumnFamilyHandle* handle = Of(family).handle;
      numbers->emplace_back(name + "_keys_estimate", Number(handle, P::kEstimateNumKeys));
      for (int level = 0; level < db_->NumberLevels(handle); ++level) {
        const std::string number = std::to_string(level);
        std::string files;
        if (!db_->GetProperty(handle, P::kNumFilesAtLevelPrefix + number, &files)) continue;
        std::string level_name = name;
        level_name.append("_level").append(number).append("_files");
        numbers->emplace_back(std::move(level_name), std::stoull(files));
      }
    }
  }

  // Constant after construction.
  const std::shared_ptr<RocksHealth> health_;      // Shared with the listener, which RocksDB owns.
  const std::shared_ptr<RocksSuspects> suspects_;  // Likewise.
  const std::shared_ptr<RocksSpace> space_;
  const std::shared_ptr<RocksFilterSlot> filter_;  // Shared with the families' options.
  const std::shared_ptr<RocksBorders> borders_;    // Likewise.
  const std::shared_ptr<const RocksMetaCopies> meta_copies_;
  const std::shared_ptr<RocksSstDropper> dropper_;
  rocksdb::Env& base_env_;
  const std::unique_ptr<rocksdb::Env> env_;  // Outlives db_.
  const std::unique_ptr<rocksdb::DB> db_;
  RocksFamilies families_;
  RocksScrub scrub_;
  std::optional<OldRangesRemover> old_ranges_;  // Ends before all of these.

  // A count for checks and for people: it orders nothing.
  mutable std::atomic<std::uint64_t> open_snapshots_ = 0;
};

}  // namespace

Result<std::unique_ptr<KvEngine>> OpenRocksEngine(const RocksOptions& options) {
  auto health = std::make_shared<RocksHealth>();
  auto suspects = std::make_shared<RocksSuspects>();
  rocksdb::Options settings;
  ConfigureRocks(options, &settings);
  if (!options.overrides.empty()) {
    const rocksdb::Status status =
        rocksdb::GetOptionsFromString({}, settings, options.overrides, &settings);
    if (!status.ok()) {
      return Status(Code::kInvalidArgument, "settings of RocksDB: " + status.ToString());
    }
  }
  const auto space = std::make_shared<RocksSpace>(options.kept_free_bytes, options.hurry);
  rocksdb::Env& base_env = *settings.env;
  std::unique_ptr<rocksdb::Env> env =
      rocksdb::NewCompositeEnv(NewSpaceFileSystem(settings.env->GetFileSystem(), space));
  settings.env = env.get();
  const auto dropper = std::make_shared<RocksSstDropper>(&settings);
  const auto meta_copies =
      std::make_shared<const RocksMetaCopies>(options.directory, base_env, options.logger);
  meta_copies->RestoreAll();
  settings.listeners.push_back(NewRocksListener(health, suspects, space, meta_copies,
                                                *env->GetFileSystem(), options.directory));

  std::vector<rocksdb::ColumnFamilyDescriptor> families;
  families.reserve(kAllFamilies.size());
  const auto filter = std::make_shared<RocksFilterSlot>();
  const auto borders = std::make_shared<RocksBorders>();
  for (const Family family : kAllFamilies) {
    rocksdb::ColumnFamilyOptions of_family(settings);
    ConfigureFamily(family, &of_family);
    of_family.compaction_filter_factory = NewRocksFilterFactory(family, filter);
    if (family != Family::kMeta) of_family.sst_partitioner_factory = NewRocksPartitioners(borders);
    families.emplace_back(std::string(ToString(family)), of_family);
  }
  // RocksDB would make it, but complains first that it is not there. What fails here fails there.
  settings.env->CreateDirIfMissing(options.directory).PermitUncheckedError();
  std::vector<rocksdb::ColumnFamilyHandle*> opened;
  rocksdb::DB* db = nullptr;
  rocksdb::Status status = rocksdb::DB::Open(settings, options.directory, families, &opened, &db);
  if (IsDamage(status)) {
    // One table file that does not open is no reason to be without all others.
    settings.paranoid_checks = false;
    status = rocksdb::DB::Open(settings, options.directory, families, &opened, &db);
  }
  if (!status.ok()) return FromRocks(status, options.directory);
  RocksHandles handles;
  RUTILE_CHECK(opened.size() == handles.size());
  std::copy(opened.begin(), opened.end(), handles.begin());
  space->BeginWaiting();
  return TrackLostRanges(std::make_unique<RocksEngine>(
      options.directory, base_env, std::move(env), std::unique_ptr<rocksdb::DB>(db), handles,
      std::move(health), std::move(suspects), space, filter, borders, meta_copies, dropper));
}

}  // namespace rutile::engine
