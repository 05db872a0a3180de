#include "txn/deadlock_detector.h"

#include <algorithm>
#include <string_view>
#include <utility>

namespace rutile::txn {
namespace {

// Returns the edges by which a search has reached `at`, in order.
std::vector<WaitFor> PathTo(Timestamp at, const std::map<Timestamp, const WaitFor*>& reached) {
  std::vector<WaitFor> path;
  while (const WaitFor* edge = reached.at(at)) {
    path.push_back(*edge);
    path.back().holder = std::exchange(at, edge->waiter);
  }
  std::ranges::reverse(path);
  return path;
}

// Returns the cycle in which `wait` leads from the end of `path` back to its start.
Deadlock CloseCycle(std::vector<WaitFor> path, WaitFor wait) {
  wait.holder = path.front().waiter;
  Deadlock deadlock{.key = wait.key, .holder = wait.holder, .closing = path.back()};
  deadlock.chain = std::move(path);
  deadlock.chain.push_back(std::move(wait));
  return deadlock;
}

}  // namespace

std::optional<Deadlock> DeadlockDetector::Add(Id id, std::vector<WaitFor> waits) {
  Remove(id);
  for (const WaitFor& wait : waits) {
    std::vector<Timestamp> holders;
    for (const Timestamp holder : HoldersOf(id.store, wait)) {
      if (holder != wait.waiter) holders.push_back(holder);
    }
    std::vector<WaitFor> path =
        FindPath(std::move(holders), [&](Timestamp at) { return at == wait.waiter; });
    if (!path.empty()) return CloseCycle(std::move(path), wait);
  }
  if (waits.empty() || waits_.size() >= max_waits_) return std::nullopt;
  ids_by_waiter_[waits.front().waiter].insert(id);
  waits_.emplace(id, std::move(waits));
  return std::nullopt;
}

std::vector<DeadlockDetector::Victim> DeadlockDetector::SetHolders(
    StoreId store, const std::string& key, const std::vector<Timestamp>& holders) {
  std::vector<Victim> victims;
  holders_.erase({store, key});
  if (holders.empty() || holders_.size() >= max_waits_) return victims;
  holders_[{store, key}] = holders;
  const auto waits_for_key = [&](Timestamp at) { return FindWait(at, store, key).has_value(); };
  for (const Timestamp holder : holders) {
    while (ids_by_waiter_.contains(holder)) {
      std::vector<WaitFor> path = FindPath({holder}, waits_for_key);
      if (path.empty()) break;
      const Id id = *FindWait(path.back().holder, store, key);
      victims.push_back({.id = id, .deadlock = CloseCycle(std::move(path), waits_.at(id).front())});
      Remove(id);
    }
  }
  return victims;
}

std::span<const Timestamp> DeadlockDetector::HoldersOf(StoreId store, const WaitFor& wait) const {
  if (!wait.holder.IsZero()) return {&wait.holder, 1};
  const auto found = holders_.find({store, wait.key});
  if (found == holders_.end()) return {};
  return found->second;
}

std::vector<WaitFor> DeadlockDetector::FindPath(std::vector<Timestamp> sources,
                                                const std::function<bool(Timestamp)>& is_target) {
  // The search is depth-first. `reached` maps each transaction found to the edge that led to it.
  std::map<Timestamp, const WaitFor*> reached;
  for (const Timestamp source : sources) reached.emplace(source, nullptr);
  // The holders of a key are visited once, however many of its waiters are reached.
  std::set<std::pair<StoreId, std::string_view>> visited_keys;
  std::vector<Timestamp> stack = std::move(sources);
  while (!stack.empty()) {
    const auto ids = ids_by_waiter_.find(stack.back());
    stack.pop_back();
    if (ids == ids_by_waiter_.end()) continue;
    for (const Id& id : ids->second) {
      for (const WaitFor& wait : waits_.at(id)) {
        ++edges_visited_;
        if (wait.holder.IsZero() && !visited_keys.emplace(id.store, wait.key).second) continue;
        for (const Timestamp holder : HoldersOf(id.store, wait)) {
          ++edges_visited_;
          if (!reached.emplace(holder, &wait).second) continue;
          if (is_target(holder)) return PathTo(holder, reached);
          stack.push_back(holder);
        }
      }
    }
  }
  return {};
}

std::optional<DeadlockDetector::Id> DeadlockDetector::FindWait(Timestamp waiter, StoreId store,
                                                               const std::string& key) const {
  const auto ids = ids_by_waiter_.find(waiter);
  if (ids == ids_by_waiter_.end()) return std::nullopt;
  for (const Id& id : ids->second) {
    const WaitFor& wait = waits_.at(id).front();
    if (id.store == store && wait.holder.IsZero() && wait.key == key) return id;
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
  auto key = holders_.lower_bound({store, std::string()});
  while (key != holders_.end() && key->first.first == store) key = holders_.erase(key);
}

}  // namespace rutile::txn
