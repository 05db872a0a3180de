#pragma once

#include <string>
#include <vector>

#include "base/status.h"
#include "mvcc/reader.h"
#include "txn/actions/outcome.h"

namespace rutile::txn {

struct CommitRequest {
  std::vector<std::string> keys = {};
  Timestamp start_ts = {};
  Timestamp commit_ts = {};
};

// The second phase of 2PC: replaces locks with write records at `commit_ts`. The transaction is
// committed as soon as the primary key's record is written, even if its client then dies. Any
// client may commit the other keys.
//
// Fails on a key that has no lock of this transaction, unless the key is already committed. A key
// that has only a pessimistic lock is unlocked, because nothing was to be written there. The
// general contract of Prewrite() applies.
Result<Outcome> Commit(mvcc::Reader& reader, const CommitRequest& request);

}  // namespace rutile::txn
