#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <variant>

#include "base/status.h"
#include "base/strong_id.h"

namespace kvrpcpb {
class KeyError;
}

namespace rutile::client {

// A timestamp from the TSO. The high bits are the physical part, in milliseconds since the Unix
// epoch. The low kTimestampCountBits are the logical part, a counter.
using Timestamp = StrongId<struct TxnTimestampTag>;
inline constexpr unsigned kTimestampCountBits = 18;
constexpr std::uint64_t PhysicalMillis(Timestamp timestamp) {
  return timestamp.value() >> kTimestampCountBits;
}

// Says why a transactional operation failed, and so what the caller can do. The numbers and names
// are stable.
enum class TxnCode : std::uint8_t {
  // Another transaction committed one of the keys after start_ts. Begin a new transaction.
  kWriteConflict = 1,
  // An inserted key already exists. Nothing was committed.
  kAlreadyExists = 2,
  // The transaction was too old, or its locks expired and another client rolled it back. Begin a
  // new transaction.
  kRolledBack = 3,
  // Waiting for the lock of a live transaction timed out.
  kLocked = 4,
  // A request timed out. Nothing was committed.
  kUnavailable = 5,
  // The response to the commit was lost. The commit may have happened, or may still happen.
  kUndetermined = 6,
  // The request can never succeed.
  kRefused = 7,
  // A record or response is inconsistent. Nothing was committed.
  kInternal = 8,
  // The holder of the key waits, directly or indirectly, for this transaction. Roll back.
  kDeadlock = 9,
};
// Returns the name of the code, such as "write-conflict" or "undetermined".
std::string_view ToString(TxnCode code);

// The error of a transactional operation. Programs act on `code`; `message` is for people.
struct TxnError {
  TxnCode code = TxnCode::kInternal;
  std::string message = {};
  std::string key = {};  // The key that caused the error, if any.
  // The start_ts of the other transaction, for kWriteConflict and kDeadlock.
  Timestamp conflict_start = {};
  // The commit_ts of the other transaction, for kWriteConflict. It is zero if that transaction had
  // not committed yet.
  Timestamp conflict_commit = {};
  Reason reason = Reason::kNone;  // It tells some causes of kRefused and kUnavailable apart.
};
// Formats the error as in "write-conflict: ..., key k".
std::string ToString(const TxnError& error);

// Holds either a value or an error.
template <class T>
using TxnResult = std::variant<T, TxnError>;
template <class T>
using TxnDone = std::function<void(TxnResult<T>)>;

// Returns the kAlreadyExists error for an insert of `key`.
TxnError KeyExists(std::string key);
// Returns the kRefused error for an attempt to write `key`, or to lock it exclusively, while the
// transaction holds a shared lock on it.
TxnError SharedWithOthers(std::string key);
// Returns the kLocked error for a lock wait on `key` that has timed out.
TxnError HeldForTooLong(std::string key);
// Converts the status of a request that is safe to retry or was certainly not executed.
TxnError ErrorOf(const Status& status);
// Converts a store's key error into the error of the whole transaction. It must not be a `locked`
// error.
TxnError ErrorOf(const kvrpcpb::KeyError& error);

}  // namespace rutile::client
