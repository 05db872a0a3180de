#pragma once

#include <cstddef>
#include <cstdint>
#include <map>

#include "base/mutex.h"
#include "mvcc/types.h"

namespace rutile::txn {

// Caches the min_commit_ts of pipelined transactions, which their clients broadcast to all stores.
// Such a transaction keeps its locks for as long as it runs, and they only show how early it
// started. With the cache, these locks do not hold back the resolved timestamp for stale reads.
//
// A client may broadcast only a min_commit_ts that a heartbeat has already stored in the primary
// lock, which stays the authority for all stores. Losing an entry is therefore harmless. When the
// cache is full, the least recently updated entry is evicted.
//
// Thread-safe.
class StatusCache {
 public:
  explicit StatusCache(std::size_t capacity = 4096) : capacity_(capacity) {}

  // Raises the transaction's cached min_commit_ts. It never lowers it.
  void Update(mvcc::Timestamp start_ts, mvcc::Timestamp min_commit_ts);
  // Removes a transaction that has no locks left.
  void Remove(mvcc::Timestamp start_ts);
  // Returns zero if the transaction is not in the cache.
  mvcc::Timestamp MinCommitTs(mvcc::Timestamp start_ts) const;

 private:
  struct Status {
    mvcc::Timestamp min_commit_ts = {};
    std::uint64_t last_update = 0;  // The value of update_count_ at the last update.
  };

  const std::size_t capacity_;
  mutable Mutex mutex_;
  std::map<mvcc::Timestamp, Status> statuses_ GUARDED_BY(mutex_);
  std::uint64_t update_count_ GUARDED_BY(mutex_) = 0;
};

}  // namespace rutile::txn
