#pragma once

#include <optional>
#include <string>

#include "base/status.h"
#include "engine/kv_engine.h"
#include "mvcc/reader.h"
#include "mvcc/types.h"

namespace rutile::txn {

// The lock on a key as one transaction sees it: its own, which it may have together with others, or
// what stands in its way. Changes are those of the whole record, made from what the reader shows.
class KeyLock {
 public:
  static Result<KeyLock> Load(mvcc::Reader& reader, const std::string& key,
                              mvcc::Timestamp transaction);

  // The transaction's.
  const std::optional<mvcc::Lock>& own() const { return own_; }
  // Whether others have the key together with own(), or may have.
  bool is_shared() const { return there_ && there_->kind == mvcc::Lock::Kind::kShared; }
  // Of others, where the transaction has none; null: the key is free, or its own.
  const mvcc::Lock* in_the_way() const { return own_ || !there_ ? nullptr : &*there_; }
  // Only where it is shared: the whole of it.
  const mvcc::Lock& shared() const { return *there_; }

  // Takes the place of own(), or is new on a free key.
  void Put(mvcc::Lock lock, engine::WriteBatch* changes) const;
  // Takes the place of everything.
  void PutAlone(const mvcc::Lock& lock, engine::WriteBatch* changes) const;
  // A new one beside those of others, or of the first to share the key. Requires that nobody has
  // the key for himself.
  void Join(mvcc::Lock lock, engine::WriteBatch* changes) const;
  // own() goes.
  void Remove(engine::WriteBatch* changes) const;

 private:
  explicit KeyLock(std::string key) : key_(std::move(key)) {}

  std::string key_;
  std::optional<mvcc::Lock> own_ = {};
  std::optional<mvcc::Lock> there_ = {};  // Another's, or a shared one.
};

}  // namespace rutile::txn
