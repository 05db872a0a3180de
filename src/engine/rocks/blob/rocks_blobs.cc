#include "engine/rocks/blob/rocks_blobs.h"

#include <fmt/core.h>
#include <rocksdb/db.h>
#include <rocksdb/env.h>
#include <rocksdb/metadata.h>

#include <algorithm>
#include <iterator>
#include <string>

#include "base/backoff.h"
#include "engine/rocks/rocks_reclaimer.h"
#include "env/posix/thread_priority.h"

namespace rutile::engine {
namespace {

// A GC step copies about this many files' worth of values, so that it needs little free space.
constexpr std::uint64_t kBlobFilesPerStep = 4;
// After failed steps, as on a full disk, the pause grows to this many intervals.
constexpr int kMaxBlobGcPause = 60;

bool PutsBlob(const WriteBatch::Change* change) {
  return change->kind == WriteBatch::Kind::kPut && change->family == ColumnFamily::kDefault &&
         change->value.size() >= kMinBlobBytes;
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
  for (std::chrono::nanoseconds pause = interval_; thread_.WaitUnlessStopped(pause);) {
    pause = interval_;
    // The scrubber disables compactions while a file is damaged.
    if (family_.db.GetOptions(family_.handle).disable_auto_compactions) continue;
    const std::shared_ptr<const BlobLayout> layout = catalog_.Current();
    const std::uint64_t cutoff = PickBlobGcCutoff(*layout, file_bytes_, IsOldestExpired(*layout));
    if (cutoff == 0 || Relocate(*layout, cutoff)) {
      backoff.Reset();
    } else {
      pause = backoff.Next();
    }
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
    if (sst.references->files.begin()->first > cutoff) continue;
    if (!CompactSstInto(family_, sst.path, sst.level, file_bytes_)) break;
  }
  db.SetOptions(family_.handle, {{"enable_blob_garbage_collection", "false"}})
      .PermitUncheckedError();
  const std::shared_ptr<const BlobLayout> after = catalog_.Current();
  return after->files.empty() || after->files.begin()->first > cutoff;
}

}  // namespace rutile::engine
