#include "client/txn_error.h"

#include <utility>

#include "base/check.h"
#include "client/routing/tikv_errors.h"
#include "proto/kvrpcpb.pb.h"
#include "transport/message_text.h"
#include "transport/received_error.h"

namespace rutile::client {

std::string_view ToString(TxnCode code) {
  switch (code) {
    case TxnCode::kWriteConflict: return "write-conflict";
    case TxnCode::kAlreadyExists: return "already-exists";
    case TxnCode::kRolledBack: return "rolled-back";
    case TxnCode::kLocked: return "locked";
    case TxnCode::kUnavailable: return "unavailable";
    case TxnCode::kUndetermined: return "undetermined";
    case TxnCode::kRefused: return "refused";
    case TxnCode::kInternal: return "internal";
    case TxnCode::kDeadlock: return "deadlock";
  }
  RUTILE_UNREACHABLE();
}

std::string ToString(const TxnError& error) {
  std::string text(ToString(error.code));
  text += ": " + error.message;
  if (!error.key.empty()) text += ", key " + error.key;
  return text;
}

namespace {

TxnError ConflictError(const kvrpcpb::WriteConflict& conflict) {
  using Conflict = kvrpcpb::WriteConflict;
  switch (conflict.reason()) {
    case Conflict::SelfRolledBack:
      return {
          .code = TxnCode::kRolledBack,
          .message = "the transaction was rolled back by another client that encountered its locks",
          .key = conflict.key()};
    case Conflict::NotLockedKeyConflict:
      return {.code = TxnCode::kRolledBack,
              .message = "a lock of the transaction was removed by another client",
              .key = conflict.key()};
    default: break;
  }
  return {.code = TxnCode::kWriteConflict,
          .message = "another transaction committed after this one started",
          .key = conflict.key(),
          .conflict_start = Timestamp(conflict.conflict_ts()),
          .conflict_commit = Timestamp(conflict.conflict_commit_ts())};
}

TxnError DeadlockError(const kvrpcpb::Deadlock& deadlock) {
  std::string cycle;
  for (const auto& wait : deadlock.wait_chain()) {
    cycle += (cycle.empty() ? "" : "; ") + std::to_string(wait.txn()) + " waits for " +
             std::to_string(wait.wait_for_txn()) + " on " + wait.key();
  }
  return {.code = TxnCode::kDeadlock,
          .message = "the lock waits form a cycle: " + cycle,
          .key = deadlock.lock_key(),
          .conflict_start = Timestamp(deadlock.lock_ts())};
}

}  // namespace

TxnError ErrorOf(const kvrpcpb::KeyError& error) {
  if (error.has_conflict()) return ConflictError(error.conflict());
  if (error.has_deadlock()) return DeadlockError(error.deadlock());
  if (error.has_lock_upgrade_conflict()) {
    return {.code = TxnCode::kDeadlock,
            .message = "another holder of the shared lock is waiting to upgrade it",
            .key = error.lock_upgrade_conflict().key(),
            .conflict_start = Timestamp(error.lock_upgrade_conflict().owner_start_ts())};
  }
  if (error.has_shared_lock_lost()) {
    return {.code = TxnCode::kRolledBack,
            .message = "a lock of the transaction was removed by another client",
            .key = error.shared_lock_lost().key()};
  }
  if (error.has_already_exist()) return KeyExists(error.already_exist().key());
  if (error.has_txn_lock_not_found() || error.has_txn_not_found()) {
    return {
        .code = TxnCode::kRolledBack,
        .message = "the transaction was rolled back by another client that encountered its locks",
        .key = error.txn_lock_not_found().key()};
  }
  if (!error.retryable().empty()) {
    return {.code = TxnCode::kWriteConflict, .message = error.retryable()};
  }
  // The protocol reports the remaining fatal errors only as a string.
  if (error.abort().find("PessimisticLockNotFound") != std::string::npos ||
      error.abort().find("PessimisticLockRolledBack") != std::string::npos) {
    return {.code = TxnCode::kRolledBack, .message = error.abort()};
  }
  if (!error.abort().empty())
    return ErrorOf(
        transport::ReceivedError(Code::kFailedPrecondition, WithTikvAdvice(error.abort())));
  return {.code = TxnCode::kInternal, .message = transport::MessageLine(error)};
}

TxnError KeyExists(std::string key) {
  return {.code = TxnCode::kAlreadyExists, .message = "the key exists", .key = std::move(key)};
}

TxnError SharedWithOthers(std::string key) {
  return {.code = TxnCode::kRefused,
          .message =
              "the transaction holds a shared lock on the key and cannot write or upgrade it; lock "
              "the key exclusively to write it",
          .key = std::move(key)};
}

TxnError HeldForTooLong(std::string key) {
  return {.code = TxnCode::kLocked,
          .message = "timed out waiting for the lock of a live transaction",
          .key = std::move(key)};
}

TxnError ErrorOf(const Status& status) {
  TxnError error{.message = std::string(status.message()), .reason = status.reason()};
  switch (status.code()) {
    case Code::kUnavailable:
    case Code::kDeadlineExceeded:
    case Code::kResourceExhausted: error.code = TxnCode::kUnavailable; break;
    case Code::kInvalidArgument:
    case Code::kOutOfRange:
    case Code::kUnimplemented:
    case Code::kFailedPrecondition: error.code = TxnCode::kRefused; break;
    default: error.code = TxnCode::kInternal; break;
  }
  return error;
}

}  // namespace rutile::client
