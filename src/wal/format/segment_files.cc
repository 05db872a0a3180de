#include "wal/format/segment_files.h"

#include <fmt/core.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"

namespace rutile::wal {
namespace {

// Zero-filling syncs after each step of this size, so that no sync has much to flush.
constexpr std::uint64_t kFillStep = std::uint64_t{1} << 20;
// The minimum size of a segment that is needed before its file is fully prepared. That happens at
// the first start, and after a process that was killed soon after it started.
constexpr std::uint64_t kMinSegmentBytes = std::uint64_t{4} << 20;
// Files are not filled while the last kAveragedBatches or so average at least half of kBulkBytes in
// entries of at least that size.
constexpr std::uint64_t kBulkBytes = std::uint64_t{64} << 10;
constexpr std::uint64_t kAveragedBatches = 16;

// Without preallocation, a file that is not filled would be sparse and could run out of space.
bool SupportsReserving(File& file) { return file.Reserve(1).code() != Code::kUnimplemented; }

// Ignores the deletion of a file that the log no longer needs. Whatever deleted it may have deleted
// the live segments too, and then the node could not restart if it stopped.
Status UnlessDeleted(const Status& status) {
  return status.code() == Code::kNotFound ? Status() : status;
}

}  // namespace

Status SegmentFiles::Adopt(const std::string& name) {
  if (const auto number = ParseFileNumber(name, kNewSuffix)) {
    next_new_ = std::max(next_new_, *number + 1);
  }
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<File> file, files_.Open(Path(name)));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t size, file->Size());
  // Delete files that are incompletely filled, have another size than segment_bytes, or are
  // surplus.
  if (size != options_.segment_bytes || !wants_spare()) return files_.Remove(Path(name));
  spares_.push_back({.name = name, .bytes = size});
  return Status();
}

Status SegmentFiles::Retire(std::uint64_t segment, std::uint64_t bytes) {
  const std::string log = FileName(segment, kLogSuffix);
  has_retired_ = true;
  if (bytes != options_.segment_bytes || !wants_spare() || copies_on_write_) {
    discards_.push_back({.name = log, .bytes = bytes});
    return Status();
  }
  const std::string spare = FileName(segment, kSpareSuffix);
  const Status renamed = files_.Rename(Path(log), Path(spare));
  if (renamed.ok()) spares_.push_back({.name = spare, .bytes = bytes});
  return UnlessDeleted(renamed);
}

Status SegmentFiles::Discard(std::uint64_t bytes) {
  while (bytes > 0 && !discards_.empty()) {
    Spare& file = discards_.front();
    const std::string path = Path(file.name);
    if (file.bytes > bytes) {
      file.bytes -= bytes;
      const Result<std::unique_ptr<File>> opened = files_.Open(path);
      if (!opened.ok()) return UnlessDeleted(opened.status());
      return opened.value()->Truncate(file.bytes).WithContext("truncating " + path);
    }
    RUTILE_RETURN_IF_ERROR(UnlessDeleted(files_.Remove(path)));
    bytes -= file.bytes;
    discards_.pop_front();
  }
  return Status();
}

Status SegmentFiles::SyncDirectory() {
  RUTILE_RETURN_IF_ERROR(files_.SyncDirectory(options_.directory)
                             .WithContext("sync of directory " + options_.directory));
  has_retired_ = false;
  return Status();
}

bool SegmentFiles::HasSpare(std::uint64_t bytes) const {
  return !spares_.empty() && spares_.front().bytes >= bytes;
}

bool SegmentFiles::wants_spare() const {
  return spares_.size() < static_cast<std::size_t>(std::max(1, options_.spare_segments));
}

Status SegmentFiles::StartFilling(std::uint64_t bytes, std::uint64_t free_bytes) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t available, files_.FreeBytesIn(options_.directory));
  if (available < free_bytes) {
    return Status(Code::kResourceExhausted,
                  fmt::format("no space for the next WAL segment in {}: {} bytes free, {} needed; "
                              "free some space, and writes resume automatically",
                              options_.directory, available, free_bytes));
  }
  const std::string name = FileName(next_new_++, kNewSuffix);
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<File> file, files_.Create(Path(name)));
  filling_ = PendingSpare{.name = name, .file = std::move(file), .bytes = bytes};
  // Reserving the space detects an exceeded quota now, before megabytes are written in vain.
  Status status = filling_->file->Reserve(bytes);
  if (status.code() == Code::kUnimplemented) status = Status();
  if (status.ok() && copies_on_write_) {
    status = filling_->file->Truncate(bytes);
    filling_->filled = bytes;
  }
  if (!status.ok()) AbandonFilling();
  return std::move(status).WithContext("preparing " + Path(name));
}

