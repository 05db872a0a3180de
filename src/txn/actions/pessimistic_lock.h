#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "mvcc/reader.h"
#include "txn/actions/outcome.h"

namespace rutile::txn {

// A shared lock of this size accepts no more holders, because every change rewrites the whole
// record in one Raft entry. Further requests wait as they would for an exclusive lock.
inline constexpr std::size_t kMaxSharedLockBytes = std::size_t{2} << 20;

struct PessimisticLockRequest {
  struct Key {
    std::string key = {};
    bool must_not_exist = false;
    // Requests a shared lock, which other shared requests may join and which blocks all writes.
    bool is_shared = false;
    // Set on the retry of an upgrade that has waited for the other holders. The request fails with
    // SharedLockLost if the transaction's shared lock is gone.
    bool must_hold_shared_lock = false;
  };
  std::vector<Key> keys = {};
  std::string primary = {};
  Timestamp start_ts = {};
  // The timestamp at which the client has read the keys. It may be below `start_ts`.
  Timestamp for_update_ts = {};
  std::uint64_t ttl_ms = 0;  // Counted from `start_ts`, as in every lock.
  Timestamp min_commit_ts = {};
  bool return_values = false;
  bool check_existence = false;
  bool lock_only_if_exists = false;  // Requires `return_values`.
  // If true, a commit above `for_update_ts` is not a conflict, and the key is locked at that
  // commit_ts instead.
  bool allow_lock_with_conflict = false;
};

// Returns the keys in request order.
std::vector<std::string> KeysOf(const PessimisticLockRequest& request);

// The result for one successfully locked key.
struct LockedKey {
  bool exists = false;  // Valid only if the request had to read the key.
  // Set if the key exists and either `return_values` is true or it was locked with conflict.
  std::optional<std::string> value = {};
  // If nonzero, the commit_ts above `for_update_ts` at which the key was locked.
  Timestamp locked_with_conflict_at = {};

  friend bool operator==(const LockedKey&, const LockedKey&) = default;
};

struct PessimisticLockOutcome {
  Outcome outcome = {};
  std::vector<LockedKey> keys = {};  // In request order. Empty if there are errors.
  // The changes to write if the request is blocked and is going to wait. They close the shared
  // locks on the keys that it wants exclusively, so that no new holder joins.
  engine::WriteBatch closing = {};
  // The lock manager sets this if the blocking lock changed hands while the request waited: the
  // time since then, at least 1. Clients do not try to resolve so young a lock.
  std::uint64_t since_holder_changed_ms = 0;
};

// Locks keys before the transaction knows what it will write, so that what it reads from them stays
// valid until it commits. Other transactions can then neither write nor lock the keys, unless all
// the locks are shared. Readers are not blocked.
//
// A holder of a shared lock can upgrade to an exclusive lock once the other holders are gone. If
// two holders try, the second fails with LockUpgradeConflict.
//
// Stops at the first key that another transaction has locked, that has a commit above
// `for_update_ts` (kPessimisticRetry), that exists but must not, or on which this transaction was
// rolled back or has prewritten. It is idempotent, except that a higher `for_update_ts` raises that
// of the lock.
//
// The general contract of Prewrite() applies.
Result<PessimisticLockOutcome> PessimisticLock(mvcc::Reader& reader,
                                               const PessimisticLockRequest& request);

}  // namespace rutile::txn
