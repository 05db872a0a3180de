#pragma once

#include "base/status.h"
#include "mvcc/inspect.h"
#include "mvcc/types.h"
#include "txn/actions/outcome.h"

namespace deadlock {
class WaitForEntry;
}
namespace kvrpcpb {
class KeyError;
class LockInfo;
class MvccInfo;
}  // namespace kvrpcpb

namespace rutile::rpc {

// Conversions of transaction errors and MVCC records to protobuf messages.
// docs/internals/transactions.md lists how a client handles each error.

void ToProto(const mvcc::KeyIsLocked& locked, kvrpcpb::LockInfo* out);
// Converts the raw MVCC records of a key, for the MvccGetByKey and MvccGetByStartTs debugging
// calls.
void ToProto(const mvcc::KeyRecords& records, kvrpcpb::MvccInfo* out);
void ToProto(const txn::KeyError& error, kvrpcpb::KeyError* out);
void ToProto(const txn::WaitFor& wait, deadlock::WaitForEntry* out);
// Converts a failure that a retry of the request cannot fix. kNotFound becomes `retryable`, which
// restarts the transaction, and every other status becomes `abort`.
void ToProto(const Status& status, kvrpcpb::KeyError* out);

}  // namespace rutile::rpc
