#include "feed/lock_tracker.h"

#include <algorithm>

#include "kv/timestamp/lock_bound.h"
#include "mvcc/records.h"

namespace rutile::feed {
namespace {

constexpr std::size_t kTrackedLockBytes = 160;  // The two map nodes, without the key.

}  // namespace

Result<bool> LockTracker::Update(const engine::Snapshot& snapshot,
                                 const std::vector<kv::TappedCommand>& commands) {
  // A range deletion may have removed any of the locks.
  const bool deletes_range = std::ranges::any_of(commands, &kv::TappedCommand::deletes_range);
  std::vector<std::string> tracked;
  if (deletes_range) {
    for (const auto& [key, holder] : locks_) tracked.push_back(key);
  }
  std::map<std::string_view, bool> is_removed;
  for (const std::string& key : tracked) is_removed[key] = false;
  for (const kv::TappedCommand& command : commands) {
    for (const kv::TappedCommand::Lock& lock : command.locks)
      is_removed[lock.key] = lock.is_removed;
  }
  bool is_missing = false;
  for (const auto& [key, removed] : is_removed) {
    if (!is_complete_) break;
    Remove(key);
    if (removed) continue;
    RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> record,
                            snapshot.Get(engine::ColumnFamily::kLock, key));
    if (record) RUTILE_RETURN_IF_ERROR(Add(key, *record));
    is_missing = is_missing || !record;
  }
  const bool may_have_lost_locks = deletes_range && (is_missing || !is_complete_);
  if (!is_complete_ && (deletes_range || !is_removed.empty())) needs_scan_ = true;
  if (IsScanDue(context_.Now())) RUTILE_RETURN_IF_ERROR(Scan(snapshot));
  return may_have_lost_locks;
}

Status LockTracker::Scan(const engine::Snapshot& snapshot) {
  Clear();
  is_complete_ = true;
  needs_scan_ = false;
  const auto iterator = snapshot.NewIterator(engine::ColumnFamily::kLock, bounds_);
  for (iterator->Seek(bounds_.lower); is_complete_ && iterator->Valid(); iterator->Next()) {
    RUTILE_RETURN_IF_ERROR(Add(iterator->key(), iterator->value()));
  }
  return iterator->status();
}

Status LockTracker::Add(std::string_view key, std::string_view record) {
  RUTILE_ASSIGN_OR_RETURN(const mvcc::Lock lock, mvcc::DecodeLock(record));
  if (!kv::HoldsBackResolvedTs(lock)) return {};
  const std::size_t bytes = kTrackedLockBytes + key.size();
  if (locks_.size() >= context_.options.max_tracked_locks ||
      context_.lock_bytes + bytes > context_.options.memory_bytes / 4) {
    // The region has a lock, so a later command will change one and ask for a scan.
    Clear();
    next_scan_at_ = context_.Now() + context_.options.idle_interval;
    return {};
  }
  const Holder holder{.start_ts = lock.start_ts,
                      .min_commit_ts = lock.min_commit_ts,
                      .is_pipelined = lock.generation != 0};
  locks_.emplace(key, holder);
  ++holders_[holder];
  bytes_ += bytes;
  context_.lock_bytes += bytes;
  return {};
}

void LockTracker::Remove(std::string_view key) {
  const auto lock = locks_.find(key);
  if (lock == locks_.end()) return;
  if (--holders_[lock->second] == 0) holders_.erase(lock->second);
  bytes_ -= kTrackedLockBytes + key.size();
  context_.lock_bytes -= kTrackedLockBytes + key.size();
  locks_.erase(lock);
}

void LockTracker::Clear() {
  locks_.clear();
  holders_.clear();
  context_.lock_bytes -= std::exchange(bytes_, 0);
  is_complete_ = false;
}

mvcc::Timestamp LockTracker::Bound() const {
  if (!is_complete_) return {};
  mvcc::Timestamp bound = mvcc::kMaxTimestamp;
  for (const auto& [holder, count] : holders_) {
    if (holder.start_ts >= bound) break;
    const mvcc::Lock lock{.start_ts = holder.start_ts,
                          .min_commit_ts = holder.min_commit_ts,
                          .generation = holder.is_pipelined ? 1U : 0U};
    bound = std::min(bound, kv::BoundOf(lock, context_.deps.statuses));
  }
  return bound;
}

}  // namespace rutile::feed
