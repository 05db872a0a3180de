#include "kv/txn/async_prewrite.h"

#include <algorithm>
#include <utility>

namespace rutile::kv {
namespace {

using Locks = txn::ConcurrencyManager::Locks;

// Returns the locks that readers must see until the changes of the prewrite are applied.
Locks LocksOf(const txn::PrewriteRequest& request) {
  Locks locks;
  for (const txn::Mutation& mutation : request.mutations) {
    mvcc::Lock lock = {.primary = request.primary,
                       .start_ts = request.start_ts,
                       .ttl_ms = request.ttl_ms,
                       .txn_size = request.txn_size,
                       .min_commit_ts = std::max(request.start_ts.Next(), request.min_commit_ts),
                       .is_async_commit = request.use_async_commit && !request.try_one_pc};
    if (lock.is_async_commit && mutation.key == request.primary) {
      lock.secondaries = request.secondaries;
    }
    switch (mutation.kind) {
      case txn::Mutation::Kind::kPut:
      case txn::Mutation::Kind::kInsert: break;
      case txn::Mutation::Kind::kDelete: lock.kind = mvcc::Lock::Kind::kDelete; break;
      case txn::Mutation::Kind::kLock:
      case txn::Mutation::Kind::kSharedLock:
      case txn::Mutation::Kind::kCheckNotExists: continue;  // These do not block readers.
    }
    locks.emplace(mutation.key, std::move(lock));
  }
  return locks;
}

}  // namespace

Result<txn::PrewriteOutcome> PrewriteAboveMaxTs(txn::ConcurrencyManager& concurrency,
                                                mvcc::Reader& reader,
                                                const txn::PrewriteRequest& request,
                                                txn::KeyLocks* locks) {
  // The order is lock, read max_ts, propose. ConcurrencyManager explains why no read is missed.
  txn::KeyLocks held = concurrency.Lock(LocksOf(request));
  const mvcc::Timestamp max_ts = concurrency.max_ts();
  RUTILE_ASSIGN_OR_RETURN(txn::PrewriteOutcome result, txn::Prewrite(reader, request, max_ts));
  const mvcc::Timestamp commit = std::max(result.min_commit_ts, result.one_pc_commit_ts);
  // A 2PC transaction needs no in-memory locks: it gets its commit timestamp from the oracle later,
  // above that of every earlier read.
  if (!commit.IsZero() && !result.outcome.changes.empty()) {
    held.SetMinCommitTs(commit);
    *locks = std::move(held);
  }
  return result;
}

}  // namespace rutile::kv
