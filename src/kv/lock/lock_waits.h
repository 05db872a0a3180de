#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/strong_id.h"
#include "base/time.h"
#include "txn/actions/outcome.h"

namespace rutile::kv {

// Identifies a request that waits for a lock. Ids increase in arrival order.
using WaitId = StrongId<struct WaitIdTag>;

// The transactions that are known to hold the lock of a key.
struct KeyHolders {
  std::vector<txn::Timestamp> starts = {};  // Their start_ts. Empty if the key is unlocked.
  bool is_open = false;                     // The lock is shared and accepts more holders.

  // Returns the holders of a lock record.
  static KeyHolders Of(const mvcc::Lock& lock);
  bool Has(txn::Timestamp start) const;
  friend bool operator==(const KeyHolders&, const KeyHolders&) = default;
};

// The lock wait queues of one store: for each key, its waiters and its current holders.
//
// When a key is released, one waiter is woken: that of the oldest transaction, and within a
// transaction the earliest. The others then wait for the next holder. While a shared lock is open,
// the next waiter is woken too, so that it can either join the lock or close it.
//
// It is a plain value and not thread-safe. No method blocks.
class LockWaits {
 public:
  struct Wait {
    std::string key = {};
    txn::Timestamp start = {};          // The start_ts of the waiting transaction.
    std::uint64_t earlier_changes = 0;  // Add() sets it to the `changes` of the queue.
  };

  // Adds a waiter, whose id must not be queued yet. `holders` replaces what was known of the key.
  void Add(WaitId id, Wait wait, KeyHolders holders);
  // Returns false if `id` is not waiting.
  bool Remove(WaitId id);
  // Returns null if `id` is not waiting.
  const Wait* Find(WaitId id) const;

  bool HasWaiters(const std::string& key) const { return queues_.contains(key); }
  KeyHolders HoldersOf(const std::string& key) const;
  // It does nothing if the key has no waiters.
  void SetHolders(const std::string& key, KeyHolders holders, Instant now);
  // Returns when SetHolders() last changed the holders during a wait, which must be queued.
  std::optional<Instant> HoldersChangedAt(WaitId id) const;
  // Returns the waiter to wake next, or nullopt if the holders block all waiters.
  std::optional<WaitId> Next(const std::string& key) const;

  std::size_t size() const { return waits_.size(); }

 private:
  struct Queue {
    KeyHolders holders = {};
    // How often SetHolders() has changed the holders, and when it last did.
    std::uint64_t changes = 0;
    Instant changed_at = {};
    // It is never empty, and ordered by start_ts and then by arrival.
    std::set<std::pair<txn::Timestamp, WaitId>> waiters = {};
  };

  std::map<WaitId, Wait> waits_;
  std::map<std::string, Queue> queues_;
};

}  // namespace rutile::kv
