#pragma once

#include <optional>
#include <string>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/reader.h"
#include "mvcc/types.h"

namespace rutile::txn {

// The lock record of one key from the point of view of one transaction: its own lock, which may be
// part of a shared lock, or the lock that blocks it. The mutating methods add a change of the whole
// record to a batch. They build it from the loaded state, which they do not update.
class KeyLock {
 public:
  static Result<KeyLock> Load(mvcc::Reader& reader, const std::string& key,
                              mvcc::Timestamp txn_start_ts);

  // Returns the transaction's own lock, if it has one.
  const std::optional<mvcc::Lock>& own() const { return own_; }
  // Returns whether the record is a shared lock, whether or not this transaction is a holder.
  bool is_shared() const { return other_ && other_->kind == mvcc::Lock::Kind::kShared; }
  // Returns the lock of other transactions, or null if the key is unlocked or own() is set.
  const mvcc::Lock* blocking_lock() const { return own_ || !other_ ? nullptr : &*other_; }
  // Returns the whole shared lock. REQUIRES: is_shared().
  const mvcc::Lock& shared() const { return *other_; }

  // Replaces own(), or locks an unlocked key.
  void Put(mvcc::Lock lock, engine::WriteBatch* changes) const;
  // Replaces the whole record, including any other holders.
  void Overwrite(const mvcc::Lock& lock, engine::WriteBatch* changes) const;
  // Adds a holder to the shared lock, or creates a shared lock with one holder. REQUIRES: the key
  // has no exclusive lock.
  void Join(mvcc::Lock lock, engine::WriteBatch* changes) const;
  // Removes own() and keeps any other holders.
  void Remove(engine::WriteBatch* changes) const;

 private:
  explicit KeyLock(std::string key) : key_(std::move(key)) {}

  std::string key_;
  std::optional<mvcc::Lock> own_ = {};
  std::optional<mvcc::Lock> other_ = {};  // Another transaction's lock, or a shared lock.
};

}  // namespace rutile::txn