void SegmentFiles::AbandonFilling() {
  const std::string path = Path(filling_->name);
  filling_.reset();
  // If this fails, the next start finds and removes the file.
  static_cast<void>(files_.Remove(path));
}

Status SegmentFiles::Fill(std::uint64_t bytes) {
  const std::uint64_t until = std::min(filling_->bytes, filling_->filled + bytes);
  while (filling_->filled < until) {
    const std::uint64_t step = std::min(kFillStep, until - filling_->filled);
    Status status = filling_->file->WriteAt(filling_->filled, std::string(step, '\0'));
    if (status.ok()) {
      ++syncs_;
      status = filling_->file->Sync();
    }
    if (!status.ok()) {
      const std::string path = Path(filling_->name);
      AbandonFilling();
      return std::move(status).WithContext("preparing " + path);
    }
    // Linux caches a large write in large folios, and would then visit all blocks of such a folio
    // for every small batch that is written to it and synced.
    filling_->file->DropCache();
    filling_->filled += step;
    written_bytes_ += step;
  }
  if (filling_->filled == filling_->bytes) {
    Spare spare{.name = filling_->name, .bytes = filling_->bytes};
    filling_.reset();
    spares_.push_back(std::move(spare));
  }
  return Status();
}

Status SegmentFiles::Prefill(std::uint64_t bytes) {
  if (!filling_) {
    if (!wants_spare()) return Status();
    // On a copy-on-write file system, writes to the active segment also need free space.
    const std::uint64_t bytes_needed = options_.segment_bytes * (copies_on_write_ ? 2 : 1);
    RUTILE_RETURN_IF_ERROR(StartFilling(options_.segment_bytes, bytes_needed));
  }
  return skips_filling() && SupportsReserving(*filling_->file) ? Status() : Fill(bytes);
}

void SegmentFiles::Observe(const std::vector<RegionWrite>& batch) {
  std::uint64_t bytes = 0;
  for (const RegionWrite& write : batch) {
    for (const Entry& entry : write.slice.entries) {
      if (entry.payload.size() >= kBulkBytes) bytes += entry.payload.size();
    }
  }
  large_bytes_per_batch_ =
      (large_bytes_per_batch_ * (kAveragedBatches - 1) + bytes) / kAveragedBatches;
}

bool SegmentFiles::skips_filling() const {
  return !copies_on_write_ && large_bytes_per_batch_ >= kBulkBytes / 2;
}

// The sync of the segment's header makes the new size durable.
Status SegmentFiles::FinishUnfilled() {
  if (Status status = filling_->file->Truncate(filling_->bytes); !status.ok()) {
    const std::string path = Path(filling_->name);
    AbandonFilling();
    return std::move(status).WithContext("preparing " + path);
  }
  spares_.push_front({.name = filling_->name,
                      .bytes = filling_->bytes,
                      .unfilled = filling_->bytes - filling_->filled});
  filling_.reset();
  return Status();
}

Status SegmentFiles::FillAhead(const Segment& active, std::uint64_t end) {
  if (active_unfilled_ == 0 || copies_on_write_ || skips_filling()) return Status();
  const std::uint64_t size = active.header.bytes;
  const std::uint64_t next_page = (end + kPageBytes - 1) / kPageBytes * kPageBytes;
  const std::uint64_t from = std::max(size - active_unfilled_, next_page);
  if (from >= std::min(size, end + kFillStep)) return Status();
  const std::uint64_t step = std::min(kFillStep, size - from);
  active_unfilled_ = size - from - step;
  Status status = active.file->WriteAt(from, std::string(step, '\0'));
  if (IsRetryableError(status)) return Status();  // The log also works without the zeros.
  if (status.ok()) status = active.file->Sync();
  active.file->DropCache();
  ++syncs_;
  written_bytes_ += step;
  return std::move(status).WithContext("zero-filling " + active.path);
}

