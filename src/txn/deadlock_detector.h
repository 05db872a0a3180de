#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "txn/actions/outcome.h"

namespace rutile::txn {

// Maintains the wait-for graph of transactions and detects cycles in it. A wait that would close a
// cycle is not added, and its request must fail instead of waiting. The graph is therefore always
// acyclic.
//
// A wait whose `holder` is zero is an edge to its key, and SetHolders() sets the edges from that
// key to its holders. A lock thus changes hands without a visit to its waiters, and a search visits
// only the transactions that the holders wait for. No transaction waits for itself.
//
// Not thread-safe.
class DeadlockDetector {
 public:
  // Identifies a wait by the store that reported it and that store's number for it.
  struct Id {
    StoreId store = {};
    std::uint64_t number = 0;

    friend auto operator<=>(const Id&, const Id&) = default;
  };

  // A wait that has been removed because it closes a cycle.
  struct Victim {
    Id id = {};
    Deadlock deadlock = {};
  };

  // Waits and keys beyond `max_waits` are not recorded, so cycles through them are not detected.
  explicit DeadlockDetector(std::size_t max_waits) : max_waits_(max_waits) {}

  // Adds a wait, or returns the deadlock that it would cause. It replaces any wait with the same
  // id. A request that names the holders of a shared lock has one element of `waits` for each.
  std::optional<Deadlock> Add(Id id, std::vector<WaitFor> waits);
  std::optional<Deadlock> Add(Id id, const WaitFor& wait) {
    return Add(id, std::vector<WaitFor>{wait});
  }
  void Remove(Id id);
  // Replaces the holders of a key on `store`, and returns the key's waits that now close a cycle.
  // The key is remembered until it has no holders.
  std::vector<Victim> SetHolders(StoreId store, const std::string& key,
                                 const std::vector<Timestamp>& holders);
  // Removes all waits and holders that `store` reported.
  void RemoveStore(StoreId store);

  std::size_t size() const { return waits_.size(); }
  // Returns the number of edges that all searches have followed.
  std::uint64_t edges_visited() const { return edges_visited_; }

 private:
  std::span<const Timestamp> HoldersOf(StoreId store, const WaitFor& wait) const;
  // Returns a path from one of `sources` to another transaction that is a target, or an empty path.
  // Its edges name their holders.
  std::vector<WaitFor> FindPath(std::vector<Timestamp> sources,
                                const std::function<bool(Timestamp)>& is_target);
  // Returns a wait of `waiter` that is an edge to the key.
  std::optional<Id> FindWait(Timestamp waiter, StoreId store, const std::string& key) const;

  const std::size_t max_waits_;
  // No vector is empty, and its elements have the same waiter.
  std::map<Id, std::vector<WaitFor>> waits_;
  std::map<Timestamp, std::set<Id>> ids_by_waiter_;                            // No set is empty.
  std::map<std::pair<StoreId, std::string>, std::vector<Timestamp>> holders_;  // None is empty.
  std::uint64_t edges_visited_ = 0;
};

}  // namespace rutile::txn
