#include "wal/format/segment_files.h"

#include <fmt/core.h>

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "base/diagnostics/probe.h"

namespace rutile::wal {
namespace {

// Synced as it goes, so that no sync has more than this to write.
constexpr std::uint64_t kFillStep = std::uint64_t{1} << 20;
// A segment is at least as long, even when the log has to go on before its file is ready: at the
// first start, and after one that was soon killed.
constexpr std::uint64_t kLeastBytes = std::uint64_t{4} << 20;

}  // namespace

Status SegmentFiles::Adopt(const std::string& name) {
  if (const auto number = NumberIn(name, kNewSuffix)) {
    next_new_ = std::max(next_new_, *number + 1);
  }
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<File> file, files_.Open(Path(name)));
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t size, file->Size());
  // A file that was not filled to the end, or is of another size than segments have now.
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
  RUTILE_RETURN_IF_ERROR(files_.Rename(Path(log), Path(spare)));
  spares_.push_back({.name = spare, .bytes = bytes});
  return Status();
}

Status SegmentFiles::Discard(std::uint64_t bytes) {
  while (bytes > 0 && !discards_.empty()) {
    Spare& file = discards_.front();
    const std::string path = Path(file.name);
    if (file.bytes > bytes) {
      file.bytes -= bytes;
      RUTILE_ASSIGN_OR_RETURN(const std::unique_ptr<File> opened, files_.Open(path));
      return opened->Truncate(file.bytes).WithContext("making " + path + " shorter");
    }
    RUTILE_RETURN_IF_ERROR(files_.Remove(path));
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

bool SegmentFiles::Ready(std::uint64_t bytes) const {
  return !spares_.empty() && spares_.front().bytes >= bytes;
}

bool SegmentFiles::wants_spare() const {
  return spares_.size() < static_cast<std::size_t>(std::max(1, options_.spare_segments));
}

Status SegmentFiles::StartFilling(std::uint64_t bytes, std::uint64_t free_bytes) {
  RUTILE_ASSIGN_OR_RETURN(const std::uint64_t now, files_.FreeBytesIn(options_.directory));
  if (now < free_bytes) {
    return Status(Code::kResourceExhausted,
                  fmt::format("no space for the next segment of the log in {}: {} bytes free, {} "
                              "needed; free some space, writing goes on by itself then",
                              options_.directory, now, free_bytes));
  }
  const std::string name = FileName(next_new_++, kNewSuffix);
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<File> file, files_.Create(Path(name)));
  filling_ = Filling{.name = name, .file = std::move(file), .bytes = bytes};
  // A quota shows here, and not after megabytes that were written in vain.
  Status status = filling_->file->Reserve(bytes);
  if (status.ok() && copies_on_write_) {
    status = filling_->file->Truncate(bytes);
    filling_->done = bytes;
  }
  if (!status.ok()) AbandonFilling();
  return std::move(status).WithContext("preparing " + Path(name));
}

void SegmentFiles::AbandonFilling() {
  const std::string path = Path(filling_->name);
  filling_.reset();
  // What fails here is found and removed by the next start.
  static_cast<void>(files_.Remove(path));
}

Status SegmentFiles::Fill(std::uint64_t bytes) {
  const std::uint64_t until = std::min(filling_->bytes, filling_->done + bytes);
  while (filling_->done < until) {
    const std::uint64_t step = std::min(kFillStep, until - filling_->done);
    Status status = filling_->file->WriteAt(filling_->done, std::string(step, '\0'));
    if (status.ok()) {
      ++syncs_;
      status = filling_->file->Sync();
    }
    if (!status.ok()) {
      const std::string path = Path(filling_->name);
      AbandonFilling();
      return std::move(status).WithContext("preparing " + path);
    }
    filling_->done += step;
    written_bytes_ += step;
  }
  if (filling_->done == filling_->bytes) {
    Spare spare{.name = filling_->name, .bytes = filling_->bytes};
    filling_.reset();
    spares_.push_back(std::move(spare));
  }
  return Status();
}

Status SegmentFiles::Prefill(std::uint64_t bytes) {
  if (!filling_) {
    if (!wants_spare()) return Status();
    // The segment in use needs room, too, where all that is written again is copied.
    const std::uint64_t bytes_needed = options_.segment_bytes * (copies_on_write_ ? 2 : 1);
    RUTILE_RETURN_IF_ERROR(StartFilling(options_.segment_bytes, bytes_needed));
  }
  return Fill(bytes);
}

Status SegmentFiles::Prepare(std::uint64_t bytes) {
  if (Ready(bytes)) return Status();
  const bool is_short = RUTILE_BUGGIFY("buggify wal: a segment for one batch");
  if (!is_short) bytes = std::max(bytes, std::min(kLeastBytes, options_.segment_bytes));
  bytes = (bytes + kPageBytes - 1) / kPageBytes * kPageBytes;
  if (bytes > options_.segment_bytes) {
    if (filling_) AbandonFilling();
    RUTILE_RETURN_IF_ERROR(StartFilling(bytes, bytes));
  }
  if (!filling_) RUTILE_RETURN_IF_ERROR(StartFilling(bytes, options_.segment_bytes));
  if (const std::uint64_t end = std::max(bytes, filling_->done); end < filling_->bytes) {
    // Gives back what was reserved for the rest.
    RUTILE_RETURN_IF_ERROR(filling_->file->Truncate(filling_->done));
    filling_->bytes = end;
  }
  RUTILE_SOMETIMES(filling_->bytes < options_.segment_bytes, "wal: a short segment");
  RUTILE_RETURN_IF_ERROR(Fill(filling_->bytes));
  // Before others that a lack has left: they may be too short for what waits.
  std::rotate(spares_.begin(), std::prev(spares_.end()), spares_.end());
  return Status();
}

void SegmentFiles::GiveUpPrepared() {
  copies_on_write_ = true;
  if (filling_) AbandonFilling();
  // What fails here is found by the next start.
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

Result<std::shared_ptr<Segment>> SegmentFiles::Begin(SegmentHeader header) {
  RUTILE_CHECK(!spares_.empty(), "Prepare() comes first");
  // What it was called as a segment must not come back once it has another header.
  if (has_retired_) RUTILE_RETURN_IF_ERROR(SyncDirectory());
  const Spare spare = spares_.front();
  header.bytes = spare.bytes;
  auto segment = std::make_shared<Segment>();
  segment->header = header;
  segment->path = Path(FileName(header.segment, kLogSuffix));
  segment->signature = SignatureOf(header.segment);
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<File> file, files_.Open(Path(spare.name)));
  // The header is durable under the spare's name: a file that has a segment's name always has a
  // header that verifies, unless the disk has damaged it.
  if (Status status = WriteHeader(header, file.get()); !status.ok()) {
    // This file among them: after a failed sync it is of no use.
    if (MayTryAgain(status)) GiveUpPrepared();
    return status;
  }
  RUTILE_RETURN_IF_ERROR(files_.Rename(Path(spare.name), segment->path));
  spares_.pop_front();
  // By its new name, which errors then tell. Without a descriptor for that the first one will do.
  Result<std::unique_ptr<File>> renamed = files_.Open(segment->path);
  segment->file = renamed.ok() ? std::move(renamed).value() : std::move(file);
  return segment;
}

}  // namespace rutile::wal
