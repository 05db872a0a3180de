#include "kv/lock/lock_waits.h"

#include <algorithm>

#include "base/check.h"

namespace rutile::kv {

KeyHolders KeyHolders::Of(const mvcc::Lock& lock) {
  if (lock.kind != mvcc::Lock::Kind::kShared) return {.starts = {lock.start_ts}};
  KeyHolders holders{.is_open = !lock.is_closed};
  for (const mvcc::Lock& holder : lock.holders) holders.starts.push_back(holder.start_ts);
  return holders;
}

bool KeyHolders::Has(txn::Timestamp start) const { return std::ranges::count(starts, start) > 0; }

void LockWaits::Add(WaitId id, Wait wait, KeyHolders holders) {
  const auto [added, is_new] = waits_.emplace(id, std::move(wait));
  RUTILE_CHECK(is_new, "wait " + ToString(id) + " is already queued");
  const std::string& key = added->second.key;
  Queue& queue = queues_[key];
  queue.waiters.emplace(added->second.start, id);
  queue.holders = std::move(holders);
  added->second.earlier_changes = queue.changes;
}

bool LockWaits::Remove(WaitId id) {
  const auto found = waits_.find(id);
  if (found == waits_.end()) return false;
  const auto queue = queues_.find(found->second.key);
  queue->second.waiters.erase({found->second.start, id});
  if (queue->second.waiters.empty()) queues_.erase(queue);
  waits_.erase(found);
  return true;
}

const LockWaits::Wait* LockWaits::Find(WaitId id) const {
  const auto found = waits_.find(id);
  return found == waits_.end() ? nullptr : &found->second;
}

KeyHolders LockWaits::HoldersOf(const std::string& key) const {
  const auto queue = queues_.find(key);
  return queue == queues_.end() ? KeyHolders() : queue->second.holders;
}

void LockWaits::SetHolders(const std::string& key, KeyHolders holders, Instant now) {
  const auto queue = queues_.find(key);
  if (queue == queues_.end() || queue->second.holders == holders) return;
  queue->second.holders = std::move(holders);
  ++queue->second.changes;
  queue->second.changed_at = now;
}

std::optional<Instant> LockWaits::HoldersChangedAt(WaitId id) const {
  const Wait& wait = waits_.at(id);
  const Queue& queue = queues_.at(wait.key);
  if (queue.changes == wait.earlier_changes) return std::nullopt;
  return queue.changed_at;
}

std::optional<WaitId> LockWaits::Next(const std::string& key) const {
  const auto found = queues_.find(key);
  if (found == queues_.end()) return std::nullopt;
  const Queue& queue = found->second;
  const std::vector<txn::Timestamp>& holders = queue.holders.starts;
  if (holders.empty() || queue.holders.is_open) return queue.waiters.begin()->second;
  if (holders.size() > 1) return std::nullopt;
  // The last holder of a shared lock may be waiting to upgrade it to an exclusive lock.
  const auto own = queue.waiters.lower_bound({holders.front(), WaitId()});
  if (own == queue.waiters.end() || own->first != holders.front()) return std::nullopt;
  return own->second;
}

}  // namespace rutile::kv
