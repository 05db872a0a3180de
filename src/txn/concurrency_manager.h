#pragma once

#include <atomic>
#include <cstddef>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/mutex.h"
#include "mvcc/reader.h"
#include "mvcc/types.h"

namespace rutile::txn {

class ConcurrencyManager;

// An RAII guard for keys that are locked in the ConcurrencyManager, which must outlive it.
class KeyLocks {
 public:
  KeyLocks() = default;
  KeyLocks(KeyLocks&& other) noexcept;
  KeyLocks& operator=(KeyLocks&& other) noexcept;
  KeyLocks(const KeyLocks&) = delete;
  KeyLocks& operator=(const KeyLocks&) = delete;
  ~KeyLocks() { Release(); }

  // Sets the min_commit_ts of all the locks, so that readers below it no longer wait.
  void SetMinCommitTs(mvcc::Timestamp min_commit_ts);
  void Release();

 private:
  friend class ConcurrencyManager;
  KeyLocks(ConcurrencyManager* manager, std::vector<std::string> keys)
      : manager_(manager), keys_(std::move(keys)) {}

  ConcurrencyManager* manager_ = nullptr;
  std::vector<std::string> keys_;
};

// Lets a store choose the commit_ts of async-commit and 1PC transactions safely: no reader may have
// read a key at or above that timestamp and missed the commit. The readers and writers of a store
// follow this protocol:
//
//   - A reader at `t` raises max_ts to `t`, then checks the in-memory locks, then takes its engine
//     snapshot.
//   - A writer locks its keys in memory, then reads max_ts and chooses a timestamp above it, then
//     proposes its changes. It releases the locks when the changes are applied.
//
// If the writer reads max_ts after the reader raised it, the writer commits above `t`. Otherwise
// its locks were in place before the reader checked. The reader then either finds them, or they are
// already released, in which case its snapshot contains the changes.
//
// Thread-safe. A reader takes no mutex while nothing is locked.
class ConcurrencyManager {
 public:
  // Locks by user key.
  using Locks = mvcc::LockMap;

  // Returns an upper bound on the timestamps of reads served here or by earlier leaders.
  mvcc::Timestamp max_ts() const { return mvcc::Timestamp(max_ts_.load()); }
  // Raises max_ts to at least `at`. kMaxTimestamp means "read the latest version" and is ignored.
  void RaiseMaxTs(mvcc::Timestamp at);

  // Raises max_ts to `view.at` and returns the in-memory locks that block the read. Call it before
  // taking the snapshot.
  Locks AdmitRead(const mvcc::View& view, std::span<const std::string> keys);
  // Like AdmitRead(), but for a key range, and returns at most the first `limit` locks. `upper` is
  // exclusive, and empty means unbounded.
  Locks AdmitScan(const mvcc::View& view, std::string_view lower, std::string_view upper,
                  std::size_t limit);

  // Locks the keys in memory. Call it before reading max_ts, with the min_commit_ts that is known
  // without max_ts. REQUIRES: none of the keys is locked, which the latches guarantee.
  [[nodiscard]] KeyLocks Lock(Locks locks);

  std::size_t locked_keys() const { return count_.load(); }

 private:
  friend class KeyLocks;
  void SetMinCommitTs(const std::vector<std::string>& keys, mvcc::Timestamp min_commit_ts);
  void Unlock(const std::vector<std::string>& keys);

  // Both are sequentially consistent. A reader writes max_ts_ and then reads count_, a writer does
  // the opposite, and at least one of them must see the other's write.
  std::atomic<std::uint64_t> max_ts_ = 0;
  std::atomic<std::size_t> count_ = 0;  // The size of locks_.

  mutable Mutex mutex_;
  Locks locks_ GUARDED_BY(mutex_);
};

}  // namespace rutile::txn
