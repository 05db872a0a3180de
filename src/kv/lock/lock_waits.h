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
#include "txn/actions/outcome.h"

namespace rutile::kv {

// One request that waits for a lock. Ids rise in the order of arrival.
using WaitId = StrongId<struct WaitIdTag>;

// Who has a key, as far as is known.
struct KeyHolders {
  std::vector<txn::Timestamp> starts = {};  // None: nobody.
  bool is_open = false;                     // Others who share it may have it, too.

  // Of a lock record.
  static KeyHolders Of(const mvcc::Lock& lock);
  bool Has(txn::Timestamp start) const;
  friend bool operator==(const KeyHolders&, const KeyHolders&) = default;
};

// Who waits for which key of one store, and who has the key. A plain value; nothing here blocks.
//
// When a key is given up, one waiter is to try: the one whose transaction is oldest, of those of
// one transaction the first to come. Whoever then has the key, the others wait for him; but while
// others may join those who have it the next one tries, to do so or to put an end to it.
class LockWaits {
 public:
  struct Wait {
    std::string key = {};
    txn::Timestamp start = {};  // Of the transaction that waits.
  };

  // Requires an id that does not wait. Returns for whom `holders` are new: the one that is added,
  // or all who wait for the key.
  std::vector<WaitId> Add(WaitId id, Wait wait, KeyHolders holders);
  // False: it does not wait.
  bool Remove(WaitId id);
  // Who waits; null for one that does not.
  const Wait* Find(WaitId id) const;

  bool HasWaiters(const std::string& key) const { return queues_.contains(key); }
  KeyHolders HoldersOf(const std::string& key) const;
  // Returns for whom they are new: nobody, or all who wait for the key.
  std::vector<WaitId> SetHolders(const std::string& key, KeyHolders holders);
  // Takes out the one that is to try, unless somebody is in the way of all.
  std::optional<WaitId> TakeNext(const std::string& key);

  std::size_t size() const { return waits_.size(); }

 private:
  struct Queue {
    KeyHolders holders = {};
    // Not empty. Oldest transactions first, then by arrival.
    std::set<std::pair<txn::Timestamp, WaitId>> waiters = {};
  };
  static std::optional<WaitId> NextOf(const Queue& queue);

  std::map<WaitId, Wait> waits_;
  std::map<std::string, Queue> queues_;
};

}  // namespace rutile::kv
