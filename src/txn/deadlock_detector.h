#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "txn/actions/outcome.h"

namespace rutile::txn {

// Maintains the wait-for graph of transactions and detects cycles in it. A wait that would close a
// cycle is not added, and its request must fail instead of waiting. The graph is therefore always
// acyclic.
//
// Not thread-safe. It has no clock: callers pass in the time.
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
  std::optional<Deadlock> Add(Id id, std::vector<WaitFor> waits, Instant now);
  std::optional<Deadlock> Add(Id id, const WaitFor& wait, Instant now) {
    return Add(id, std::vector<WaitFor>{wait}, now);
  }
  void Remove(Id id);
  // Removes all waits that `store` reported.
  void RemoveStore(StoreId store);
  // Removes all waits that were last reported before `cutoff`.
  void Expire(Instant cutoff);

  std::size_t size() const { return waits_.size(); }

 private:
  struct Wait {
    std::vector<WaitFor> waits = {};  // Never empty. All have the same waiter.
    Instant reported_at = {};
  };

  std::optional<Deadlock> FindCycle(const WaitFor& wait) const;
  template <class Predicate>
  void RemoveIf(Predicate predicate);

  const std::size_t max_waits_;
  std::map<Id, Wait> waits_;
  std::map<Timestamp, std::set<Id>> ids_by_waiter_;  // No set is empty.
};

}  // namespace rutile::txn
