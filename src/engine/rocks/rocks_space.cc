#include "engine/rocks/rocks_space.h"

#include <rocksdb/file_system.h>
#include <sys/statvfs.h>

#include <algorithm>
#include <chrono>
#include <set>
#include <string>
#include <string_view>
#include <thread>
#include <utility>

#include "engine/rocks/rocks_status.h"

namespace rutile::engine {
namespace {

using rocksdb::FileOptions;
using rocksdb::FSWritableFile;
using rocksdb::IODebugContext;
using rocksdb::IOOptions;
using rocksdb::IOStatus;

constexpr auto kPollInterval = std::chrono::milliseconds(100);
// The maximum backoff, as the number of compactions that are rejected between two attempts. RocksDB
// pauses for a second after each failure, so at worst a compaction is attempted every ten minutes.
constexpr int kMaxRejections = 600;
// Once this much space has been freed since the last attempt, a compaction is retried immediately.
constexpr std::uint64_t kRetryThresholdBytes = std::uint64_t{16} << 20;
// Flushes leave this much free for the file system's metadata and for RocksDB's MANIFEST.
constexpr std::uint64_t kMarginBytes = std::uint64_t{1} << 20;

// The purpose of a file, which decides how it handles a full disk.
enum class FileKind : std::uint8_t { kFlush, kCompaction, kOptions, kOther };

// Classifies a file that is not the output of a compaction, so any data file counts as a flush.
FileKind FileKindOf(std::string_view path) {
  if (path.ends_with(".sst") || path.ends_with(".blob")) return FileKind::kFlush;
  return path.find("/OPTIONS-") == std::string_view::npos ? FileKind::kOther : FileKind::kOptions;
}

// The OPTIONS file does not wait for space: it is only informational, and RocksDB blocks writes
// while it saves the file.
bool WaitsForSpace(FileKind kind) { return kind == FileKind::kFlush || kind == FileKind::kOther; }

// A writable file that checks for free space before each write, and waits if its kind allows that.
// It uses positioned writes, so that a partial write can be repeated.
class SpaceFile final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  SpaceFile(std::unique_ptr<FSWritableFile>&& file, rocksdb::FileSystem& files, std::string path,
            FileKind kind, RocksSpace& space)
      : FSWritableFileOwnerWrapper(std::move(file)),
        files_(files),
        path_(std::move(path)),
        kind_(kind),
        space_(space) {}

  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  IODebugContext* debug) override {
    return PositionedAppend(data, size_, options, debug);
  }
  IOStatus Append(const rocksdb::Slice& data, const IOOptions& options,
                  const rocksdb::DataVerificationInfo& /*info*/, IODebugContext* debug) override {
    return PositionedAppend(data, size_, options, debug);
  }
  IOStatus PositionedAppend(const rocksdb::Slice& data, std::uint64_t offset,
                            const IOOptions& options, const rocksdb::DataVerificationInfo& /*info*/,
                            IODebugContext* debug) override {
    return PositionedAppend(data, offset, options, debug);
  }
  IOStatus PositionedAppend(const rocksdb::Slice& data, std::uint64_t offset,
                            const IOOptions& options, IODebugContext* debug) override {
    while (true) {
      IOStatus status = HasSpaceFor(data.size())
                            ? AsNoSpace(FSWritableFileOwnerWrapper::PositionedAppend(
                                  data, offset, options, debug))
                            : IOStatus::NoSpace("not enough free space for " + path_);
      if (status.ok()) size_ = offset + data.size();
      if (!status.IsNoSpace()) return status;
      if (kind_ == FileKind::kCompaction) space_.OnCompactionOutOfSpace();
      if (!WaitsForSpace(kind_) || !space_.may_wait()) return status;
      std::this_thread::sleep_for(kPollInterval);
    }
  }

 private:
  bool HasSpaceFor(std::uint64_t bytes) const {
    if (kind_ == FileKind::kOther || kind_ == FileKind::kOptions) return true;
    const std::uint64_t reserved = kind_ == FileKind::kCompaction ? space_.reserved_bytes() : 0;
    return FreeSpace(files_, path_) >= bytes + std::max(reserved, kMarginBytes);
  }

  rocksdb::FileSystem& files_;  // The file system and `space_` outlive the file.
  const std::string path_;
  const FileKind kind_;
  RocksSpace& space_;
  std::uint64_t size_ = 0;
};

