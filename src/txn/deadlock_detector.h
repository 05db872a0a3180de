#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "base/ids.h"
#include "txn/actions/outcome.h"

namespace rutile::txn {

// Maintains the wait-for graph of transactions and detects cycles in it. A wait that would close a
// cycle is not added, and its request must fail instead of waiting. The graph is therefore always
// acyclic.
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

  // Waits beyond `max_waits` are not recorded, so cycles through them are not detected.
  explicit DeadlockDetector(std::size_t max_waits) : max_waits_(max_waits) {}

  // Adds a wait, or returns the deadlock that it would cause. It replaces any wait with the same
  // id. A request that waits for several holders of a shared lock has one element of `waits` for
  // each.
  std::optional<Deadlock> Add(Id id, std::vector<WaitFor> waits);
  std::optional<Deadlock> Add(Id id, const WaitFor& wait) {
    return Add(id, std::vector<WaitFor>{wait});
  }
  void Remove(Id id);
  // Removes all waits that `store` reported.
  void RemoveStore(StoreId store);

  std::size_t size() const { return waits_.size(); }

 private:
  std::optional<Deadlock> FindCycle(const WaitFor& wait) const;

  const std::size_t max_waits_;
  // No vector is empty, and its elements have the same waiter.
  std::map<Id, std::vector<WaitFor>> waits_;
  std::map<Timestamp, std::set<Id>> ids_by_waiter_;  // No set is empty.
};

}  // namespace rutile::txn