Status SegmentFiles::Prepare(std::uint64_t bytes) {
  // An operator may have deleted the prepared files.
  std::erase_if(spares_, [this](const Spare& spare) { return !files_.Exists(Path(spare.name)); });
  if (filling_ && !files_.Exists(Path(filling_->name))) AbandonFilling();
  if (HasSpare(bytes)) return Status();
  const bool is_short = RUTILE_BUGGIFY("buggify wal: a segment for one batch");
  if (!is_short) bytes = std::max(bytes, std::min(kMinSegmentBytes, options_.segment_bytes));
  bytes = (bytes + kPageBytes - 1) / kPageBytes * kPageBytes;
  if (bytes > options_.segment_bytes) {
    if (filling_) AbandonFilling();
    RUTILE_RETURN_IF_ERROR(StartFilling(bytes, bytes));
  }
  // A node on a full disk starts by removing a spare, and its engine takes a little of that space.
  const std::uint64_t needed = std::max(bytes, options_.segment_bytes / 16 * 15);
  if (!filling_) RUTILE_RETURN_IF_ERROR(StartFilling(bytes, needed));
  if (skips_filling() && SupportsReserving(*filling_->file)) return FinishUnfilled();
  if (const std::uint64_t end = std::max(bytes, filling_->filled); end < filling_->bytes) {
    // Release the space that was reserved for the rest of the file.
    RUTILE_RETURN_IF_ERROR(filling_->file->Truncate(filling_->filled));
    filling_->bytes = end;
  }
  RUTILE_SOMETIMES(filling_->bytes < options_.segment_bytes, "wal: a short segment");
  RUTILE_RETURN_IF_ERROR(Fill(filling_->bytes));
  // Move the new spare to the front. Spares left over from an earlier shortage may be too small for
  // the waiting write.
  std::rotate(spares_.begin(), std::prev(spares_.end()), spares_.end());
  return Status();
}

void SegmentFiles::ReleasePreallocated() {
  copies_on_write_ = true;
  if (filling_) AbandonFilling();
  // If a removal fails, the next start finds the file.
  for (const Spare& spare : spares_) static_cast<void>(files_.Remove(Path(spare.name)));
  spares_.clear();
}

Status SegmentFiles::WriteHeader(const SegmentHeader& header, File* file) {
  const std::string path = Path(FileName(header.segment, kLogSuffix));
  RUTILE_RETURN_IF_ERROR(
      file->WriteAt(0, EncodeSegmentHeader(header)).WithContext("write of the header of " + path));
  ++syncs_;
  written_bytes_ += kPageBytes;
  return file->Sync().WithContext("sync of the header of " + path);
}

Result<std::shared_ptr<Segment>> SegmentFiles::CreateSegment(SegmentHeader header) {
  RUTILE_CHECK(!spares_.empty(), "Prepare() must be called first");
  // Make the rename to ".spare" durable first. A crash must not restore the file's old segment name
  // after it has a new header.
  if (has_retired_) RUTILE_RETURN_IF_ERROR(SyncDirectory());
  const Spare spare = spares_.front();
  header.bytes = spare.bytes;
  auto segment = std::make_shared<Segment>();
  segment->header = header;
  segment->path = Path(FileName(header.segment, kLogSuffix));
  segment->signature = SignatureOf(header.segment);
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<File> file, files_.Open(Path(spare.name)));
  // Sync the header while the file still has its spare name. So a file with a segment name always
  // has a valid header, unless the disk has corrupted it.
  if (Status status = WriteHeader(header, file.get()); !status.ok()) {
    // This also deletes the current file, which is unusable after a failed sync.
    if (IsRetryableError(status)) ReleasePreallocated();
    return status;
  }
  RUTILE_RETURN_IF_ERROR(files_.Rename(Path(spare.name), segment->path));
  spares_.pop_front();
  active_unfilled_ = spare.unfilled;
  // Reopen the file so that errors show its new name. If no descriptor is available, keep the old
  // one.
  Result<std::unique_ptr<File>> renamed = files_.Open(segment->path);
  segment->file = renamed.ok() ? std::move(renamed).value() : std::move(file);
  return segment;
}

}  // namespace rutile::wal
