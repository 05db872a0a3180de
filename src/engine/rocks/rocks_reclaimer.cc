#include "engine/rocks/rocks_reclaimer.h"

#include <rocksdb/db.h>
#include <rocksdb/metadata.h>

#include <algorithm>
#include <iterator>
#include <map>
#include <memory>

#include "base/backoff.h"
#include "engine/rocks/damage/rocks_orphans.h"
#include "engine/rocks/rocks_settings.h"
#include "engine/rocks/rocks_value_sizes.h"
#include "env/posix/thread_priority.h"

namespace rutile::engine {
namespace {

// Tombstones are compacted if they free at least one in this many of the bytes that they overlap.
constexpr std::uint64_t kOverlapPerDeletedByte = 8;
constexpr std::uint64_t kMinDeletedBytes = std::uint64_t{1} << 20;
// After failures, as on a full disk, the pause grows to this many intervals.
constexpr int kMaxReclaimPause = 60;
// RocksDB holds its mutex while it lists the files, so a large database is listed less often.
constexpr std::size_t kListedFilesPerInterval = 500;
constexpr int kIntervalsPerOrphanScan = 60;

// Describes the SSTs that overlap one, without that one.
struct SstOverlap {
  std::uint64_t bytes = 0;
  // These count only the SSTs whose statistics RocksDB has loaded.
  std::uint64_t known_bytes = 0;
  std::uint64_t known_values = 0;

