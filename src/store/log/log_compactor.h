#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <utility>

#include "base/ids.h"
#include "base/time.h"
#include "raft/raft.h"
#include "raft/ring_queue.h"
#include "store/log/log_ages.h"
#include "store/log/log_memory.h"
#include "store/options.h"

namespace rutile::store {

// Selects the entries that replicas evict from their entry caches under memory pressure.
struct LogEviction {
  std::uint64_t age = 0;  // Only entries up to this LogMemory::age() are evicted.
  // If false, a leader keeps the entries that it is still replicating to a follower.
  bool for_followers = false;
};

// Decides how much of its Raft log a replica keeps, on disk and in the entry cache.
//
// The log is the engine's redo log, so an entry can be compacted only after the engine has flushed
// it. Entries are also kept for followers that lag, until the leader or the store's LogLimiter
// releases them. Under memory pressure, the oldest cached entries of the whole store are evicted,
// and followers accept entries more slowly.
//
// Not thread-safe: owned by Replica and used on its executor.
class LogCompactor {
 public:
  // `flushed` is the applied index that the engine had when it was opened.
  explicit LogCompactor(Index flushed) : flushed_(flushed) {}

  // --- Compaction.

  bool IsDue(Instant now) const { return now >= next_run_; }
  void ScheduleNext(Instant at) { next_run_ = at; }
  // Records that the engine's writes up to `sequence` contain the entries up to `index`.
  void OnApplied(std::uint64_t sequence, Index index) { unflushed_.emplace_back(sequence, index); }
  void OnFlushed(std::uint64_t durable_sequence);

  // Stops keeping the entries up to `index` for followers.
  void Release(Index index) { released_ = std::max(released_, index); }
  // Returns the highest index that may be compacted. Up to `kept_entries` are kept for followers
  // that may lack them.
  Index Target(const raft::Raft& raft, std::uint64_t kept_entries) const;

  // --- The entry cache.

  // Records the age of new entries. Must be called after every change to the log.
  void OnLogChanged(const raft::LogTail& tail, const LogMemory& memory) {
    ages_.Record(tail.first_resident(), tail.last().index, memory.age(), memory.age_granularity(),
                 memory.limit_bytes());
  }
  // Evicts the oldest entries that are durable and dispatched to apply, down to `keep_bytes`.
  void Evict(std::size_t keep_bytes, raft::Raft& raft, LogMemory& memory);
  // Returns the size to which `eviction` shrinks the cache, or nullopt if it selects no entry.
  std::optional<std::size_t> BytesToKeep(const LogEviction& eviction, const raft::Raft& raft) const;
  // Returns new limits for the core if a follower must start or stop throttling its leader. A
  // leader is not throttled here, but where writes are admitted.
  std::optional<raft::Limits> UpdateThrottle(bool is_memory_scarce, bool is_apply_stuck,
                                             const raft::Raft& raft, const ReplicaOptions& options);

 private:
  // The arguments of OnApplied() that the engine has not flushed yet, in increasing order.
  raft::RingQueue<std::pair<std::uint64_t, Index>> unflushed_;
  Index flushed_;  // The engine keeps the entries up to here across a crash. It never decreases.
  Index released_;
  Instant next_run_ = {};
  LogAges ages_;
  std::optional<std::size_t> backlog_limit_;  // If set, it overrides max_backlog_bytes.
};

}  // namespace rutile::store
