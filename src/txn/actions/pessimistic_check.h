#pragma once

#include <optional>

#include "base/status.h"
#include "mvcc/reader.h"
#include "txn/actions/key_lock.h"
#include "txn/actions/outcome.h"
#include "txn/actions/prewrite.h"

namespace rutile::txn {

// Checks whether the mutation may be prewritten, according to its Mutation::Check. REQUIRES:
// `key_lock` is the lock on the mutation's key and contains no prewritten lock of this transaction.
// A duplicate of a committed request fails too. The general contract of Prewrite() applies.
Result<std::optional<KeyError>> CheckPessimistic(mvcc::Reader& reader,
                                                 const PrewriteRequest& request,
                                                 const Mutation& mutation, const KeyLock& key_lock);

// Returns whether the transaction was rolled back on the key.
Result<bool> WasRolledBack(mvcc::Reader& reader, const std::string& key, Timestamp start_ts);

// Returns the newest write record above `since` that is not a rollback.
Result<std::optional<mvcc::Version>> NewestChange(mvcc::Reader& reader, const std::string& key,
                                                  Timestamp since);

}  // namespace rutile::txn
