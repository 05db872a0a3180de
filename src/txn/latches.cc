#include "txn/latches.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "base/check.h"

namespace rutile::txn {

bool Latches::Acquire(CommandId command, const std::vector<std::string>& keys) {
  const auto [it, is_new] = commands_.try_emplace(command);
  RUTILE_CHECK(is_new, "command " + ToString(command) + " has latches already");
  Command& added = it->second;
  added.arrival = arrivals_++;
  added.keys.reserve(keys.size());
  for (const std::string& key : keys) {
    const KeyHash hash = std::hash<std::string>()(key);
    const auto [slot, is_free] = queues_.try_emplace(hash);
    Queue& queue = slot->second;
    if (is_free) {
      queue.holder = command;
    } else if (queue.last() == command) {
      continue;  // The key is repeated.
    } else {
      queue.waiters.push_back(command);
      ++added.blocked_keys;
    }
    added.keys.push_back(hash);
  }
  if (added.blocked_keys == 0) return true;
  ++waiting_;
  return false;
}

std::vector<CommandId> Latches::Release(CommandId command) {
  const auto it = commands_.find(command);
  RUTILE_CHECK(it != commands_.end(), "command " + ToString(command) + " has no latches");
  const Command released = std::move(it->second);
  commands_.erase(it);
  if (released.blocked_keys > 0) --waiting_;

  // The first element of each pair is the arrival order.
  std::vector<std::pair<std::uint64_t, CommandId>> ready;
  for (const KeyHash hash : released.keys) {
    const auto slot = queues_.find(hash);
    Queue& queue = slot->second;
    if (queue.holder != command) {
      queue.waiters.erase(std::ranges::find(queue.waiters, command));
    } else if (queue.waiters.empty()) {
      queues_.erase(slot);
    } else {
      queue.holder = queue.waiters.front();
      queue.waiters.pop_front();
      Command& next = commands_.at(queue.holder);
      if (--next.blocked_keys == 0) ready.emplace_back(next.arrival, queue.holder);
    }
  }
  waiting_ -= ready.size();
  std::sort(ready.begin(), ready.end());
  std::vector<CommandId> result;
  result.reserve(ready.size());
  for (const auto& [arrival, id] : ready) result.push_back(id);
  return result;
}

}  // namespace rutile::txn