// Wraps each new file in a SpaceFile, and rejects the outputs of postponed compactions.
// Thread-safe.
class SpaceFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  SpaceFileSystem(const std::shared_ptr<rocksdb::FileSystem>& base,
                  std::shared_ptr<RocksSpace> space)
      : FileSystemWrapper(base), space_(std::move(space)) {}

  const char* Name() const override { return "SpaceFileSystem"; }

  IOStatus GetFreeSpace(const std::string& path, const IOOptions& options, std::uint64_t* free,
                        IODebugContext* debug) override {
    IOStatus status = FileSystemWrapper::GetFreeSpace(path, options, free, debug);
    struct statvfs info {};
    if (status.ok() && ::statvfs(path.c_str(), &info) == 0) {
      *free = std::min(*free, std::uint64_t{info.f_bavail} * info.f_frsize);
    }
    return status;
  }

  IOStatus NewWritableFile(const std::string& path, const FileOptions& options,
                           std::unique_ptr<FSWritableFile>* file, IODebugContext* debug) override {
    const RocksSpace::Output output = space_->ClaimOutput(path);
    if (output == RocksSpace::Output::kRejected) {
      return IOStatus::NoSpace("compaction postponed because an earlier one ran out of space: " +
                               path);
    }
    const FileKind kind =
        output == RocksSpace::Output::kAdmitted ? FileKind::kCompaction : FileKindOf(path);
    IOStatus status = AsNoSpace(FileSystemWrapper::NewWritableFile(path, options, file, debug));
    while (status.IsNoSpace() && WaitsForSpace(kind) && space_->may_wait()) {
      std::this_thread::sleep_for(kPollInterval);
      status = AsNoSpace(FileSystemWrapper::NewWritableFile(path, options, file, debug));
    }
    if (status.ok()) {
      *file = std::make_unique<SpaceFile>(std::move(*file), *this, path, kind, *space_);
      if (kind == FileKind::kFlush && path.ends_with(".sst")) SetUnread(path, true);
    }
    return status;
  }

  // A flush opens its output to verify it, and must not fail for lack of a file descriptor. The
  // first open of a flushed SST therefore waits for one. Opens by readers and compactions may fail.
  IOStatus NewRandomAccessFile(const std::string& path, const FileOptions& options,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                               IODebugContext* debug) override {
    IOStatus status = FileSystemWrapper::NewRandomAccessFile(path, options, file, debug);
    while (AsNoSpace(status).IsNoSpace() && IsUnread(path) && space_->may_wait()) {
      std::this_thread::sleep_for(kPollInterval);
      status = FileSystemWrapper::NewRandomAccessFile(path, options, file, debug);
    }
    if (status.ok()) SetUnread(path, false);
    return status;
  }

 private:
  void SetUnread(const std::string& path, bool is_unread) {
    MutexLock lock(mutex_);
    is_unread ? static_cast<void>(unread_.insert(path)) : static_cast<void>(unread_.erase(path));
  }
  bool IsUnread(const std::string& path) const {
    MutexLock lock(mutex_);
    return unread_.contains(path);
  }

  const std::shared_ptr<RocksSpace> space_;
  mutable Mutex mutex_;
  // The SSTs that flushes have written and that have not been opened for reading yet.
  std::set<std::string> unread_ GUARDED_BY(mutex_);
};

}  // namespace

void RocksSpace::BeginCompaction(int job, std::uint64_t bytes, std::uint64_t free_bytes) {
  MutexLock lock(mutex_);
  if (free_bytes >= reserved_bytes_ + bytes) return;
  if (rejections_left_ > 0 && free_bytes < free_at_last_attempt_ + kRetryThresholdBytes) {
    --rejections_left_;
    rejected_jobs_.insert(job);
    return;
  }
  free_at_last_attempt_ = free_bytes;
}

void RocksSpace::EndCompaction(int job) {
  MutexLock lock(mutex_);
  rejected_jobs_.erase(job);
}

void RocksSpace::OnTombstonesFlushed() {
  MutexLock lock(mutex_);
  rejections_left_ = 0;
  next_rejections_ = kMinRejections;
}

void RocksSpace::OnCompactionOutOfSpace() {
  MutexLock lock(mutex_);
  rejections_left_ = next_rejections_;
  next_rejections_ = std::min(2 * next_rejections_, kMaxRejections);
}

void RocksSpace::AddOutput(int job, const std::string& path) {
  MutexLock lock(mutex_);
  outputs_[path] = rejected_jobs_.contains(job) ? Output::kRejected : Output::kAdmitted;
}

RocksSpace::Output RocksSpace::ClaimOutput(const std::string& path) {
  MutexLock lock(mutex_);
  const auto found = outputs_.extract(path);
  return found.empty() ? Output::kNone : found.mapped();
}

std::uint64_t FreeSpace(rocksdb::FileSystem& files, const std::string& path) {
  std::uint64_t free = 0;
  return files.GetFreeSpace(path, IOOptions(), &free, nullptr).ok() ? free : kUnknownSpace;
}

std::shared_ptr<rocksdb::FileSystem> NewSpaceFileSystem(
    const std::shared_ptr<rocksdb::FileSystem>& base, std::shared_ptr<RocksSpace> space) {
  return std::make_shared<SpaceFileSystem>(base, std::move(space));
}

}  // namespace rutile::engine
