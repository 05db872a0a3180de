#pragma once

#include <optional>

#include "base/status.h"
#include "mvcc/reader.h"
#include "txn/actions/key_lock.h"
#include "txn/actions/outcome.h"
#include "txn/actions/prewrite.h"

namespace rutile::txn {

// The result of checking one key for the prewrite of a pessimistic transaction.
struct PessimisticCheck {
  // The commit_ts if this transaction has already committed the key, so the request is a duplicate.
  Timestamp committed = {};
  std::optional<KeyError> error = {};
};

// Checks whether the mutation may be prewritten, according to its Mutation::Check. REQUIRES:
// `key_lock` is the lock on the mutation's key and contains no prewritten lock of this transaction.
// The general contract of Prewrite() applies.
Result<PessimisticCheck> CheckPessimistic(mvcc::Reader& reader, const PrewriteRequest& request,
                                          const Mutation& mutation, const KeyLock& key_lock);

// Returns whether the transaction was rolled back on the key.
Result<bool> WasRolledBack(mvcc::Reader& reader, const std::string& key, Timestamp start_ts);

// Returns the newest write record above `since` that is not a rollback.
Result<std::optional<mvcc::Version>> NewestChange(mvcc::Reader& reader, const std::string& key,
                                                  Timestamp since);

}  // namespace rutile::txn
