#pragma once

#include <algorithm>

#include "mvcc/types.h"
#include "txn/status_cache.h"

namespace rutile::kv {

// Returns whether the lock can become a version with a commit timestamp that is already issued. The
// other kinds either write no value, or are not prewritten yet and so will get a later one.
inline bool HoldsBackResolvedTs(const mvcc::Lock& lock) {
  return lock.kind == mvcc::Lock::Kind::kPut || lock.kind == mvcc::Lock::Kind::kDelete;
}

// Returns the highest timestamp at which the lock's transaction certainly has no visible commit.
inline mvcc::Timestamp BoundOf(const mvcc::Lock& lock, const txn::StatusCache& statuses) {
  if (!HoldsBackResolvedTs(lock)) return mvcc::kMaxTimestamp;
  mvcc::Timestamp min_commit = lock.min_commit_ts;
  if (lock.generation != 0) min_commit = std::max(min_commit, statuses.MinCommitTs(lock.start_ts));
  return min_commit > lock.start_ts ? mvcc::Timestamp(min_commit.value() - 1) : lock.start_ts;
}

}  // namespace rutile::kv
