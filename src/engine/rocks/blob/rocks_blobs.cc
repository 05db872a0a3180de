#include "engine/rocks/blob/rocks_blobs.h"

#include <fmt/core.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/metadata.h>

#include <algorithm>
#include <iterator>
#include <string>
#include <utility>

#include "base/backoff.h"
#include "engine/rocks/rocks_reclaimer.h"
#include "env/posix/thread_priority.h"

namespace rutile::engine {
namespace {

// A GC step copies about this many files' worth of values, so that it needs little free space.
constexpr std::uint64_t kBlobFilesPerStep = 4;
// After failed steps, as on a full disk, the pause grows to this many intervals.
constexpr int kMaxBlobGcPause = 60;
// The blob files count as idle when their live bytes have not changed for this many intervals.
constexpr int kIntervalsUntilIdle = 30;

bool PutsBlob(const WriteBatch::Change* change) {
  return change->kind == WriteBatch::Kind::kPut && change->family == ColumnFamily::kDefault &&
         change->value.size() >= kMinBlobBytes;
}

}  // namespace

// RocksDB can only empty the oldest files. That is due if three quarters of them are garbage, which
// makes it cheap. Otherwise the garbage of all files may grow to the size of the live values, which
// bounds the copying. Less is tolerated when the disk has the time for that, or lacks the space.
std::uint64_t PickBlobGcCutoff(const BlobLayout& layout, const BlobGcConditions& conditions) {
  if (!layout.is_complete || layout.ssts.empty()) return 0;
  // A step may have to rewrite all of these SSTs, so it should not be much smaller than they are.
  // But its copies must fit on the disk.
  std::uint64_t sst_bytes = 0;
  for (const auto& [number, sst] : layout.ssts) sst_bytes += sst.bytes;
  const std::uint64_t step_bytes =
      std::min(std::max(kBlobFilesPerStep * conditions.file_bytes, sst_bytes),
               conditions.free_bytes / 2 + 1);
  const std::uint64_t min_garbage = std::max<std::uint64_t>(step_bytes / kBlobFilesPerStep, 1);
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
  const std::uint64_t tolerated = std::min(conditions.is_idle ? live / 7 : live,
                                           std::max(conditions.free_bytes / 4, live / 16));
  return conditions.is_oldest_expired || garbage >= std::max(tolerated, min_garbage) ? step_end : 0;
}

RocksBlobs::RocksBlobs(const RocksColumnFamily& family, const BlobCatalog& catalog,
                       const RocksOptions& options)
    : family_(family),
      catalog_(catalog),
      file_bytes_(options.sst_bytes),
      reserved_bytes_(options.reserved_free_bytes),
      interval_(options.blob_gc_interval) {
  if (!catalog_.Current()->files.empty()) thread_.Start([this] { Run(); });
}

void RocksBlobs::BeforeWrite(Changes changes) {
  if (is_enabled_ || !is_allowed_) return;
  if (std::ranges::none_of(changes, PutsBlob) || is_enabled_.exchange(true)) return;
  SetBlobOptions(/*gc_fraction=*/0);
  thread_.Start([this] { Run(); });
}

void RocksBlobs::SetBlobOptions(double gc_fraction) {
  const rocksdb::Options current = family_.db.GetOptions(family_.handle);
  const bool collects = gc_fraction > 0;
  if (current.enable_blob_files && current.enable_blob_garbage_collection == collects) return;
  // An option takes effect even if RocksDB cannot save its OPTIONS file.
  family_.db
      .SetOptions(family_.handle,
                  {{"enable_blob_files", "true"},
                   {"enable_blob_garbage_collection", collects ? "true" : "false"},
                   {"blob_garbage_collection_age_cutoff", fmt::format("{:.9f}", gc_fraction)}})
      .PermitUncheckedError();
}

void RocksBlobs::Run() {
  posix::RunInBackground(/*nice=*/0);
  Backoff backoff(interval_, kMaxBlobGcPause * interval_);
  std::uint64_t last_live_bytes = 0;
  int idle_intervals = 0;
  for (std::chrono::nanoseconds pause = interval_; thread_.WaitUnlessStopped(pause);) {
    pause = interval_;
    // Before RocksDB 9.11, a flush or a compaction can revert an option that changes meanwhile.
    if (is_enabled_) SetBlobOptions(/*gc_fraction=*/0);
    // The scrubber disables compactions while an SST is damaged.
    if (family_.db.GetOptions(family_.handle).disable_auto_compactions) continue;
    const std::shared_ptr<const BlobLayout> layout = catalog_.Current();
    std::uint64_t live_bytes = 0;
    for (const auto& [number, file] : layout->files) live_bytes += file.live_bytes;
    const bool has_changed = std::exchange(last_live_bytes, live_bytes) != live_bytes;
    idle_intervals = has_changed ? 0 : std::min(idle_intervals + 1, kIntervalsUntilIdle);
    const std::uint64_t free = FreeSpace(*family_.db.GetFileSystem(), family_.directory);
    const BlobGcConditions conditions{.file_bytes = file_bytes_,
                                      .free_bytes = free - std::min(free, reserved_bytes_),
                                      .is_idle = idle_intervals == kIntervalsUntilIdle,
                                      .is_oldest_expired = IsOldestExpired(*layout)};
    const std::uint64_t cutoff = PickBlobGcCutoff(*layout, conditions);
    const auto began = std::chrono::steady_clock::now();
    if (cutoff != 0 && !Relocate(*layout, cutoff)) {
      pause = backoff.Next();
      continue;
    }
    backoff.Reset();
    // Without new garbage there is no hurry, so reads keep at least half of the disk's time.
    if (conditions.is_idle) pause = std::max(pause, std::chrono::steady_clock::now() - began);
  }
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

void RocksBlobs::CompactNewerSsts(const BlobLayout::Sst& sst) {
  SetBlobOptions(/*gc_fraction=*/0);
  for (int level = 0; level < std::max(sst.level, 1); ++level) {
    rocksdb::ColumnFamilyMetaData metadata;
    family_.db.GetColumnFamilyMetaData(family_.handle, &metadata);
    for (const auto& newer : metadata.levels[static_cast<std::size_t>(level)].files) {
      if (newer.largestkey < sst.first || sst.last < newer.smallestkey) continue;
      if (!CompactSstInto(family_, newer.db_path + newer.name, level + 1, file_bytes_).ok()) return;
    }
  }
}

bool RocksBlobs::Relocate(const BlobLayout& layout, std::uint64_t cutoff) {
  const auto count = std::distance(layout.files.begin(), layout.files.upper_bound(cutoff));
  // RocksDB takes the cutoff as a fraction of the files, and rounds down. It drifts as files come
  // and go.
  const double fraction =
      std::min(1.0, (static_cast<double>(count) + 0.5) / static_cast<double>(layout.files.size()));
  for (const auto& [number, sst] : layout.ssts) {
    if (sst.references->files.begin()->first > cutoff) continue;
    SetBlobOptions(fraction);
    const Status status = CompactSstInto(family_, sst.path, sst.level, file_bytes_);
    // A damaged blob cannot be copied. The repair deletes it, but only in a newer SST.
    if (status.code() == Code::kCorruption) CompactNewerSsts(sst);
    if (!status.ok()) break;
  }
  SetBlobOptions(/*gc_fraction=*/0);
  const std::shared_ptr<const BlobLayout> after = catalog_.Current();
  return after->files.empty() || after->files.begin()->first > cutoff;
}

}  // namespace rutile::engine
