#pragma once

#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "kv/txn/txn_types.h"
#include "mvcc/reader.h"
#include "mvcc/scanner.h"
#include "store/read/read_view.h"
#include "txn/concurrency_manager.h"

namespace rutile::kv {

// A scan of a transaction, in as many turns as it takes. Of one view: the engine's pairs and locks,
// and the locks in memory, each of which takes the place of what its key has in the engine.
class TxnWalk {
 public:
  explicit TxnWalk(TxnScan scan) : scan_(std::move(scan)) {}

  // Nothing: there is more, for another turn.
  std::optional<TxnReply<TxnItems>> Go(const store::ReadView& data, const mvcc::View& view,
                                       const txn::ConcurrencyManager::Locks& locks);

 private:
  // Adds what the scanner has, as far as the turn goes. False: there is more.
  Result<bool> GoOn(store::ReadTurn& turn);

  TxnScan scan_;
  std::unique_ptr<mvcc::Scanner> scanner_;  // Null: nothing is kept of an earlier turn.
  TxnItems items_;
};

// Returns the bytes that a lock holds outside of its own object. The lock of a primary key can list
// megabytes of secondary keys.
std::size_t HeapBytesOf(const mvcc::Lock& lock);

// Counts what a turn has added to its answer.
void CountItem(const mvcc::Scanner::Item& item, store::ReadTurn& turn);

// Merges the result of a lock scan with the in-memory locks that lie in the region, in key order.
// A stored lock hides the in-memory lock of the same key. The result has at most `limit` locks,
// plus any further shared locks of its last key.
std::vector<mvcc::KeyIsLocked> MergeLocks(const store::Region& region,
                                          std::vector<mvcc::KeyIsLocked> stored,
                                          const txn::ConcurrencyManager::Locks& in_memory,
                                          std::size_t limit);

}  // namespace rutile::kv
