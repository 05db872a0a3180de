#pragma once

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <limits>

#include "base/mutex.h"
#include "engine/backing_engine.h"

namespace rutile::engine {

// Identifies a state of the backing engine. It increases with each round of writes. A cache entry
// has the version of the snapshot or write that it came from, and serves that version and all later
// ones: a write updates or removes it before any snapshot can see that write.
using CacheVersion = std::uint64_t;
inline constexpr CacheVersion kNoCacheVersion = std::numeric_limits<CacheVersion>::max();

// Larger records are left to the block cache, because finding them is a small part of reading them.
inline constexpr std::size_t kMaxCachedRecordBytes = 4096;
// An eviction spares only this many entries that had hits, or it could have to visit all of them.
inline constexpr int kMaxSparedPerEviction = 32;

// Charges the memory of the read caches to the block cache, and derives their limits from its
// capacity. Thread-safe.
class CacheBudget {
 public:
  // `backing` must outlive the budget.
  explicit CacheBudget(BackingEngine& backing) : backing_(backing) { Settle(); }

  // The rows and the pages of two column families may each use this much.
  std::size_t limit() const { return capacity_.load(std::memory_order_relaxed) / 8; }
  std::size_t used() const { return used_.load(std::memory_order_relaxed); }

  // Records that something has changed its size from `before` to `after` bytes.
  void Resize(std::size_t before, std::size_t after) {
    if (before == after) return;
    const std::size_t total = used_.fetch_add(after - before) + after - before;
    if (total > charged_.load(std::memory_order_relaxed) + kStepBytes) Settle();
  }

  // Updates the charge and the limit.
  void Settle() {
    MutexLock lock(settle_mutex_);
    charged_ = used();
    capacity_ = backing_.ChargeBlockCache(charged_ / kStepBytes * kStepBytes);
  }

 private:
  // RocksDB reserves memory in units of this size.
  static constexpr std::size_t kStepBytes = std::size_t{256} << 10;

  BackingEngine& backing_;
  Mutex settle_mutex_;
  std::atomic<std::size_t> capacity_ = 0;
  std::atomic<std::size_t> used_ = 0;
  std::atomic<std::size_t> charged_ = 0;
};

// Keeps a cache from spending CPU and memory on entries that nobody reads again. Insertions use up
// credit, and hits earn it. Without hits, one miss in 17 is still inserted, so that the cache
// notices when the workload changes. Not thread-safe.
class CacheAdmission {
 public:
  explicit CacheAdmission(std::size_t max_credit) : max_credit_(max_credit), credit_(max_credit) {}

  void OnHit(std::size_t bytes) { credit_ = std::min(max_credit_, credit_ + 2 * bytes); }
  bool Admit(std::size_t bytes) {
    const bool is_admitted = credit_ >= bytes;
    credit_ = is_admitted ? credit_ - bytes : credit_ + bytes / 16;
    return is_admitted;
  }

 private:
  const std::size_t max_credit_;
  std::size_t credit_;
};

}  // namespace rutile::engine
