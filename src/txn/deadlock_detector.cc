#include "txn/deadlock_detector.h"

#include <algorithm>
#include <utility>

namespace rutile::txn {

std::optional<Deadlock> DeadlockDetector::Add(Id id, std::vector<WaitFor> waits) {
  Remove(id);
  for (const WaitFor& wait : waits) {
    if (std::optional<Deadlock> deadlock = FindCycle(wait)) return deadlock;
  }
  if (waits.empty() || waits_.size() >= max_waits_) return std::nullopt;
  ids_by_waiter_[waits.front().waiter].insert(id);
  waits_.emplace(id, std::move(waits));
  return std::nullopt;
}

std::optional<Deadlock> DeadlockDetector::FindCycle(const WaitFor& wait) const {
  // A depth-first search from the holder. `reached` maps each transaction found to the edge that
  // led to it.
  std::map<Timestamp, const WaitFor*> reached = {{wait.holder, nullptr}};
  std::vector<Timestamp> stack = {wait.holder};
  while (!stack.empty()) {
    const Timestamp at = stack.back();
    stack.pop_back();
    const auto ids = ids_by_waiter_.find(at);
    if (ids == ids_by_waiter_.end()) continue;
    for (const Id& id : ids->second) {
      for (const WaitFor& next : waits_.at(id)) {
        if (next.holder != wait.waiter) {
          if (reached.emplace(next.holder, &next).second) stack.push_back(next.holder);
          continue;
        }
        Deadlock deadlock{.key = wait.key, .holder = wait.holder, .closing = next, .chain = {next}};
        for (const WaitFor* step = reached.at(at); step != nullptr;
             step = reached.at(step->waiter)) {
          deadlock.chain.push_back(*step);
        }
        std::ranges::reverse(deadlock.chain);
        deadlock.chain.push_back(wait);
        return deadlock;
      }
    }
  }
  return std::nullopt;
}

void DeadlockDetector::Remove(Id id) {
  const auto found = waits_.find(id);
  if (found == waits_.end()) return;
  const auto ids = ids_by_waiter_.find(found->second.front().waiter);
  ids->second.erase(id);
  if (ids->second.empty()) ids_by_waiter_.erase(ids);
  waits_.erase(found);
}

void DeadlockDetector::RemoveStore(StoreId store) {
  auto next = waits_.lower_bound(Id{.store = store});
  while (next != waits_.end() && next->first.store == store) Remove((next++)->first);
}

}  // namespace rutile::txn
