#include "txn/actions/commit.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <variant>

#include "txn/actions/commit_record.h"
#include "txn/actions/key_lock.h"

namespace rutile::txn {
namespace {

using mvcc::Lock;
using mvcc::Write;

Write::Kind KindOf(Lock::Kind kind) {
  switch (kind) {
    case Lock::Kind::kPut: return Write::Kind::kPut;
    case Lock::Kind::kDelete: return Write::Kind::kDelete;
    case Lock::Kind::kLock: return Write::Kind::kLock;
    case Lock::Kind::kPessimistic:    // The key was not prewritten.
    case Lock::Kind::kShared: break;  // A transaction's own lock is never kShared.
  }
  RUTILE_UNREACHABLE();
}

// Replaces the transaction's lock on `key` with a commit record. It is idempotent. If the key
// cannot be committed, it adds an error to `outcome`.
Status CommitKey(mvcc::Reader& reader, const CommitRequest& request, const std::string& key,
                 Outcome* outcome) {
  RUTILE_ASSIGN_OR_RETURN(const KeyLock key_lock, KeyLock::Load(reader, key, request.start_ts));
  const std::optional<Lock>& lock = key_lock.own();
  if (lock && lock->kind == Lock::Kind::kPessimistic) {
    // A committing transaction has prewritten every key that it writes, so this pessimistic lock is
    // left over: its request arrived late, or the request to release it was lost. Remove it without
    // a commit record.
    key_lock.Remove(&outcome->changes);
    return {};
  }
  if (!lock) {
    RUTILE_ASSIGN_OR_RETURN(const mvcc::TxnCommitRecord txn_record,
                            reader.GetTxnCommitRecord(key, request.start_ts));
    if (!std::holds_alternative<mvcc::Committed>(txn_record)) {
      outcome->errors.emplace_back(LockNotFound{.key = key, .start_ts = request.start_ts});
    }
    return {};
  }
  // A pessimistic transaction has seen the commits up to `for_update_ts`, so its commit_ts must be
  // greater.
  const Timestamp above_for_update =
      lock->for_update_ts.IsZero() ? Timestamp() : lock->for_update_ts.Next();
  const Timestamp min_commit_ts = std::max(lock->min_commit_ts, above_for_update);
  if (request.commit_ts < min_commit_ts) {
    outcome->errors.emplace_back(CommitTsExpired{.key = key,
                                                 .start_ts = request.start_ts,
                                                 .commit_ts = request.commit_ts,
                                                 .min_commit_ts = min_commit_ts});
    return {};
  }
  Write write = {.kind = KindOf(lock->kind),
                 .start_ts = request.start_ts,
                 .short_value = lock->short_value,
                 .source = lock->source};
  RUTILE_RETURN_IF_ERROR(
      AddCommitRecord(reader, key, request.commit_ts, std::move(write), outcome));
  key_lock.Remove(&outcome->changes);
  return {};
}

}  // namespace

Result<Outcome> Commit(mvcc::Reader& reader, const CommitRequest& request) {
  RUTILE_RETURN_IF_ERROR(CheckKeys(request.keys, "commit"));
  if (request.commit_ts <= request.start_ts) {
    return Status(Code::kInvalidArgument, "commit at " + ToString(request.commit_ts) +
                                              ", not after its start at " +
                                              ToString(request.start_ts));
  }
  Outcome outcome;
  for (const std::string& key : request.keys) {
    RUTILE_RETURN_IF_ERROR(CommitKey(reader, request, key, &outcome));
  }
  if (!outcome.errors.empty()) outcome.changes.Clear();
  return outcome;
}

}  // namespace rutile::txn
