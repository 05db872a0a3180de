#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <string>

#include "base/mutex.h"
#include "base/status.h"

namespace rutile::store {

// Decides from the free disk space which client writes a store still accepts.
//
// A disk that fills up under the engine ends the process, so writes are rejected in two stages.
// Writes that add data stop first, which leaves a reserve for writes that finish transactions.
// Those stop in turn before they reach the hard reserve, which the node needs for Raft, flushes and
// compactions. Both kinds resume automatically when space is freed.
//
// Observe() must be called from one executor. The other methods are thread-safe.
class DiskGuard {
 public:
  enum class Level : std::uint8_t {
    kNormal,      // All writes are allowed.
    kAlmostFull,  // Writes that add data are allowed only if they may use the reserve.
    kFull,        // Only writes that add no data are allowed.
  };
  // The upper bound of the hard reserve. It covers what the engine may have to flush from its
  // memtables.
  static constexpr std::uint64_t kMaxHardReserveBytes = std::uint64_t{128} << 20;

  // The disk is almost full while less than `reserve_bytes` are free. It is full while less than
  // the hard reserve is free, which is half of `reserve_bytes` but at most kMaxHardReserveBytes. A
  // level ends only when 25% more than its threshold is free, so that retried writes cannot make it
  // flap. With a reserve of zero, the disk is almost full only while the WAL cannot allocate space.
  explicit DiskGuard(std::uint64_t reserve_bytes)
      : reserve_bytes_(reserve_bytes),
        hard_reserve_bytes_(std::min(reserve_bytes / 2, kMaxHardReserveBytes)) {}

  // Updates the level from the file system's free space and from LogWriter::space(). If the free
  // space is unknown, it causes no rejections. Returns whether level() has changed.
  bool Observe(const Result<std::uint64_t>& free_bytes, const Status& log_space);

  // Records that `bytes` are about to be written. Returns true when Observe() should be called
  // again, which is well before the recorded writes could use up the reserve.
  bool RecordWrite(std::uint64_t bytes) {
    const std::uint64_t threshold = reserve_bytes_ / 8;
    const std::uint64_t written = written_bytes_.fetch_add(bytes, std::memory_order_relaxed);
    return written < threshold && written + bytes >= threshold;
  }

  // Returns whether `bytes` more can be written without touching the reserve. It is meant for large
  // writes that can be rejected before they begin.
  bool HasSpaceFor(std::uint64_t bytes) const;

  Level level() const { return level_.load(std::memory_order_relaxed); }
  bool rejects_growth() const { return level() != Level::kNormal; }
  // Returns a human-readable reason for rejecting writes, or an empty string at Level::kNormal.
  std::string reason() const;
  // Returns the last observed free space, or zero before the first observation.
  std::uint64_t free_bytes() const { return free_bytes_.load(std::memory_order_relaxed); }

 private:
  const std::uint64_t reserve_bytes_;
  const std::uint64_t hard_reserve_bytes_;
  std::atomic<Level> level_ = Level::kNormal;
  std::atomic<std::uint64_t> written_bytes_ = 0;  // Since the last Observe().
  std::atomic<std::uint64_t> free_bytes_ = 0;
  std::atomic<bool> knows_free_bytes_ = false;
  mutable Mutex mutex_;
  std::string reason_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
