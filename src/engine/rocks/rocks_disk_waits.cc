#include "engine/rocks/rocks_disk_waits.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <rocksdb/file_system.h>
#include <sys/uio.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <cstring>
#include <string>
#include <utility>

#include "base/diagnostics/buggify.h"
#include "env/disk_wait.h"

namespace rutile::engine {
namespace {

using rocksdb::IOStatus;

// Counts a task that has opened a file, until that task ends. Nothing tells a file system when
// RocksDB has finished reading the metadata.
class OpeningTask {
 public:
  OpeningTask() { ++count(); }
  ~OpeningTask() { --count(); }
  OpeningTask(const OpeningTask&) = delete;
  OpeningTask& operator=(const OpeningTask&) = delete;

  static std::atomic<int>& count() {
    static constinit std::atomic<int> tasks = 0;
    return tasks;
  }
};

// Returns the error in the form of RocksDB's own file system, which rocks_status.h interprets.
IOStatus ErrnoStatus(const std::string& what, const std::string& path, int error) {
  const std::string context = what + ": " + path;
  if (error == ENOENT) return IOStatus::PathNotFound(context, std::strerror(error));
  return IOStatus::IOError(context, std::strerror(error));
}

// Replaces RocksDB's file, which hides its descriptor. Thread-safe.
class DiskWaitFile final : public rocksdb::FSRandomAccessFile {
 public:
  DiskWaitFile(std::string path, int fd) : path_(std::move(path)), fd_(fd) {
    struct statfs file_system = {};
    is_in_memory_ = ::fstatfs(fd_, &file_system) == 0 && file_system.f_type == TMPFS_MAGIC;
  }
  ~DiskWaitFile() override { ::close(fd_); }
  DiskWaitFile(const DiskWaitFile&) = delete;
  DiskWaitFile& operator=(const DiskWaitFile&) = delete;

  IOStatus Read(std::uint64_t offset, std::size_t size, const rocksdb::IOOptions& /*options*/,
                rocksdb::Slice* result, char* scratch,
                rocksdb::IODebugContext* /*debug*/) const override {
    *result = {scratch, 0};
    std::size_t done = 0;
    if (DiskPolicy::Current() != nullptr &&
        !RUTILE_BUGGIFY("buggify engine: a read misses the page cache")) {
      const iovec part{.iov_base = scratch, .iov_len = size};
      const ssize_t cached = ::preadv2(fd_, &part, 1, static_cast<off_t>(offset), RWF_NOWAIT);
      // Elsewhere, a file system without support for this flag makes every read a miss.
      if (cached < 0 && errno == EOPNOTSUPP && is_in_memory_) {
        return ReadRest(offset, size, 0, scratch, result);
      }
      if (cached > 0) done = static_cast<std::size_t>(cached);
    }
    if (done == size) return ReadRest(offset, size, done, scratch, result);
    const DiskWait wait(size - done);
    return wait.is_allowed() ? ReadRest(offset, size, done, scratch, result) : IOStatus::TimedOut();
  }

  IOStatus Prefetch(std::uint64_t offset, std::size_t size, const rocksdb::IOOptions& /*options*/,
                    rocksdb::IODebugContext* /*debug*/) override {
    // The call can block. Without it, the next read misses and the scan goes on elsewhere.
    if (DiskPolicy::RefusesWaits()) return {};
    const DiskWait wait(size);
    // This is only a hint, and the reads that follow report any error.
    static_cast<void>(::readahead(fd_, static_cast<off_t>(offset), size));
    return {};
  }

  void Hint(AccessPattern pattern) override {
    // These are in the order of AccessPattern.
    constexpr int kAdvice[] = {POSIX_FADV_NORMAL, POSIX_FADV_RANDOM, POSIX_FADV_SEQUENTIAL,
                               POSIX_FADV_WILLNEED, POSIX_FADV_DONTNEED};
    static_cast<void>(::posix_fadvise(fd_, 0, 0, kAdvice[pattern]));
  }

  IOStatus InvalidateCache(std::size_t offset, std::size_t size) override {
    const int error = ::posix_fadvise(fd_, static_cast<off_t>(offset), static_cast<off_t>(size),
                                      POSIX_FADV_DONTNEED);
    return error == 0 ? IOStatus() : ErrnoStatus("While fadvise", path_, error);
  }

 private:
  // Completes a read of which `done` bytes are in `scratch`. It ends early at the end of the file.
  IOStatus ReadRest(std::uint64_t offset, std::size_t size, std::size_t done, char* scratch,
                    rocksdb::Slice* result) const {
    while (done < size) {
      const ssize_t bytes =
          ::pread(fd_, scratch + done, size - done, static_cast<off_t>(offset + done));
      const int error = errno;
      if (bytes == 0) break;
      if (bytes > 0) {
        done += static_cast<std::size_t>(bytes);
      } else if (error != EINTR) {
        return ErrnoStatus("While pread offset " + std::to_string(offset), path_, error);
      }
    }
    *result = {scratch, done};
    return {};
  }

  const std::string path_;
  const int fd_;
  bool is_in_memory_ = false;
};

class DiskWaitFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  using FileSystemWrapper::FileSystemWrapper;

  const char* Name() const override { return "DiskWaitFileSystem"; }

  // This is the first step in opening a blob file.
  IOStatus GetFileSize(const std::string& path, const rocksdb::IOOptions& options,
                       std::uint64_t* size, rocksdb::IODebugContext* debug) override {
    const DiskWait wait(0);
    if (!wait.is_allowed()) return IOStatus::TimedOut();
    return target()->GetFileSize(path, options, size, debug);
  }

  IOStatus NewRandomAccessFile(const std::string& path, const rocksdb::FileOptions& options,
                               std::unique_ptr<rocksdb::FSRandomAccessFile>* file,
                               rocksdb::IODebugContext* debug) override {
    const DiskWait wait(0);
    if (!wait.is_allowed()) return IOStatus::TimedOut();
    if (DiskPolicy* policy = DiskPolicy::Current()) policy->Keep(std::make_shared<OpeningTask>());
    if (options.use_direct_reads || options.use_mmap_reads) {
      return target()->NewRandomAccessFile(path, options, file, debug);
    }
    int fd = -1;
    do {
      fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
    } while (fd < 0 && errno == EINTR);
    if (const int error = errno; fd < 0) {
      return ErrnoStatus("While open a file for random read", path, error);
    }
    *file = std::make_unique<DiskWaitFile>(path, fd);
    return {};
  }
};

}  // namespace

std::shared_ptr<rocksdb::FileSystem> NewDiskWaitFileSystem() {
  return std::make_shared<DiskWaitFileSystem>(rocksdb::FileSystem::Default());
}

bool IsRocksOpeningFile() { return OpeningTask::count().load(std::memory_order_relaxed) > 0; }

}  // namespace rutile::engine
