#include "engine/rocks/blob/rocks_blobs.h"

#include <fmt/core.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/metadata.h>

#include <algorithm>
#include <iterator>
#include <string>

#include "base/backoff.h"
#include "env/posix/thread_priority.h"

namespace rutile::engine {
namespace {

// A GC step copies about this many files' worth of values, so that it needs little free space.
constexpr std::uint64_t kBlobFilesPerStep = 4;
// After failed steps, as on a full disk, the pause grows to this many intervals.
constexpr int kMaxBlobGcPause = 60;
// A compaction is started if it may free this many times the bytes that it rewrites.
constexpr std::uint64_t kMinBlobGain = 16;

bool PutsBlob(const WriteBatch::Change* change) {
  return change->kind == WriteBatch::Kind::kPut && change->family == ColumnFamily::kDefault &&
         change->value.size() >= kMinBlobBytes;
}

// Returns the size of the SSTs that overlap `sst`, including itself.
std::uint64_t OverlappingSstBytes(const rocksdb::ColumnFamilyMetaData& metadata,
                                  const rocksdb::SstFileMetaData& sst) {
  const auto is_before = [&](const auto& other) { return other.largestkey < sst.smallestkey; };
  std::uint64_t bytes = 0;
  for (const rocksdb::LevelMetaData& level : metadata.levels) {
    const bool is_sorted = level.level > 0;
    auto other =
        is_sorted ? std::ranges::partition_point(level.files, is_before) : level.files.begin();
    for (; other != level.files.end(); ++other) {
      const bool is_after = sst.largestkey < other->smallestkey;
      if (is_after && is_sorted) break;
      if (!is_after && !is_before(*other)) bytes += other->size;
    }
  }
  return bytes;
}

std::uint64_t MeanBlobBytes(const rocksdb::ColumnFamilyMetaData& metadata) {
  std::uint64_t count = 0;
  for (const rocksdb::BlobMetaData& file : metadata.blob_files) count += file.total_blob_count;
  return count == 0 ? 0 : metadata.blob_file_size / count;
}

}  // namespace

// RocksDB can only empty the oldest files. That is due if three quarters of them are garbage, which
// makes it cheap, or if half of all files are, which bounds the space.
std::uint64_t PickBlobGcCutoff(const BlobLayout& layout, std::uint64_t file_bytes,
                               bool is_oldest_expired) {
  if (!layout.is_complete || layout.ssts.empty()) return 0;
  // A step may have to rewrite all of these SSTs, so it must not be much smaller than they are.
  std::uint64_t sst_bytes = 0;
  for (const auto& [number, sst] : layout.ssts) sst_bytes += sst.bytes;
  const std::uint64_t step_bytes = std::max(kBlobFilesPerStep * file_bytes, sst_bytes);
  const std::uint64_t min_garbage = step_bytes / kBlobFilesPerStep;

  std::uint64_t live = 0;
  std::uint64_t garbage = 0;
  std::uint64_t step_end = 0;
  std::uint64_t cheap_end = 0;
  for (const auto& [number, file] : layout.files) {
    if (live < step_bytes) step_end = number;
    live += file.live_bytes;
    garbage += file.record_bytes - std::min(file.live_bytes, file.record_bytes);
    if (garbage >= std::max(3 * live, min_garbage)) cheap_end = number;
  }
  if (cheap_end != 0) return std::min(cheap_end, step_end);
  return is_oldest_expired || garbage >= std::max(live, min_garbage) ? step_end : 0;
}

RocksBlobs::RocksBlobs(const RocksColumnFamily& family, const BlobCatalog& catalog,
                       const RocksOptions& options)
    : family_(family),
      catalog_(catalog),
      file_bytes_(options.sst_bytes),
      interval_(options.blob_gc_interval) {
  if (!catalog_.Current()->files.empty()) thread_.Start([this] { Run(); });
}

void RocksBlobs::BeforeWrite(Changes changes) {
  if (is_enabled_ || !is_allowed_) return;
  if (std::ranges::none_of(changes, PutsBlob) || is_enabled_.exchange(true)) return;
  // An option takes effect even if RocksDB cannot save its OPTIONS file.
  family_.db.SetOptions(family_.handle, {{"enable_blob_files", "true"}}).PermitUncheckedError();
  thread_.Start([this] { Run(); });
}

void RocksBlobs::Run() {
  posix::RunInBackground(/*nice=*/0);
  Backoff backoff(interval_, kMaxBlobGcPause * interval_);
  std::uint64_t exposed_version = 0;
  for (std::chrono::nanoseconds pause = interval_; thread_.WaitUnlessStopped(pause);) {
    pause = interval_;
    // The scrubber disables compactions while a file is damaged.
    if (family_.db.GetOptions(family_.handle).disable_auto_compactions) continue;
    const std::shared_ptr<const BlobLayout> layout = catalog_.Current();
    if (exposed_version != layout->version && ExposeGarbage(*layout)) {
      exposed_version = layout->version;
    }
    const std::shared_ptr<const BlobLayout> exposed = catalog_.Current();
    const std::uint64_t cutoff = PickBlobGcCutoff(*exposed, file_bytes_, IsOldestExpired(*exposed));
    if (cutoff == 0 ? exposed_version == layout->version : Relocate(*exposed, cutoff)) {
      backoff.Reset();
    } else {
      pause = backoff.Next();
    }
  }
}

bool RocksBlobs::ExposeGarbage(const BlobLayout& layout) {
  if (layout.ssts.empty()) return true;
  rocksdb::ColumnFamilyMetaData metadata;
  family_.db.GetColumnFamilyMetaData(family_.handle, &metadata);
  const std::uint64_t blob_bytes = MeanBlobBytes(metadata);
  // Deeper levels come first, because a compaction replaces SSTs of the next level.
  for (auto level = std::next(metadata.levels.rbegin()); level != metadata.levels.rend(); ++level) {
    for (const rocksdb::SstFileMetaData& sst : level->files) {
      const auto found = layout.ssts.find(sst.file_number);
      const std::uint64_t own = found == layout.ssts.end() ? 0 : found->second.references->bytes();
      const std::uint64_t min_gain = kMinBlobGain * OverlappingSstBytes(metadata, sst);
      // Each blob may replace one of its own size, and each tombstone may delete one.
      if (own + sst.num_deletions * blob_bytes < min_gain) continue;
      if (layout.BytesIn(sst.smallestkey, sst.largestkey + '\0') < own + min_gain) continue;
      if (!CompactInto(sst.db_path + sst.name, level->level + 1)) return false;
      if (level->level == 0) break;  // RocksDB has included the older SSTs of this level.
    }
  }
  return true;
}

bool RocksBlobs::IsOldestExpired(const BlobLayout& layout) const {
  if (layout.files.empty()) return false;
  const std::uint64_t max_age = family_.db.GetOptions(family_.handle).periodic_compaction_seconds;
  rocksdb::Env& env = *family_.db.GetEnv();
  std::uint64_t written = 0;
  std::int64_t now = 0;
  return max_age != 0 && env.GetCurrentTime(&now).ok() &&
         env.GetFileModificationTime(layout.files.begin()->second.path, &written).ok() &&
         written + max_age < static_cast<std::uint64_t>(now);
}

bool RocksBlobs::Relocate(const BlobLayout& layout, std::uint64_t cutoff) {
  const auto count = std::distance(layout.files.begin(), layout.files.upper_bound(cutoff));
  // RocksDB takes the cutoff as a fraction of the files, and rounds down. It drifts as files come
  // and go, but it is set only once, because each SetOptions() stalls writers.
  const double fraction =
      std::min(1.0, (static_cast<double>(count) + 0.5) / static_cast<double>(layout.files.size()));
  rocksdb::DB& db = family_.db;
  db.SetOptions(family_.handle,
                {{"enable_blob_files", "true"},
                 {"enable_blob_garbage_collection", "true"},
                 {"blob_garbage_collection_age_cutoff", fmt::format("{:.9f}", fraction)}})
      .PermitUncheckedError();
  for (const auto& [number, sst] : layout.ssts) {
    if (sst.references->files.begin()->first <= cutoff && !CompactInto(sst.path, sst.level)) break;
  }
  db.SetOptions(family_.handle, {{"enable_blob_garbage_collection", "false"}})
      .PermitUncheckedError();
  const std::shared_ptr<const BlobLayout> after = catalog_.Current();
  return after->files.empty() || after->files.begin()->first > cutoff;
}

bool RocksBlobs::CompactInto(const std::string& path, int level) {
  rocksdb::DB& db = family_.db;
  std::uint64_t base = 0;
  if (!db.GetIntProperty(family_.handle, rocksdb::DB::Properties::kBaseLevel, &base)) return false;
  rocksdb::CompactionOptions options;
  options.compression = rocksdb::kDisableCompressionOption;  // This selects that of the level.
  options.output_file_size_limit = file_bytes_;
  options.max_subcompactions = 1;
  const rocksdb::Status status =
      db.CompactFiles(options, family_.handle, {path}, std::max(level, static_cast<int>(base)));
  return status.ok() || status.IsInvalidArgument();
}

}  // namespace rutile::engine
