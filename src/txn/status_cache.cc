#include "txn/status_cache.h"

#include <algorithm>

namespace rutile::txn {

using mvcc::Timestamp;

void StatusCache::Update(Timestamp start_ts, Timestamp min_commit_ts) {
  MutexLock lock(mutex_);
  Status& status = statuses_[start_ts];
  status.min_commit_ts = std::max(status.min_commit_ts, min_commit_ts);
  status.last_update = ++update_count_;
  if (statuses_.size() <= capacity_) return;
  statuses_.erase(std::min_element(
      statuses_.begin(), statuses_.end(),
      [](const auto& a, const auto& b) { return a.second.last_update < b.second.last_update; }));
}

void StatusCache::Remove(Timestamp start_ts) {
  MutexLock lock(mutex_);
  statuses_.erase(start_ts);
}

Timestamp StatusCache::MinCommitTs(Timestamp start_ts) const {
  MutexLock lock(mutex_);
  const auto found = statuses_.find(start_ts);
  return found == statuses_.end() ? Timestamp() : found->second.min_commit_ts;
}

}  // namespace rutile::txn
