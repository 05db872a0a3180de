#pragma once

#include <string>

#include "base/status.h"
#include "mvcc/reader.h"
#include "txn/actions/outcome.h"

namespace rutile::txn {

// Adds `write` at `commit_ts` to the changes. If a rollback record is already there, the new record
// preserves it as an overlapped rollback. Returns kCorruption if another commit is there.
// Every commit must use it, because it keeps the key's last-change hints true.
Status AddCommitRecord(mvcc::Reader& reader, const std::string& key, Timestamp commit_ts,
                       mvcc::Write write, Outcome* outcome);

}  // namespace rutile::txn
