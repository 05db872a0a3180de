#include "engine/rocks/blob/rocks_blobs.h"

#include <fmt/core.h>
#include <rocksdb/db.h>
#include <rocksdb/metadata.h>

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "base/backoff.h"
#include "env/posix/thread_priority.h"

namespace rutile::engine {
namespace {

// A GC step copies about this many files' worth of values, so that it needs little free space.
constexpr std::uint64_t kBlobFilesPerStep = 4;
// After failed steps, as on a full disk, the pause grows to this many intervals.
constexpr int kMaxBlobGcPause = 60;
// A compaction is requested if it may free this many times the bytes that it rewrites.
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

}  // namespace

// RocksDB can only empty the oldest files. That is due if three quarters of them are garbage, which
// makes it cheap, or if half of all files are, which bounds the space.
std::uint64_t PickBlobGcCutoff(const BlobLayout& layout, std::uint64_t file_bytes) {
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
  return garbage >= std::max(live, min_garbage) ? step_end : 0;
}

RocksBlobs::RocksBlobs(const RocksColumnFamily& family, const BlobCatalog& catalog,
                       const RocksOptions& options)
    : family_(family),
      catalog_(catalog),
      file_bytes_(options.sst_bytes),
      interval_(options.blob_gc_interval) {
  if (!catalog_.Current()->files.empty()) StartThread();
}

RocksBlobs::~RocksBlobs() {
  {
    const std::lock_guard lock(mutex_);
    is_stopping_ = true;
  }
  stop_requested_.notify_all();
  if (thread_.joinable()) thread_.join();
}

void RocksBlobs::BeforeWrite(Changes changes) {
  if (is_enabled_ || !is_allowed_) return;
  if (std::ranges::none_of(changes, PutsBlob) || is_enabled_.exchange(true)) return;
  // An option takes effect even if RocksDB cannot save its OPTIONS file.
  family_.db.SetOptions(family_.handle, {{"enable_blob_files", "true"}}).PermitUncheckedError();
  StartThread();
}

void RocksBlobs::StartThread() {
  if (!thread_.joinable()) thread_ = std::thread([this] { Run(); });
}

void RocksBlobs::Run() {
  posix::RunInBackground(/*nice=*/0);
  Backoff backoff(interval_, kMaxBlobGcPause * interval_);
  std::uint64_t exposed_version = 0;
  for (std::chrono::nanoseconds pause = interval_; WaitUnlessStopped(pause);) {
    pause = interval_;
    // The scrubber disables compactions while a file is damaged.
    if (family_.db.GetOptions(family_.handle).disable_auto_compactions) continue;
    const std::shared_ptr<const BlobLayout> layout = catalog_.Current();
    if (std::exchange(exposed_version, layout->version) != layout->version) ExposeGarbage(*layout);
    const std::uint64_t cutoff = PickBlobGcCutoff(*layout, file_bytes_);
    if (cutoff == 0) continue;
    if (Relocate(*layout, cutoff)) {
      backoff.Reset();
      pause = {};
    } else {
      pause = backoff.Next();
    }
  }
}

void RocksBlobs::ExposeGarbage(const BlobLayout& layout) {
  if (layout.ssts.empty()) return;
  rocksdb::ColumnFamilyMetaData metadata;
  family_.db.GetColumnFamilyMetaData(family_.handle, &metadata);
  for (const rocksdb::LevelMetaData& level : metadata.levels) {
    if (&level == &metadata.levels.back()) break;
    for (const rocksdb::SstFileMetaData& sst : level.files) {
      const auto found = layout.ssts.find(sst.file_number);
      const std::uint64_t own = found == layout.ssts.end() ? 0 : found->second.references->bytes();
      const std::uint64_t min_gain = kMinBlobGain * OverlappingSstBytes(metadata, sst);
      // Each blob may replace one of its own size, and each tombstone may delete one.
      if (own + sst.num_deletions * kMinBlobBytes < min_gain) continue;
      if (layout.BytesIn(sst.smallestkey, sst.largestkey + '\0') < own + min_gain) continue;
      SuggestCompaction(sst.smallestkey, sst.largestkey);
    }
  }
}

bool RocksBlobs::Relocate(const BlobLayout& layout, std::uint64_t cutoff) {
  for (const auto& [number, sst] : layout.ssts) {
    if (sst.references->files.begin()->first > cutoff) continue;
    if (sst.level == 0) {
      // Rewriting such an SST in place could change its order within the level.
      SuggestCompaction(sst.first, sst.last);
    } else if (is_stopping_ || !RelocateFrom(sst, cutoff)) {
      break;
    }
  }
  const std::shared_ptr<const BlobLayout> after = catalog_.Current();
  return after->files.empty() || after->files.begin()->first > cutoff;
}

bool RocksBlobs::RelocateFrom(const BlobLayout::Sst& sst, std::uint64_t cutoff) {
  const std::shared_ptr<const BlobLayout> layout = catalog_.Current();
  const auto count = std::distance(layout->files.begin(), layout->files.upper_bound(cutoff));
  if (count == 0) return false;
  // RocksDB takes the cutoff as a fraction of the files, and rounds down.
  const double fraction =
      std::min(1.0, (static_cast<double>(count) + 0.5) / static_cast<double>(layout->files.size()));
  rocksdb::DB& db = family_.db;
  db.SetOptions(family_.handle,
                {{"enable_blob_files", "true"},
                 {"enable_blob_garbage_collection", "true"},
                 {"blob_garbage_collection_age_cutoff", fmt::format("{:.9f}", fraction)}})
      .PermitUncheckedError();
  rocksdb::CompactionOptions options;
  options.compression = rocksdb::kDisableCompressionOption;  // This selects that of the level.
  options.max_subcompactions = 1;
  const rocksdb::Status status = db.CompactFiles(options, family_.handle, {sst.path}, sst.level);
  db.SetOptions(family_.handle, {{"enable_blob_garbage_collection", "false"}})
      .PermitUncheckedError();
  return status.ok();
}

void RocksBlobs::SuggestCompaction(const std::string& first, const std::string& last) {
  const rocksdb::Slice lower(first);
  const rocksdb::Slice upper(last);
  family_.db.SuggestCompactRange(family_.handle, &lower, &upper).PermitUncheckedError();
}

bool RocksBlobs::WaitUnlessStopped(std::chrono::nanoseconds time) {
  std::unique_lock lock(mutex_);
  return !stop_requested_.wait_for(lock, time, [this] { return is_stopping_.load(); });
}

}  // namespace rutile::engine
