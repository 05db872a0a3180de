#pragma once

#include "base/ids.h"
#include "base/status.h"
#include "engine/kv_engine.h"
#include "placement/etcd/budget.h"
#include "placement/etcd/commands.h"
#include "placement/etcd/etcd_store.h"

namespace rutile::placement {

// Whether a transaction can change nothing, whatever its comparisons say. ReadTxn answers it.
bool OnlyReads(const ValueTxn& txn);
// Requires OnlyReads(txn). Fails if the transaction exceeds ValueBudget::kReadOnly.
Result<ValueOutcome> ReadTxn(const Values& values, const ValueTxn& txn);

// Charges `budget` with what applying `txn` to `values` would cost, and stops once it is exceeded.
void EstimateTxn(const Values& values, const ValueTxn& txn, ValueBudget& budget);

// Carries a command out, whole or not at all. `at` is its place in the log.
//
// `results` limits only what is read for the client. If it is exceeded afterwards, the outcome has
// no result, but the command has changed `values` exactly as it would have without a limit.
ValueOutcome ApplyTo(Values& values, const ValueCommand& command, Index at,
                     engine::WriteBatch& changes, ValueBudget& results);

}  // namespace rutile::placement
