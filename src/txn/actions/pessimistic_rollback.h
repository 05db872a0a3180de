#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "mvcc/reader.h"
#include "txn/actions/outcome.h"

namespace rutile::txn {

struct PessimisticRollbackRequest {
  std::vector<std::string> keys = {};
  Timestamp start_ts = {};
  Timestamp for_update_ts = {};  // Locks with a higher for_update_ts are kept.
};

// Releases pessimistic locks, after a failed statement or for a transaction that has prewritten
// nothing. It writes no rollback record, so the keys can be locked again. Keys without such a lock
// are skipped. The general contract of Prewrite() applies.
Result<Outcome> PessimisticRollback(mvcc::Reader& reader,
                                    const PessimisticRollbackRequest& request);

}  // namespace rutile::txn
