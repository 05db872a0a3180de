#pragma once

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <string>

#include "base/mutex.h"
#include "base/status.h"

namespace rutile::store {

// Decides what a store may still write for its clients. A disk that runs full under the key-value
// engine ends the process, so what makes the data grow stops first, while there is still room for
// what ends transactions, which stops before it takes what the node needs for itself: Raft, flushes
// and compactions of the engine. Both begin again by themselves.
//
// Observe() belongs to one executor; the rest is safe from any thread.
class DiskGuard {
 public:
  enum class Level : std::uint8_t {
    kRoom,        // For everything.
    kAlmostFull,  // For what does not grow, and for what may use the reserve.
    kFull,        // For what does not grow.
  };
  // The second threshold: what the engine may have in memory and has to write.
  static constexpr std::uint64_t kMaxLastReserveBytes = std::uint64_t{128} << 20;

  // The disk is almost full while less than `reserve_bytes` are free, and full while less than half
  // of that are, or than kMaxLastReserveBytes. Each until there is a quarter more: what is refused
  // and retried must not make the answer alternate. Zero: almost full only while the log finds no
  // space.
  explicit DiskGuard(std::uint64_t reserve_bytes)
      : reserve_bytes_(reserve_bytes),
        last_reserve_bytes_(std::min(reserve_bytes / 2, kMaxLastReserveBytes)) {}

  // What the file system has left, and LogWriter::space(). A file system that does not say how much
  // is free is not refused for it. Returns whether level() has changed.
  bool Observe(const Result<std::uint64_t>& free_bytes, const Status& log_space);

  // So many bytes are on their way to the disk. Returns whether it is time to Observe() again, well
  // before they could have used up the reserve.
  bool Spend(std::uint64_t bytes) {
    const std::uint64_t most = reserve_bytes_ / 8;
    const std::uint64_t spent = spent_.fetch_add(bytes, std::memory_order_relaxed);
    return spent < most && spent + bytes >= most;
  }

  // Whether so much more may be written without the reserve being touched. For what is large, and
  // can be refused before it begins.
  bool HasRoomFor(std::uint64_t bytes) const;

  Level level() const { return level_.load(std::memory_order_relaxed); }
  bool refuses_growth() const { return level() != Level::kRoom; }
  // Why, for a person; empty while there is room.
  std::string reason() const;
  // As observed last; zero before.
  std::uint64_t free_bytes() const { return free_bytes_.load(std::memory_order_relaxed); }

 private:
  const std::uint64_t reserve_bytes_;
  const std::uint64_t last_reserve_bytes_;
  std::atomic<Level> level_ = Level::kRoom;
  std::atomic<std::uint64_t> spent_ = 0;  // Since the last Observe().
  std::atomic<std::uint64_t> free_bytes_ = 0;
  std::atomic<bool> knows_free_bytes_ = false;
  mutable Mutex mutex_;
  std::string reason_ GUARDED_BY(mutex_);
};

}  // namespace rutile::store
