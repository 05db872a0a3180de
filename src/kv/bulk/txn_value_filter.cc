#include "kv/bulk/txn_value_filter.h"

#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/raw/raw_value.h"
#include "mvcc/keys.h"

namespace rutile::kv {

Result<bool> TxnValueFilter::Matches(std::string_view engine_key, std::string_view value) {
  std::string_view rest = codec::UserKey(engine_key);
  if (!codec::DecodeMemcomparable(&rest) || rest.size() != engine::kVersionBytes) return false;
  const std::string_view lock_key = engine_key.substr(0, engine_key.size() - rest.size());
  if (versions_ == nullptr) versions_ = snapshot_.NewVersionCursor();
  versions_->Seek(mvcc::VersionOfLockKey(lock_key, mvcc::kMaxTimestamp));
  if (versions_->Valid()) return true;
  RUTILE_RETURN_IF_ERROR(versions_->status());
  RUTILE_ASSIGN_OR_RETURN(const auto lock, snapshot_.Get(engine::ColumnFamily::kLock, lock_key));
  // Without a write record or a lock, it may still be a transactional value that GC left behind.
  return lock.has_value() || !DecodeRawValue(value).ok();
}

}  // namespace rutile::kv
