#pragma once

#include "base/ids.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "placement/etcd/budget.h"
#include "placement/etcd/commands.h"
#include "placement/etcd/etcd_store.h"

namespace rutile::placement {

// Returns whether neither branch of the transaction writes. ReadTxn() can serve such a transaction
// without a log entry.
bool IsReadOnly(const EtcdTxn& txn);
// Runs a read-only transaction. Fails if it exceeds EtcdBudget::kReadOnly. REQUIRES:
// IsReadOnly(txn).
Result<EtcdOutcome> ReadTxn(const EtcdStore& etcd, const EtcdTxn& txn);

// Charges `budget` with the cost of applying `txn` to `etcd`, and stops once it is exceeded.
void EstimateTxn(const EtcdStore& etcd, const EtcdTxn& txn, EtcdBudget& budget);

// Applies the command of the log entry at `log_index` atomically, and adds its writes to `changes`.
//
// `results` limits only what is read for the client. If it is exceeded afterwards, the outcome has
// no result, but the command has changed `etcd` exactly as it would have without a limit.
EtcdOutcome ApplyEtcdCommand(EtcdStore& etcd, const EtcdCommand& command, Index log_index,
                             engine::WriteBatch& changes, EtcdBudget& results);

}  // namespace rutile::placement
