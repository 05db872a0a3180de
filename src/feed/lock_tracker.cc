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
    Remove(key);
    if (removed) continue;
    RUTILE_ASSIGN_OR_RETURN(const std::optional<std::string> record,
                            snapshot.Get(engine::ColumnFamily::kLock, key));
    if (record) RUTILE_RETURN_IF_ERROR(Add(key, *record));
    is_missing = is_missing || !record;
  }
  const bool has_untracked = untracked_bound_ != mvcc::kMaxTimestamp;
  if (has_untracked && (deletes_range || !is_removed.empty())) needs_scan_ = true;
  if (IsScanDue(context_.Now())) RUTILE_RETURN_IF_ERROR(ScanPage(snapshot));
  return deletes_range && (is_missing || has_untracked);
}

// The pages may come from different snapshots, because Update() adds the locks in between.
Status LockTracker::ScanPage(const engine::Snapshot& snapshot) {
  if (!scan_from_) {
    scanned_bound_ = mvcc::kMaxTimestamp;
    needs_scan_ = false;
  }
  next_scan_at_ = context_.Now() + context_.options.idle_interval;
  const auto iterator = snapshot.NewIterator(engine::ColumnFamily::kLock, bounds_);
  iterator->Seek(std::exchange(scan_from_, std::nullopt).value_or(bounds_.lower));
  for (std::size_t count = 0; iterator->Valid(); iterator->Next()) {
    if (locks_.contains(iterator->key())) continue;
    if (++count > context_.options.max_tracked_locks) {
      scan_from_ = iterator->key();
      return {};
    }
    RUTILE_RETURN_IF_ERROR(Add(iterator->key(), iterator->value()));
  }
  RUTILE_RETURN_IF_ERROR(iterator->status());
  untracked_bound_ = scanned_bound_;
  return {};
}

Status LockTracker::Add(std::string_view key, std::string_view record) {
  RUTILE_ASSIGN_OR_RETURN(const mvcc::Lock lock, mvcc::DecodeLock(record));
  if (!kv::HoldsBackResolvedTs(lock)) return {};
  const std::size_t bytes = kTrackedLockBytes + key.size();
  if (locks_.size() >= context_.options.max_tracked_locks ||
      context_.lock_bytes + bytes > context_.options.memory_bytes / 4) {
    const mvcc::Timestamp bound = kv::BoundOf(lock, context_.deps.statuses);
    untracked_bound_ = std::min(untracked_bound_, bound);
    scanned_bound_ = std::min(scanned_bound_, bound);
    // The bound of a pipelined transaction rises without a command in this region.
    needs_scan_ = needs_scan_ || lock.generation != 0;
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

mvcc::Timestamp LockTracker::Bound() const {
  mvcc::Timestamp bound = untracked_bound_;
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