  void Add(const rocksdb::SstFileMetaData& sst) {
    bytes += sst.size;
    if (sst.num_entries <= sst.num_deletions) return;
    known_bytes += sst.size;
    known_values += sst.num_entries - sst.num_deletions;
  }
};

SstOverlap OverlapOf(const rocksdb::ColumnFamilyMetaData& metadata,
                     const rocksdb::SstFileMetaData& sst) {
  const auto is_before = [&](const auto& other) { return other.largestkey < sst.smallestkey; };
  SstOverlap overlap;
  for (const rocksdb::LevelMetaData& level : metadata.levels) {
    const bool is_sorted = level.level > 0;
    auto other =
        is_sorted ? std::ranges::partition_point(level.files, is_before) : level.files.begin();
    for (; other != level.files.end(); ++other) {
      const bool is_after = sst.largestkey < other->smallestkey;
      if (is_after && is_sorted) break;
      if (!is_after && !is_before(*other) && &*other != &sst) overlap.Add(*other);
    }
  }
  return overlap;
}

bool IsWorthCompacting(std::uint64_t freed_bytes, const rocksdb::SstFileMetaData& sst,
                       const SstOverlap& overlap) {
  return freed_bytes >= kMinDeletedBytes &&
         freed_bytes * kOverlapPerDeletedByte >= overlap.bytes + sst.size;
}

// Assumes that the deleted values have the mean size. `all` describes the whole column family.
bool DeletesMuch(const rocksdb::SstFileMetaData& sst, const SstOverlap& overlap,
                 const SstOverlap& all) {
  const SstOverlap& sample = overlap.known_values > 0 ? overlap : all;
  if (sample.known_values == 0) return false;
  const std::uint64_t value_bytes = sample.known_bytes / sample.known_values + 1;
  return IsWorthCompacting(std::min(overlap.bytes, sst.num_deletions * value_bytes), sst, overlap);
}

std::uint64_t MeanBlobBytes(const rocksdb::ColumnFamilyMetaData& metadata) {
  std::uint64_t count = 0;
  for (const rocksdb::BlobMetaData& file : metadata.blob_files) count += file.total_blob_count;
  return count == 0 ? 0 : metadata.blob_file_size / count;
}

// Each blob may replace one of its own size, and each tombstone may delete one. That is only a
// guess, so it must promise as much as the compaction rewrites.
bool HidesManyBlobs(const rocksdb::SstFileMetaData& sst, const SstOverlap& overlap,
                    const BlobLayout& layout, std::uint64_t blob_bytes) {
  const auto found = layout.ssts.find(sst.file_number);
  const std::uint64_t own = found == layout.ssts.end() ? 0 : found->second.references->bytes();
  const std::uint64_t rewritten = overlap.bytes + sst.size;
  return own + sst.num_deletions * blob_bytes >= rewritten &&
         layout.BytesIn(sst.smallestkey, sst.largestkey + '\0') >= own + rewritten;
}

}  // namespace

Status CompactSstInto(const RocksColumnFamily& family, const std::string& path, int level,
                      std::uint64_t output_file_bytes) {
  std::uint64_t base = 0;
  if (!family.db.GetIntProperty(family.handle, rocksdb::DB::Properties::kBaseLevel, &base)) {
    return Status(Code::kInternal, "RocksDB does not report its base level");
  }
  rocksdb::CompactionOptions options;
  options.compression = rocksdb::kDisableCompressionOption;  // This selects that of the level.
  options.output_file_size_limit = output_file_bytes;
  options.max_subcompactions = 1;
  const rocksdb::Status status = family.db.CompactFiles(options, family.handle, {path},
                                                        std::max(level, static_cast<int>(base)));
  return status.IsInvalidArgument() ? Status() : family.ToReadStatus(status);
}

RocksReclaimer::RocksReclaimer(const RocksColumnFamilies& families, const BlobCatalog& blobs,
                               const RocksOptions& options)
    : families_(families),
      blobs_(blobs),
      raw_env_(RawEnvOf(options)),
      file_bytes_(options.sst_bytes),
      interval_(options.blob_gc_interval) {
  thread_.Start([this] { Run(); });
}

void RocksReclaimer::Run() {
  posix::RunInBackground(/*nice=*/0);
  Backoff backoff(interval_, kMaxReclaimPause * interval_);
  // The super version of each column family at which there was last nothing to do.
  std::map<ColumnFamily, std::uint64_t> clean_versions;
  auto last_orphan_scan = std::chrono::steady_clock::now();
  for (std::chrono::nanoseconds pause = interval_; thread_.WaitUnlessStopped(pause);) {
    const auto began = std::chrono::steady_clock::now();
    if (began - last_orphan_scan >= kIntervalsPerOrphanScan * interval_) {
      RemoveOrphanedFiles(families_.db, raw_env_);
      last_orphan_scan = began;
    }
    bool has_failed = false;
    listed_files_ = 0;
    for (const ColumnFamily family : {ColumnFamily::kDefault, ColumnFamily::kWrite}) {
      std::uint64_t version = 0;
      families_.db.GetIntProperty(families_.Of(family).handle,
                                  rocksdb::DB::Properties::kCurrentSuperVersionNumber, &version);
      if (version == clean_versions[family]) continue;
      const Outcome outcome = Reclaim(family);
      if (outcome == Outcome::kNothingToDo) clean_versions[family] = version;
      has_failed = has_failed || outcome == Outcome::kFailed;
    }
    if (!has_failed) backoff.Reset();
    pause = std::max<std::chrono::nanoseconds>(
        {backoff.Next(), 4 * (std::chrono::steady_clock::now() - began),
         interval_ * static_cast<std::int64_t>(listed_files_ / kListedFilesPerInterval)});
  }
}

std::uint64_t RocksReclaimer::HiddenBytes(const rocksdb::SstFileMetaData& sst) {
  const auto [known, is_new] = hidden_bytes_.try_emplace(sst.file_number);
  if (is_new) known->second = EstimateHiddenBytes(families_.Of(ColumnFamily::kDefault), sst);
  return known->second;
}

RocksReclaimer::Outcome RocksReclaimer::Reclaim(ColumnFamily family) {
  const RocksColumnFamily rocks = families_.Of(family);
  // The scrubber disables compactions while a file is damaged.
  if (rocks.db.GetOptions(rocks.handle).disable_auto_compactions) return Outcome::kNothingToDo;
  rocksdb::ColumnFamilyMetaData metadata;
  rocks.db.GetColumnFamilyMetaData(rocks.handle, &metadata);
  listed_files_ += metadata.file_count;
  const std::uint64_t blob_bytes = MeanBlobBytes(metadata);
  const std::shared_ptr<const BlobLayout> layout = blob_bytes > 0 ? blobs_.Current() : nullptr;
  const bool has_values = family == ColumnFamily::kDefault;
  SstOverlap all;
  std::map<std::uint64_t, std::uint64_t> of_live_ssts;
  for (const rocksdb::LevelMetaData& level : metadata.levels) {
    for (const rocksdb::SstFileMetaData& sst : level.files) {
      all.Add(sst);
      if (has_values) of_live_ssts.insert(hidden_bytes_.extract(sst.file_number));
    }
  }
  if (has_values) hidden_bytes_ = std::move(of_live_ssts);
  Outcome outcome = Outcome::kNothingToDo;
  // Deeper levels come first, because a compaction replaces SSTs of the next level.
  for (auto level = std::next(metadata.levels.rbegin()); level != metadata.levels.rend(); ++level) {
    for (const rocksdb::SstFileMetaData& sst : level->files) {
      if (thread_.is_stopping()) return outcome;
      if (sst.being_compacted || (sst.num_deletions == 0 && !has_values)) continue;
      const SstOverlap overlap = OverlapOf(metadata, sst);
      const bool hides_much = DeletesMuch(sst, overlap, all) ||
                              (layout && HidesManyBlobs(sst, overlap, *layout, blob_bytes)) ||
                              (has_values && IsWorthCompacting(HiddenBytes(sst), sst, overlap));
      if (!hides_much) continue;
      if (!CompactSstInto(rocks, sst.db_path + sst.name, level->level + 1, file_bytes_).ok()) {
        return Outcome::kFailed;
      }
      outcome = Outcome::kCompacted;
      if (level->level == 0) break;  // RocksDB has included the older SSTs of this level.
    }
  }
  return outcome;
}

}  // namespace rutile::engine
