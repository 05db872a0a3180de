#include "txn/actions/key_lock.h"

#include <algorithm>
#include <utility>

#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::txn {

using engine::Family;
using mvcc::Lock;

Result<KeyLock> KeyLock::Load(mvcc::Reader& reader, const std::string& key,
                              mvcc::Timestamp transaction) {
  KeyLock found(key);
  RUTILE_ASSIGN_OR_RETURN(std::optional<Lock> lock, reader.LoadLock(key));
  if (!lock) return found;
  if (lock->kind != Lock::Kind::kShared && lock->start == transaction) {
    found.own_ = std::move(lock);
    return found;
  }
  if (const Lock* own = lock->Of(transaction)) found.own_ = *own;
  found.there_ = std::move(lock);
  return found;
}

void KeyLock::Put(Lock lock, engine::WriteBatch* changes) const {
  if (!own_ || !is_shared()) return PutAlone(lock, changes);
  Lock all = *there_;
  const auto place = std::ranges::find(all.holders, lock.start, &Lock::start);
  *place = std::move(lock);
  PutAlone(all, changes);
}

void KeyLock::PutAlone(const Lock& lock, engine::WriteBatch* changes) const {
  changes->Put(Family::kLock, mvcc::LockKey(key_), mvcc::EncodeLock(lock));
}

void KeyLock::Join(Lock lock, engine::WriteBatch* changes) const {
  Lock all = is_shared() ? *there_ : Lock{.kind = Lock::Kind::kShared};
  const auto place = std::ranges::upper_bound(all.holders, lock.start, {}, &Lock::start);
  all.holders.insert(place, std::move(lock));
  PutAlone(all, changes);
}

void KeyLock::Remove(engine::WriteBatch* changes) const {
  if (is_shared() && there_->holders.size() > 1) {
    Lock all = *there_;
    std::erase_if(all.holders, [&](const Lock& holder) { return holder.start == own_->start; });
    if (all.upgrader == own_->start) all.upgrader = {};
    return PutAlone(all, changes);
  }
  changes->Delete(Family::kLock, mvcc::LockKey(key_));
}

}  // namespace rutile::txn
