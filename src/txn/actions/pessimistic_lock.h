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

// So many transactions may share a key: each that comes or goes writes all of them anew. The next
// one waits, as for somebody who has the key alone.
inline constexpr std::size_t kMostSharers = 256;

struct PessimisticLockRequest {
  struct Key {
    std::string key = {};
    bool must_not_exist = false;
    // Others who ask so may have the key at the same time; nobody can write it.
    bool is_shared = false;
    // The transaction had the key together with others when it asked for it alone, and has waited
    // for them since.
    bool must_have_share = false;
  };
  std::vector<Key> keys = {};
  std::string primary = {};
  Timestamp start = {};
  Timestamp for_update = {};  // As of when the client knows the keys. It may precede `start`.
  std::uint64_t ttl_ms = 0;   // After `start`, as in every lock.
  Timestamp min_commit = {};
  bool return_values = false;
  bool check_existence = false;
  bool lock_only_if_exists = false;  // Only with `return_values`.
  // A commit above `for_update` is no conflict: the key is locked as of that commit.
  bool allow_lock_with_conflict = false;
};

// Which are asked for, in the order of the request.
std::vector<std::string> KeysOf(const PessimisticLockRequest& request);

// What is told of a key that is locked.
struct LockedKey {
  bool exists = false;                     // As far as it was asked for.
  std::optional<std::string> value = {};   // Likewise; always where it was locked with conflict.
  Timestamp locked_with_conflict_at = {};  // Not zero: above `for_update`, by that commit.

  friend bool operator==(const LockedKey&, const LockedKey&) = default;
};

struct PessimisticLockOutcome {
  Outcome outcome = {};
  std::vector<LockedKey> keys = {};  // In the order of the request; empty with errors.
  // For a request that goes on to wait, though it has failed: nobody else joins those who share the
  // keys that it wants alone.
  engine::WriteBatch closing = {};
};

// Takes keys before their transaction knows what it will write, so that what it reads of them is
// still true when it commits. Nobody else can write them from then on, or lock them unless all who
// do share them; readers pass.
//
// Who shares a key can ask for it alone, and has it when the others have gone: of two who do the
// second one fails (LockUpgradeConflict).
//
// Fails on a key with another transaction's lock, with a commit above `for_update` (reason
// kPessimisticRetry), where it must not exist and does, or where this transaction was rolled back.
// Doing it again changes nothing; with a larger `for_update` a lock is raised to it.
//
// Terms as for Prewrite().
Result<PessimisticLockOutcome> PessimisticLock(mvcc::Reader& reader,
                                               const PessimisticLockRequest& request);

}  // namespace rutile::txn
