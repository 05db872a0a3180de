#include "txn/latches.h"

#include <algorithm>
#include <functional>
#include <map>
#include <utility>

#include "base/check.h"

namespace rutile::txn {

RUTILE_ATTRIBUTE(no_thread_safety_analysis)
void Latches::SetLocked(const std::vector<std::size_t>& hashes, bool is_locked) {
  const Shard* previous = nullptr;
  for (const std::size_t hash : hashes) {
    Shard& shard = ShardOf(hash);
    if (std::exchange(previous, &shard) == &shard) continue;
    is_locked ? shard.mutex.Lock() : shard.mutex.Unlock();
  }
}

bool Latches::Acquire(const HolderPtr& command, const std::vector<std::string>& keys) {
  std::vector<std::size_t>& hashes = command->hashes_;
  RUTILE_CHECK(hashes.empty(), "the command has latches already");
  hashes.reserve(keys.size());
  for (const std::string& key : keys) hashes.push_back(std::hash<std::string>()(key));
  std::ranges::sort(hashes);
  hashes.erase(std::unique(hashes.begin(), hashes.end()), hashes.end());

  std::size_t blocked_keys = 0;
  SetLocked(hashes, true);
  for (const std::size_t hash : hashes) {
    Queue& queue = ShardOf(hash).queues[hash];
    if (queue.holder == nullptr) {
      queue.holder = command;
    } else {
      queue.waiters.push_back(command);
      ++blocked_keys;
    }
  }
  if (blocked_keys > 0) {
    command->blocked_keys_ = blocked_keys;
    command->arrival_ = arrivals_++;
  }
  SetLocked(hashes, false);
  return blocked_keys == 0;
}

std::vector<Latches::HolderPtr> Latches::Release(const Holder& command) {
  std::vector<HolderPtr> ready;
  for (const std::size_t hash : command.hashes_) {
    Shard& shard = ShardOf(hash);
    const SmallMutexLock lock(shard.mutex);
    const auto slot = shard.queues.find(hash);
    RUTILE_CHECK(slot != shard.queues.end(), "the command has no latches");
    Queue& queue = slot->second;
    if (queue.holder.get() != &command) {
      queue.waiters.erase(std::ranges::find(queue.waiters, &command,
                                            [](const HolderPtr& one) { return one.get(); }));
    } else if (queue.waiters.empty()) {
      shard.queues.erase(slot);
    } else {
      queue.holder = std::move(queue.waiters.front());
      queue.waiters.pop_front();
      if (--queue.holder->blocked_keys_ == 0) ready.push_back(queue.holder);
    }
  }
  std::ranges::sort(ready, {}, [](const HolderPtr& one) { return one->arrival_; });
  return ready;
}

std::vector<Latches::HolderPtr> Latches::List() const {
  // The map gives the result an order that does not depend on the hash tables.
  std::multimap<std::size_t, HolderPtr> found;
  const auto add = [&found](const auto& entry) {
    const auto& [hash, queue] = entry;
    // Each command is taken from the queue of its last key, which it leaves last.
    if (queue.holder->hashes_.back() == hash) found.emplace(hash, queue.holder);
    for (const HolderPtr& waiter : queue.waiters) {
      if (waiter->hashes_.back() == hash) found.emplace(hash, waiter);
    }
  };
  for (const Shard& shard : shards_) {
    const SmallMutexLock lock(shard.mutex);
    std::ranges::for_each(shard.queues, add);
  }
  std::vector<HolderPtr> all;
  all.reserve(found.size());
  for (auto& [hash, command] : found) all.push_back(std::move(command));
  return all;
}

}  // namespace rutile::txn
