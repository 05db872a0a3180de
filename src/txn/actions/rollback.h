#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "mvcc/reader.h"
#include "txn/actions/outcome.h"

namespace rutile::txn {

struct RollbackRequest {
  std::vector<std::string> keys = {};
  Timestamp start_ts = {};
  // Nonzero for a Cleanup request. The rollback then fails with KeyIsLocked on a lock whose TTL has
  // not expired at this time, and on an async-commit lock, whose transaction may be committed (see
  // CheckSecondaryLocks()).
  Timestamp current_ts = {};
};

// Undoes a prewrite. It writes a rollback record at `start_ts` on every key, so that a prewrite
// that arrives later fails.
//
// Fails on a key that the transaction has committed. The general contract of Prewrite() applies.
Result<Outcome> Rollback(mvcc::Reader& reader, const RollbackRequest& request);

}  // namespace rutile::txn
