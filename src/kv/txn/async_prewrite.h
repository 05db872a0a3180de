#pragma once

#include "base/status.h"
#include "mvcc/reader.h"
#include "txn/actions/prewrite.h"
#include "txn/concurrency_manager.h"

namespace rutile::kv {

// Prewrites an async-commit or 1PC transaction, with a commit timestamp above that of every read
// that could have missed it.
//
// It locks the keys in memory and then reads max_ts. If it chooses a commit timestamp, it moves the
// in-memory locks to `locks`, which the caller must keep until the changes are applied. If the
// prewrite fails or falls back to 2PC, it releases them.
//
// The caller must hold the latches of the keys, and max_ts must cover the reads that earlier
// leaders served (see MaxTimestampSync).
Result<txn::PrewriteOutcome> PrewriteAboveMaxTs(txn::ConcurrencyManager& concurrency,
                                                mvcc::Reader& reader,
                                                const txn::PrewriteRequest& request,
                                                txn::KeyLocks* locks);

}  // namespace rutile::kv
