// An LD_PRELOAD library that simulates a network disk under a node whose data is much larger than
// its memory. Reads of files are delayed, overlap freely, and share a bandwidth limit. The page
// cache holds only what was read ahead, until it is read or has expired.
//
// RUTILE_DISK_MODEL names a file in the layout of `Control`. The model covers all files on the same
// file system. bench/comparison/slow_disk.py checks that the node reads in no other way.

#include <sys/stat.h>
#include <sys/uio.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cerrno>
#include <mutex>
#include <optional>

#include "bench/fault/preload.h"

namespace rutile::bench {
namespace {

struct Control {
  std::atomic<std::int64_t> read_us;  // With zero, reads are not modeled.
  std::atomic<std::int64_t> sync_us;
  std::atomic<std::int64_t> bytes_per_second;
  std::atomic<std::int64_t> disk_reads;
  std::atomic<std::int64_t> disk_bytes;
  std::atomic<std::int64_t> seen_bytes;  // All that the calls below have returned, from any source.
};

class Disk {
 public:
  static Disk& Get() {
    static Disk disk;
    return disk;
  }

  // Runs `read`, which reads `bytes` at `offset`, when the disk would have delivered them. A
  // negative offset means the file's position.
  template <class Call>
  ssize_t Read(int fd, off_t offset, std::size_t bytes, bool may_wait, const Call& read) {
    if (const std::optional<Extent> extent = ExtentOf(fd, offset, bytes)) {
      const std::optional<std::int64_t> ready = Fetch(*extent, may_wait ? kRead : kReadCached);
      if (!ready) {
        errno = EAGAIN;
        return -1;
      }
      SleepNanos(*ready - NowNanos());
    }
    const ssize_t result = read();
    if (result > 0 && control_ != nullptr) control_->seen_bytes += result;
    return result;
  }
  void ReadAhead(int fd, off_t offset, std::size_t bytes) {
    if (const std::optional<Extent> extent = ExtentOf(fd, offset, bytes))
      Fetch(*extent, kReadAhead);
  }
  void Sync() const {
    if (control_ != nullptr) SleepNanos(control_->sync_us * 1000);
  }

 private:
  static constexpr std::int64_t kPageBytes = 4096;
  static constexpr std::int64_t kPageLifeNanos = 100'000'000;
  enum Use : std::uint8_t { kRead, kReadCached, kReadAhead };
  struct Extent {
    ino_t file;
    std::int64_t begin;
    std::int64_t end;
  };
  struct Page {
    ino_t file = 0;
    std::int64_t number = 0;
    std::int64_t ready_at = 0;
  };

  Disk() {
    struct stat file = {};
    const char* path = std::getenv(kVariable);  // NOLINT(concurrency-mt-unsafe): nothing sets it.
    if (path != nullptr && stat(path, &file) == 0) device_ = file.st_dev;
  }

  std::optional<Extent> ExtentOf(int fd, off_t offset, std::size_t bytes) const {
    struct stat file = {};
    if (control_ == nullptr || control_->read_us == 0 || fstat(fd, &file) != 0 ||
        !S_ISREG(file.st_mode) || file.st_dev != device_) {
      return std::nullopt;
    }
    if (offset < 0) offset = lseek(fd, 0, SEEK_CUR);
    const off_t end = std::min(file.st_size, offset + static_cast<off_t>(bytes));
    return offset < end ? std::optional(Extent{file.st_ino, offset, end}) : std::nullopt;
  }

