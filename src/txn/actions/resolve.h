#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "mvcc/reader.h"
#include "txn/actions/outcome.h"

namespace rutile::txn {

struct ResolveRequest {
  std::vector<std::string> keys = {};
  Timestamp start_ts = {};
  Timestamp commit_ts = {};  // Zero if the transaction was rolled back.
};

// Implements ResolveLock: commits or rolls back the locks of a transaction whose status is known.
// Keys without a lock of that transaction are skipped, because another client has already resolved
// them. The general contract of Prewrite() applies.
Result<Outcome> Resolve(mvcc::Reader& reader, const ResolveRequest& request);

}  // namespace rutile::txn
