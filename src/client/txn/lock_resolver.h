#pragma once

#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "client/txn/txn_core.h"
#include "client/txn_error.h"

namespace kvrpcpb {
class LockInfo;
}

namespace rutile::client {

// A lock of another transaction that a request has encountered.
struct EncounteredLock {
  std::string key = {};
  std::string primary = {};
  Timestamp start_ts = {};
  std::uint64_t ttl_ms = 0;
  std::uint64_t txn_size = 0;  // The approximate number of keys that the transaction locks.
  bool is_pessimistic = false;
  Timestamp for_update_ts = {};  // Set only for a pessimistic lock.
};
EncounteredLock ToEncounteredLock(const kvrpcpb::LockInfo& lock);

// Lists the start_ts of the transactions that are still alive. All other locks have been resolved.
struct ResolveLocksResult {
  std::set<Timestamp> blocking = {};  // The caller must wait for these and retry.
  std::set<Timestamp> bypassed = {};  // These will commit after the read, which may ignore them.

  bool is_blocked() const { return !blocking.empty(); }
};

// Resolves `locks`. For each transaction, it checks the status at the primary key, which rolls the
// transaction back if its TTL has expired. It then commits or rolls back the locks of each finished
// transaction. If only pessimistic locks of a transaction were encountered, it removes them without
// writing rollback records.
//
// For a large transaction, it resolves all locks in the regions of `locks`, so that a reader does
// not encounter them one by one. `reader_ts` is the read timestamp, or zero for a writer. Fails if
// a region cannot be reached by the deadline.
void ResolveLocks(const std::shared_ptr<TxnCore>& core, const std::vector<EncounteredLock>& locks,
                  Timestamp reader_ts, Instant deadline,
                  std::function<void(Result<ResolveLocksResult>)> done);

}  // namespace rutile::client
