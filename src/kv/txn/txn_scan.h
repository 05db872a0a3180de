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

// Executes a transactional scan of one snapshot, over one or more time slices. It merges the
// engine's pairs and locks with the in-memory locks, each of which replaces the engine's item for
// its key.
//
// Not thread-safe.
class TxnScanner {
 public:
  explicit TxnScanner(TxnScan scan) : scan_(std::move(scan)) {}

  // Scans for one time slice. Returns nullopt if it needs another.
  std::optional<TxnReply<TxnItems>> ScanSome(const store::ReadView& data, const mvcc::View& view,
                                             const txn::ConcurrencyManager::Locks& locks);

 private:
  class Collector;

  void OpenScanner(const store::ReadView& data, const mvcc::View& view);
  // Collects items until the time slice ends. Returns whether the scan is complete.
  Result<bool> FillItems(const mvcc::View& view, const txn::ConcurrencyManager::Locks& locks,
                         store::TimeSlice& time_slice);

  TxnScan scan_;  // Its limit is reduced by the pairs that its sink has received.
  // The first time slice has a scanner of its own, because its iterators have other read options.
  std::unique_ptr<mvcc::Scanner> scanner_;
  std::unique_ptr<mvcc::Scanner::Options> remainder_;  // What the first time slice has left.
  TxnItems items_;
};

// Returns the bytes that a lock holds outside of its own object. The lock of a primary key can list
// megabytes of secondary keys.
std::size_t HeapBytesOf(const mvcc::Lock& lock);

// Charges an item of the response to the time slice and to the response's size.
void CountItem(const mvcc::Scanner::Item& item, store::TimeSlice& time_slice);

// Merges the result of a lock scan with the in-memory locks that lie in the region, in key order.
// A stored lock hides the in-memory lock of the same key. The result has at most `limit` locks,
// plus any further shared locks of its last key.
std::vector<mvcc::KeyIsLocked> MergeLocks(const store::Region& region,
                                          std::vector<mvcc::KeyIsLocked> stored,
                                          const txn::ConcurrencyManager::Locks& in_memory,
                                          std::size_t limit);

}  // namespace rutile::kv
