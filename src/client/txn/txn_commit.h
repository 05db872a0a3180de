#pragma once

#include <map>
#include <memory>
#include <string>

#include "base/time.h"
#include "client/txn/held_locks.h"
#include "client/txn/txn_core.h"
#include "client/txn_client.h"
#include "client/txn_error.h"
#include "client/write_buffer.h"

namespace rutile::client {

// Describes a transaction that is to be committed.
struct CommitArgs {
  Timestamp start_ts = {};
  Instant began = {};  // The local time at which start_ts was requested.
  TransactionOptions options = {};
  // For a pessimistic transaction, this is the result of PrepareWrites().
  std::map<std::string, BufferedWrite> writes = {};
  std::shared_ptr<HeldLocks> held = {};  // Null for an optimistic transaction.
};

// Adjusts the writes of a pessimistic transaction to the keys that it has locked. An insert of a
// locked key becomes a put, or an error if the key exists. A locked key without a write gets a lock
// mutation. Writing a key whose lock is shared is an error.
TxnResult<std::map<std::string, BufferedWrite>> PrepareWrites(
    std::map<std::string, BufferedWrite> writes, const HeldLocks& held);

// Commits a transaction, which must have writes. It prewrites all keys, which already commits an
// async commit or 1PC. Otherwise it gets commit_ts from the TSO and commits the primary key, which
// decides the transaction. The remaining keys are committed in the background. A transaction that
// fails before it is decided is rolled back, also in the background.
//
// Internal to this module. It runs on the executor.
void CommitTransaction(const std::shared_ptr<TxnCore>& core, CommitArgs args,
                       TxnDone<Timestamp> done);

}  // namespace rutile::client
