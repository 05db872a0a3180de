#pragma once

#include <functional>
#include <memory>

#include "base/status.h"
#include "base/time.h"
#include "client/txn/txn_core.h"
#include "client/txn_error.h"

namespace kvrpcpb {
class LockInfo;
}

namespace rutile::client {

// The status of an async commit, derived from its secondary locks.
struct SecondariesStatus {
  // The highest min_commit_ts of all locks, or the commit_ts of a key that is already committed.
  // Zero means that the transaction is rolled back.
  Timestamp commit_ts = {};
  // One of the locks has fallen back to two-phase commit, so the primary key decides the
  // transaction and `commit_ts` is meaningless.
  bool is_two_phase = false;
};

// Checks the locks on all secondary keys that the `primary` lock lists. The store rolls back a key
// whose lock is missing, so that it can never be locked. Fails if a region cannot be reached by the
// deadline. Internal to this module. It runs on the executor.
void CheckSecondaries(const std::shared_ptr<TxnCore>& core, Timestamp start_ts,
                      const kvrpcpb::LockInfo& primary, Instant deadline,
                      std::function<void(Result<SecondariesStatus>)> done);

}  // namespace rutile::client
