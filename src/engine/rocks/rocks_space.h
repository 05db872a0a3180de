#pragma once

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>

#include "base/mutex.h"

namespace rocksdb {
class FileSystem;
}

namespace rutile::engine {

// Decides which of RocksDB's writers may continue when the disk is nearly full.
//
// A flush waits for free space as long as necessary, because memtables must be written out and a
// failed flush would stop RocksDB permanently. A compaction keeps its inputs until it finishes, so
// if it waited, it would hold the space that others are waiting for. Instead it fails, which
// deletes its partial output, and is retried with backoff.
//
// Thread-safe: the engine, its file system and its listener share it.
class RocksSpace {
 public:
  // Compactions leave `reserved_bytes` of the disk free. No write waits while `*fail_on_no_space`
  // is true. The pointer may be null.
  RocksSpace(std::uint64_t reserved_bytes, const std::atomic<bool>* fail_on_no_space)
      : reserved_bytes_(reserved_bytes), fail_on_no_space_(fail_on_no_space) {}

  std::uint64_t reserved_bytes() const { return reserved_bytes_; }

  // Writes wait for space only between these two calls, and fail otherwise. In particular, opening
  // an engine reports a full disk instead of blocking.
  void EnableWaiting() { may_wait_.store(true, std::memory_order_relaxed); }
  void DisableWaiting() { may_wait_.store(false, std::memory_order_relaxed); }
  bool may_wait() const {
    return may_wait_.load(std::memory_order_relaxed) &&
           (fail_on_no_space_ == nullptr || !fail_on_no_space_->load(std::memory_order_relaxed));
  }

  // Records the start of compaction `job`, whose inputs have `bytes` bytes. Its output is at most
  // that large. A compaction that may not fit is still attempted, but less often after each
  // failure, because a failed attempt only wastes writes.
  void BeginCompaction(int job, std::uint64_t bytes, std::uint64_t free_bytes);
  void EndCompaction(int job);
  // Resets the backoff: with more tombstones on disk, a compaction's output may be smaller.
  void OnTombstonesFlushed();
  // Increases the backoff after a compaction has run out of space.
  void OnCompactionOutOfSpace();

  // Records that compaction `job` is about to create the file at `path`.
  void AddOutput(int job, const std::string& path);
  // Whether a new file is the output of an admitted compaction, a rejected one, or none.
  enum class Output : std::uint8_t { kNone, kAdmitted, kRejected };
  // Returns and forgets what AddOutput() recorded for `path`. It is called once for each new file.
  Output ClaimOutput(const std::string& path);

 private:
  const std::uint64_t reserved_bytes_;
  const std::atomic<bool>* const fail_on_no_space_;
  std::atomic<bool> may_wait_ = false;

  Mutex mutex_;
  // The files that compactions have announced but not yet created, by path.
  std::map<std::string, Output> outputs_ GUARDED_BY(mutex_);
  // The running compactions whose output files will be rejected.
  std::set<int> rejected_jobs_ GUARDED_BY(mutex_);
  // How many more compactions that may not fit are rejected before one is attempted.
  int rejections_left_ GUARDED_BY(mutex_) = 0;
  // The value of rejections_left_ after the next failure.
  int next_rejections_ GUARDED_BY(mutex_) = kMinRejections;
  // The free space in bytes when a compaction that might not fit was last attempted.
  std::uint64_t free_at_last_attempt_ GUARDED_BY(mutex_) = 0;

  static constexpr int kMinRejections = 5;
};

// Wraps `base` in a file system that enforces the policy of `space`. Its free space is what an
// unprivileged user can write. This excludes ext4's reserved blocks, which RocksDB counts when it
// runs as root. An exceeded quota is treated as a full disk.
std::shared_ptr<rocksdb::FileSystem> NewSpaceFileSystem(
    const std::shared_ptr<rocksdb::FileSystem>& base, std::shared_ptr<RocksSpace> space);

// Stands for unknown free space. It is larger than any write, so that nothing waits for it.
inline constexpr std::uint64_t kUnknownSpace = std::uint64_t{1} << 62;
// Returns the free bytes on the disk that holds `path`, or kUnknownSpace.
std::uint64_t FreeSpace(rocksdb::FileSystem& files, const std::string& path);

}  // namespace rutile::engine
