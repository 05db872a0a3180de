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
  Timestamp commit_ts = {};     // Zero if the transaction was rolled back.
  bool has_named_keys = false;  // The client chose the keys; they do not come from a lock scan.
};

// Implements ResolveLock: commits or rolls back the locks of a transaction whose status is known.
// Named keys are treated exactly as by Commit() or Rollback(), so a lost lock is reported. Other
// keys without a lock of that transaction are skipped, and so are all such keys if GC may have
// removed their records. The general contract of Prewrite() applies.
Result<Outcome> Resolve(mvcc::Reader& reader, const ResolveRequest& request);

}  // namespace rutile::txn
