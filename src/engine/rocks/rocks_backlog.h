#pragma once

#include <atomic>
#include <cstdint>
#include <optional>

#include "engine/rocks/rocks_read.h"

namespace rocksdb {
struct Options;
}

namespace rutile::engine {

class RocksHealth;

// Decides in RocksDB's place when flushes and compactions are too far behind. RocksDB would stall
// all writers, including placement, and would do so without warning.
//
// The engine is behind while it has too many unflushed bytes, level 0 files or bytes to compact.
// Its headroom then tells callers how much more they may write. Writers of user data stop only when
// the memtables have used up their memory. Too many files merely slow them down, because on a full
// disk no compaction may be able to run until deletions have been written.
//
// Thread-safe.
class RocksBacklog {
 public:
  // Takes over the stall limits of `settings`, and replaces them with ones that are not reached.
  // `settings` must still have its real memtable size.
  explicit RocksBacklog(rocksdb::Options* settings);

  // Updates the backlog. The engine calls it whenever the memtables have grown noticeably.
  void Measure(const RocksColumnFamilies& families) { Update(families); }

  // These two implement the methods of KvEngine.
  bool IsCompactionBehind(const RocksColumnFamilies& families);
  std::optional<std::uint64_t> WriteHeadroom(const RocksColumnFamilies& families) {
    return is_behind_.load(std::memory_order_relaxed) ? Update(families).headroom : std::nullopt;
  }

  // Returns whether writers of user data must call WaitForRoomToWrite().
  bool is_stalled() const { return is_stalled_.load(std::memory_order_relaxed); }
  // The wait also ends if the engine fails.
  void WaitForRoomToWrite(const RocksColumnFamilies& families, const RocksHealth& health);
  // Waits while one more flush would add to the backlog. Each flush adds a level 0 file, however
  // small. The wait ends after two seconds, because compactions may be unable to run.
  void WaitForRoomToFlush(const RocksColumnFamilies& families);

  // Returns the total time for which writers have waited.
  std::uint64_t stall_micros() const { return stall_micros_.load(std::memory_order_relaxed); }

 private:
  struct State {
    std::uint64_t immutable_memtables = 0;  // The most that a column family has.
    // How close compactions are to being behind. At one, they are.
    double compactions = 0;
    std::optional<std::uint64_t> headroom = {};
    bool are_memtables_full = false;
    bool is_level0_full = false;
  };

  State Update(const RocksColumnFamilies& families);

  const std::uint64_t memtable_bytes_;
  // The engine is behind from the first of each pair of limits, and stalls at the second.
  const std::uint64_t behind_unflushed_bytes_;
  const std::uint64_t max_unflushed_bytes_ = 2 * behind_unflushed_bytes_;
  const std::uint64_t behind_level0_files_;
  const std::uint64_t max_level0_files_;
  const std::uint64_t behind_pending_bytes_;  // These alone never stall a write.

  std::atomic<bool> is_behind_ = false;
  std::atomic<bool> is_stalled_ = false;
  std::atomic<std::uint64_t> stall_micros_ = 0;
};

}  // namespace rutile::engine