  // Returns when the extent is in memory, or nothing if kReadCached would have to wait.
  std::optional<std::int64_t> Fetch(const Extent& extent, Use use) {
    const std::int64_t now = NowNanos();
    const std::int64_t first = extent.begin / kPageBytes;
    const std::int64_t last = (extent.end - 1) / kPageBytes;
    const auto slot = [&](std::int64_t number) -> Page& {
      return pages_.at((extent.file * 2654435761U + static_cast<std::size_t>(number)) %
                       pages_.size());
    };
    const auto is_present = [&](std::int64_t number) {
      const Page& page = slot(number);
      return page.file == extent.file && page.number == number &&
             now < page.ready_at + kPageLifeNanos;
    };
    const std::lock_guard lock(mutex_);
    std::int64_t missing_bytes = 0;
    std::int64_t ready = now;
    for (std::int64_t number = first; number <= last; ++number) {
      if (is_present(number)) {
        ready = std::max(ready, slot(number).ready_at);
      } else {
        missing_bytes += kPageBytes;
      }
    }
    if (use == kReadCached && (missing_bytes > 0 || ready > now)) return std::nullopt;
    if (missing_bytes > 0) {
      busy_until_ =
          std::max(busy_until_, now) + missing_bytes * 1'000'000'000 / control_->bytes_per_second;
      ready = busy_until_ + control_->read_us * 1000;
      ++control_->disk_reads;
      control_->disk_bytes += missing_bytes;
    }
    for (std::int64_t number = first; number <= last; ++number) {
      if (use == kReadAhead && !is_present(number)) slot(number) = {extent.file, number, ready};
      // The next block of a scan begins in the last page.
      if (use != kReadAhead && number < last && is_present(number)) slot(number) = {};
    }
    return ready;
  }

  static constexpr const char* kVariable = "RUTILE_DISK_MODEL";
  Control* const control_ = MapSharedFile<Control>(kVariable);
  dev_t device_ = 0;
  std::mutex mutex_;  // It guards the fields below.
  std::array<Page, std::size_t{1} << 16> pages_;
  std::int64_t busy_until_ = 0;
};

std::size_t BytesOf(const iovec* parts, int count) {
  std::size_t bytes = 0;
  for (int i = 0; i < count; ++i) bytes += parts[i].iov_len;
  return bytes;
}

}  // namespace
}  // namespace rutile::bench

using rutile::bench::BytesOf;
using rutile::bench::Disk;
using rutile::bench::Hidden;

// NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): libc's names are reserved.
extern "C" {

ssize_t read(int fd, void* out, size_t bytes) {
  static const auto real = Hidden(read, "read");
  return Disk::Get().Read(fd, -1, bytes, true, [&] { return real(fd, out, bytes); });
}

ssize_t preadv2(int fd, const iovec* parts, int count, off_t offset, int flags) {
  static const auto real = Hidden(preadv2, "preadv2");
  return Disk::Get().Read(fd, offset, BytesOf(parts, count), (flags & RWF_NOWAIT) == 0,
                          [&] { return real(fd, parts, count, offset, flags); });
}

ssize_t pread(int fd, void* out, size_t bytes, off_t offset) {
  static const auto real = Hidden(pread, "pread");
  return Disk::Get().Read(fd, offset, bytes, true, [&] { return real(fd, out, bytes, offset); });
}

ssize_t pread64(int fd, void* out, size_t bytes, off64_t offset) {
  return pread(fd, out, bytes, offset);
}

ssize_t readv(int fd, const iovec* parts, int count) { return preadv2(fd, parts, count, -1, 0); }

ssize_t preadv(int fd, const iovec* parts, int count, off_t offset) {
  return preadv2(fd, parts, count, offset, 0);
}

ssize_t readahead(int fd, off64_t offset, size_t bytes) noexcept {
  static const auto real = Hidden(readahead, "readahead");
  Disk::Get().ReadAhead(fd, offset, bytes);
  return real(fd, offset, bytes);
}

int fdatasync(int fd) {
  static const auto real = Hidden(fdatasync, "fdatasync");
  Disk::Get().Sync();
  return real(fd);
}

int fsync(int fd) {
  static const auto real = Hidden(fsync, "fsync");
  Disk::Get().Sync();
  return real(fd);
}

}  // extern "C"
// NOLINTEND(readability-inconsistent-declaration-parameter-name)
