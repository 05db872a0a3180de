#include "kv/bulk/txn_value_filter.h"

#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/raw/raw_value.h"
#include "mvcc/keys.h"

namespace rutile::kv {
namespace {

bool IsShapedLikeVersion(std::string_view engine_key) {
  std::string_view rest = codec::UserKey(engine_key);
  return codec::DecodeMemcomparable(&rest) && rest.size() == engine::kVersionBytes;
}

}  // namespace

Result<bool> TxnValueFilter::Matches(std::string_view engine_key, std::string_view value) {
  RUTILE_ASSIGN_OR_RETURN(const bool has_owner, HasOwner(engine_key));
  // Without a write record or a lock, it may still be a transactional value that GC left behind.
  return has_owner || (!DecodeRawValue(value).ok() && IsShapedLikeVersion(engine_key));
}

Result<bool> TxnValueFilter::HasOwner(std::string_view engine_key) {
  if (!IsShapedLikeVersion(engine_key)) return false;
  const std::string_view lock_key = engine_key.substr(0, engine_key.size() - engine::kVersionBytes);
  if (versions_ == nullptr) versions_ = snapshot_.NewVersionCursor();
  versions_->Seek(mvcc::VersionOfLockKey(lock_key, mvcc::kMaxTimestamp));
  if (versions_->Valid()) return true;
  RUTILE_RETURN_IF_ERROR(versions_->status());
  RUTILE_ASSIGN_OR_RETURN(const auto lock, snapshot_.Get(engine::ColumnFamily::kLock, lock_key));
  return lock.has_value();
}

}  // namespace rutile::kv
