#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "mvcc/reader.h"
#include "txn/actions/outcome.h"

namespace rutile::txn {

// A transaction's operation on one key.
struct Mutation {
  enum class Kind : std::uint8_t {
    kPut,
    kInsert,  // A put of a key that must not exist.
    kDelete,
    kLock,            // Writes nothing, but conflicts as a write does.
    kSharedLock,      // Like kLock, on a key that the transaction holds a shared lock on.
    kCheckNotExists,  // Only checks that the key does not exist, and takes no lock.
  };
  Kind kind = Kind::kPut;
  std::string key = {};
  std::string value = {};  // Only for kPut and kInsert.

  // How a pessimistic transaction protects the key from others (TiKV's PessimisticAction).
  enum class Check : std::uint8_t {
    kNone,  // The key has no lock, because the lock on another key protects it.
    // The key has a pessimistic lock. If the lock is missing, it is enough that the key has not
    // changed since start_ts.
    kLocked,
    kConstraint,  // The check was deferred: the key must not have changed since start_ts.
  };
  Check check = Check::kNone;
  // For kLocked: the for_update_ts that the lock must have, if the client knows it.
  std::optional<Timestamp> expected_for_update_ts = {};
  Assertion assertion = Assertion::kNone;
};

struct PrewriteRequest {
  std::vector<Mutation> mutations = {};
  std::string primary = {};
  Timestamp start_ts = {};
  std::uint64_t ttl_ms = 0;
  std::uint64_t txn_size = 0;
  Timestamp min_commit_ts = {};
  // With async commit, the transaction is committed as soon as all its keys are prewritten.
  bool use_async_commit = false;
  // For async commit, if the primary is among the mutations: all other keys that get a lock.
  std::vector<std::string> secondaries = {};
  // The mutations are the whole transaction, so try to commit it immediately without locks (1PC).
  bool try_one_pc = false;
  // Async commit and 1PC fall back to 2PC if the commit_ts would exceed this. Zero means no limit.
  Timestamp max_commit_ts = {};
  // The latest for_update_ts of a pessimistic transaction, or zero for an optimistic one.
  Timestamp for_update_ts = {};
  // Which assertions are checked. kFast checks only keys whose newest record is read anyway, which
  // excludes keys that have their pessimistic lock and, except in a retry, keys with Check::kNone.
  // kStrict checks all.
  enum class Assertions : std::uint8_t { kOff, kFast, kStrict };
  Assertions assertions = Assertions::kOff;
  // If nonzero, the request is the flush with this number of a pipelined transaction. Such a
  // transaction prewrites while it is still running, and a later flush may overwrite a key. It is
  // always optimistic and uses 2PC.
  std::uint64_t generation = 0;
  // Stored with each put and delete. See mvcc::kSourceReplication.
  std::uint64_t source = 0;
  bool is_retry = false;  // An earlier attempt may have taken effect.
  // An optimistic transaction gives up the checks for newer commits and existing keys. It then uses
  // 2PC, because only a timestamp from the TSO is certain to follow those commits.
  bool skip_constraint_check = false;
};

struct PrewriteOutcome {
  Outcome outcome = {};
  // For async commit: the transaction commits at the highest value returned by its prewrites,
  // provided that none returns zero. Zero means that at least one key has fallen back to 2PC.
  // As in TiKV, it is also set beside 1PC and beside locks, where it has no meaning.
  Timestamp min_commit_ts = {};
  // Nonzero if the transaction was committed with 1PC. Zero despite `try_one_pc` means 2PC.
  Timestamp one_pc_commit_ts = {};
  // An existence check was reached. It is a read at start_ts, so the caller must raise max_ts.
  bool has_read = false;
};

// Returns the keys of the mutations, in order.
std::vector<std::string> KeysOf(const PrewriteRequest& request);

// The first phase of 2PC: locks the keys and stores their new values. (Peng and Dabek: "Large-scale
// incremental processing using distributed transactions and notifications", 2010.)
//
// Fails on a key that another transaction has locked, that has a commit above `start_ts`, or on
// which this transaction was rolled back. It is idempotent, even after the commit. A pessimistic
// transaction's own locks are replaced; see Mutation::Check for its conflict checks.
//
// A key with a shared lock can only be prewritten as kSharedLock, and only while the transaction is
// still a holder. Such a transaction always uses 2PC.
//
// The first error that ends the transaction is reported alone. Without one, so is the first failed
// assertion, which is a client bug however any locks are resolved. Otherwise all blocking locks are
// reported.
//
// A flush overwrites what earlier flushes of its transaction wrote, but not what later ones wrote.
//
// `max_ts` guarantees that no read of these keys above it has been served, and that such reads wait
// until the changes are applied. If it is nullopt (unknown), async commit and 1PC fall back to 2PC.
//
// General contract of all actions: an action is a pure function of what `reader` returns. The
// caller must hold the keys' latches, so that this stays valid until the changes are applied. A
// malformed request returns kInvalidArgument.
Result<PrewriteOutcome> Prewrite(mvcc::Reader& reader, const PrewriteRequest& request,
                                 std::optional<Timestamp> max_ts = std::nullopt);

}  // namespace rutile::txn
