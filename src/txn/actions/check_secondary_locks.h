#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "mvcc/reader.h"
#include "txn/actions/outcome.h"

namespace rutile::txn {

struct SecondaryLocksRequest {
  std::vector<std::string> keys = {};
  Timestamp start_ts = {};
};

struct SecondaryLocksOutcome {
  Outcome outcome = {};  // Never has errors.
  // The lock of every key, in request order. Empty if some key has no lock, in which case the
  // transaction's status is decided.
  std::vector<KeyIsLocked> locks = {};
  // If `locks` is empty: the commit_ts, or zero if the transaction is rolled back.
  Timestamp commit_ts = {};
};

// Checks the secondary locks of an async-commit transaction whose primary is still locked. If a key
// has neither a lock nor a record of the transaction, its prewrite has not arrived. The key is then
// rolled back in advance, which rolls back the whole transaction.
//
// If all keys are locked, the transaction is committed at the highest min_commit_ts of the locks.
// But if one of them is not an async-commit lock, the transaction has fallen back to 2PC, and
// CheckStatus() with `force_sync_commit` decides. The general contract of Prewrite() applies.
Result<SecondaryLocksOutcome> CheckSecondaryLocks(mvcc::Reader& reader,
                                                  const SecondaryLocksRequest& request);

}  // namespace rutile::txn
