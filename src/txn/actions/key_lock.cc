#include "txn/actions/key_lock.h"

#include <algorithm>
#include <utility>

#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::txn {

using engine::ColumnFamily;
using mvcc::Lock;

Result<KeyLock> KeyLock::Load(mvcc::Reader& reader, const std::string& key,
                              mvcc::Timestamp txn_start_ts) {
  KeyLock found(key);
  RUTILE_ASSIGN_OR_RETURN(std::optional<Lock> lock, reader.LoadLock(key));
  if (!lock) return found;
  if (lock->kind != Lock::Kind::kShared && lock->start_ts == txn_start_ts) {
    found.own_ = std::move(lock);
    return found;
  }
  if (const Lock* own = lock->FindByStartTs(txn_start_ts)) found.own_ = *own;
  found.other_ = std::move(lock);
  return found;
}

void KeyLock::Put(Lock lock, engine::WriteBatch* changes) const {
  if (!own_ || !is_shared()) return Overwrite(lock, changes);
  Lock shared_lock = *other_;
  const auto it = std::ranges::find(shared_lock.holders, lock.start_ts, &Lock::start_ts);
  *it = std::move(lock);
  Overwrite(shared_lock, changes);
}

void KeyLock::Overwrite(const Lock& lock, engine::WriteBatch* changes) const {
  changes->Put(ColumnFamily::kLock, mvcc::LockKey(key_), mvcc::EncodeLock(lock));
}

void KeyLock::Join(Lock lock, engine::WriteBatch* changes) const {
  Lock shared_lock = is_shared() ? *other_ : Lock{.kind = Lock::Kind::kShared};
  const auto it = std::ranges::upper_bound(shared_lock.holders, lock.start_ts, {}, &Lock::start_ts);
  shared_lock.holders.insert(it, std::move(lock));
  Overwrite(shared_lock, changes);
}

void KeyLock::Remove(engine::WriteBatch* changes) const {
  if (is_shared() && other_->holders.size() > 1) {
    Lock shared_lock = *other_;
    std::erase_if(shared_lock.holders,
                  [&](const Lock& holder) { return holder.start_ts == own_->start_ts; });
    if (shared_lock.upgrader == own_->start_ts) shared_lock.upgrader = {};
    return Overwrite(shared_lock, changes);
  }
  changes->Delete(ColumnFamily::kLock, mvcc::LockKey(key_));
}

}  // namespace rutile::txn
