#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "engine/kv_engine.h"
#include "mvcc/lock_scan.h"
#include "mvcc/reader.h"
#include "mvcc/types.h"

namespace rutile::txn {

// In-memory pessimistic locks. They exist only on the region's leader, so acquiring and releasing
// one needs no Raft log entry. They last at most as long as the leader's term.
//
// Losing such a lock can only harm its own transaction, and usually does not: the prewrite then
// checks whether the key was written since start_ts (see CheckPessimistic()). The locks may
// therefore be dropped whenever keeping them would be hard. Once a client has been told something
// about a lock that must not be lost (its TTL or min_commit_ts), the lock is written through the
// log and removed from here.
//
// A key is locked here only while it has no lock in the engine. A caller that adds, removes or
// looks up individual keys must hold their latches. A region's locks may be dropped at any time.
//
// Thread-safe. While nothing is locked, a lookup costs one atomic load.
class MemoryLocks {
 public:
  // Limits on the memory for keys and locks. Locks that do not fit go through the Raft log.
  struct Options {
    std::size_t max_region_bytes = std::size_t{512} << 10;  // Zero disables in-memory locks.
    std::size_t max_bytes = std::size_t{100} << 20;
  };

  explicit MemoryLocks(Options options) : options_(options) {}

  // These return the locks of `term` that are on `keys` or match `scan`.
  mvcc::LockMap Find(RegionId region, Term term, const std::vector<std::string>& keys) const;
  mvcc::LockMap Scan(RegionId region, Term term, const mvcc::LockScan& scan) const;

  // Applies `changes` in memory and returns true if they only add pessimistic locks or remove
  // in-memory ones. Otherwise, or if the term is stale, or the new locks do not fit or the region
  // is closed, it does nothing and returns false. REQUIRES: the keys have no locks in the engine.
  bool Apply(RegionId region, Term term, const engine::WriteBatch& changes);
  // Returns the keys whose in-memory locks `changes` replaces or removes. Pass them to RemoveKeys()
  // once the engine has applied the changes.
  std::vector<std::string> AffectedKeys(RegionId region, Term term,
                                        const engine::WriteBatch& changes) const;
  void RemoveKeys(RegionId region, Term term, const std::vector<std::string>& keys);

  // Rejects new locks in this term until Reopen(), and returns the keys that are locked. It is used
  // to write the locks to the log before a leader transfer.
  std::vector<std::string> Close(RegionId region, Term term);
  void Reopen(RegionId region, Term term);
  // Drops the region's locks if they are from a term before `term`.
  void DropBefore(RegionId region, Term term);
  void Drop(RegionId region);
  // Drops the region's locks whose keys satisfy `predicate`.
  void DropIf(RegionId region, const std::function<bool(const std::string& key)>& predicate);

  std::size_t size() const { return count_.load(std::memory_order_relaxed); }
  std::size_t bytes() const;

 private:
  // The locks of one region, all from the same term.
  struct RegionLocks {
    Term term = {};
    bool is_closed = false;  // True between Close() and Reopen(), while new locks are rejected.
    std::size_t bytes = 0;
    mvcc::LockMap locks = {};
  };
  // Returns the region's state for `term`, after dropping the locks of an older term. Returns null
  // if the region is already at a later term.
  RegionLocks* AdvanceToTerm(RegionId region, Term term) REQUIRES(mutex_);
  bool HasCapacity(const RegionLocks& state, std::size_t extra_bytes) const REQUIRES(mutex_);
  void Add(RegionLocks& state, std::string key, mvcc::Lock lock) REQUIRES(mutex_);
  void Remove(RegionLocks& state, const std::string& key) REQUIRES(mutex_);
  void Clear(RegionLocks& state) REQUIRES(mutex_);

  const Options options_;
  std::atomic<std::size_t> count_ = 0;  // The number of locks in all regions.
  mutable Mutex mutex_;
  std::size_t bytes_ GUARDED_BY(mutex_) = 0;
  std::map<RegionId, RegionLocks> regions_ GUARDED_BY(mutex_);
};

}  // namespace rutile::txn
