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
    case Lock::Kind::kPessimistic:    // Not prewritten.
    case Lock::Kind::kShared: break;  // Nobody's own.
  }
  RUTILE_UNREACHABLE();
}

Status CommitKey(mvcc::Reader& reader, const CommitRequest& request, const std::string& key,
                 Outcome* outcome) {
  RUTILE_ASSIGN_OR_RETURN(const KeyLock at, KeyLock::Load(reader, key, request.start));
  const std::optional<Lock>& lock = at.own();
  if (lock && lock->kind == Lock::Kind::kPessimistic) {
    // Who commits has prewritten all that it writes: a request for this lock has come late, or one
    // to give it up was lost.
    at.Remove(&outcome->changes);
    return {};
  }
  if (!lock) {
    RUTILE_ASSIGN_OR_RETURN(const mvcc::Fate fate, reader.FateOf(key, request.start));
    if (!std::holds_alternative<mvcc::Committed>(fate)) {
      outcome->errors.emplace_back(LockNotFound{.key = key, .start = request.start});
    }
    return {};
  }
  // A pessimistic transaction has seen what was committed up to `for_update`.
  const Timestamp seen = lock->for_update.IsZero() ? Timestamp() : lock->for_update.Next();
  const Timestamp least = std::max(lock->min_commit, seen);
  if (request.commit < least) {
    outcome->errors.emplace_back(CommitTooEarly{
        .key = key, .start = request.start, .commit = request.commit, .min_commit = least});
    return {};
  }
  Write write = {
      .kind = KindOf(lock->kind), .start = request.start, .short_value = lock->short_value};
  RUTILE_RETURN_IF_ERROR(AddCommitRecord(reader, key, request.commit, std::move(write), outcome));
  at.Remove(&outcome->changes);
  return {};
}

}  // namespace

Result<Outcome> Commit(mvcc::Reader& reader, const CommitRequest& request) {
  RUTILE_RETURN_IF_ERROR(CheckKeys(request.keys, "commit"));
  if (request.commit <= request.start) {
    return Status(Code::kInvalidArgument, "commit at " + ToString(request.commit) +
                                              ", not after its start at " +
                                              ToString(request.start));
  }
  Outcome outcome;
  for (const std::string& key : request.keys) {
    RUTILE_RETURN_IF_ERROR(CommitKey(reader, request, key, &outcome));
  }
  if (!outcome.errors.empty()) outcome.changes.Clear();
  return outcome;
}

}  // namespace rutile::txn
