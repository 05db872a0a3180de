#pragma once

#include <functional>
#include <memory>
#include <string>

#include "base/status.h"
#include "base/time.h"
#include "client/txn/txn_core.h"
#include "client/txn_error.h"

namespace rutile::client {

// Determines the status of the client's own transaction, and makes that status final.
//
// It is needed when a prewrite of an async commit or 1PC has failed while other prewrites, or
// earlier attempts, got no response. Those may still lock the last key, which would commit the
// transaction. So the client checks as a lock resolver would: a key that is not locked by now is
// rolled back, and can then never be locked.
//
// `done` receives commit_ts. Zero means that the transaction is not committed and never will be,
// unless its own client commits the primary key. Fails if a region cannot be reached by the
// deadline, or if the transaction is so old that GC may have removed its records.
//
// Internal to this module. It runs on the executor.
void ResolveOwnTxnStatus(const std::shared_ptr<TxnCore>& core, Timestamp start_ts,
                         std::string primary, Instant deadline,
                         std::function<void(Result<Timestamp>)> done);

}  // namespace rutile::client
