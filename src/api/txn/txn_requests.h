#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "kv/lock/pessimistic_locks.h"
#include "kv/lock/region_resolver.h"
#include "mvcc/reader.h"
#include "txn/actions/prewrite.h"

namespace kvrpcpb {
class Context;
class FlushRequest;
class PessimisticLockRequest;
class PrewriteRequest;
class ResolveLockRequest;
}  // namespace kvrpcpb

namespace rutile::rpc {

// Conversions of transactional requests from protobuf messages. An error means that the request is
// malformed, and is returned to the client.

// Returns the MVCC view of a read at `version`. With `needs_commit_ts`, no value is read from a
// lock, because a lock does not record its commit_ts.
Result<mvcc::View> ToView(const kvrpcpb::Context& context, std::uint64_t version,
                          bool needs_commit_ts);
Result<txn::PrewriteRequest> ToPrewrite(const kvrpcpb::PrewriteRequest& request);
Result<txn::PrewriteRequest> ToPrewrite(const kvrpcpb::FlushRequest& request);
// The result names each key once. If the request repeats a key, `positions` receives the index in
// the result of each mutation's key. Otherwise it stays empty.
Result<kv::LockRequest> ToLockRequest(const kvrpcpb::PessimisticLockRequest& request,
                                      std::vector<std::size_t>* positions);
// Returns `keys` without repetitions, in the order of their first occurrences. The Rust, Python and
// Java clients pass on the keys that an application repeats.
std::vector<std::string> DistinctKeys(std::vector<std::string> keys);
// Returns the commit_ts of each transaction to resolve, by start_ts. Zero means that it was rolled
// back.
kv::TxnStatuses ToTxnStatuses(const kvrpcpb::ResolveLockRequest& request);

}  // namespace rutile::rpc
