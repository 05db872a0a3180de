#include "txn/actions/pessimistic_lock.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "mvcc/records.h"
#include "txn/actions/key_lock.h"
#include "txn/actions/pessimistic_check.h"

namespace rutile::txn {
namespace {

using mvcc::Lock;
using mvcc::Version;
using mvcc::Write;

Status CheckRequest(const PessimisticLockRequest& request, Timestamp safe_point) {
  const auto invalid = [](const char* what) { return Status(Code::kInvalidArgument, what); };
  if (request.start_ts.IsZero()) return invalid("pessimistic lock at timestamp zero");
  if (request.primary.empty()) return invalid("pessimistic lock without a primary");
  // Below the safe point, GC may have removed the transaction's own rollback record.
  RUTILE_RETURN_IF_ERROR(mvcc::CheckSafePoint(request.start_ts, safe_point));
  if (request.for_update_ts.IsZero()) return invalid("pessimistic lock without a for_update_ts");
  if (request.lock_only_if_exists && !request.return_values) {
    return invalid("a lock of what exists only is asked for without its value");
  }
  return CheckKeys(KeysOf(request), "pessimistic lock");
}

KeyError ConflictWith(const PessimisticLockRequest& request, const std::string& key,
                      const Version& newer) {
  return WriteConflict{.key = key,
                       .primary = request.primary,
                       .start_ts = request.start_ts,
                       .conflict_start_ts = newer.write.start_ts,
                       .conflict_commit_ts = newer.commit_ts,
                       .reason = WriteConflict::Reason::kPessimisticRetry};
}

// Acquires the pessimistic lock on one key of a request. Run() checks for other holders, then for
// write conflicts, then the key's value, and finally adds the lock to the changes.
class KeyLocker {
 public:
  KeyLocker(mvcc::Reader& reader, const PessimisticLockRequest& request,
            const PessimisticLockRequest::Key& requested, const KeyLock& key_lock)
      : reader_(reader),
        request_(request),
        requested_(requested),
        key_(requested.key),
        key_lock_(key_lock) {}

  Status Run(PessimisticLockOutcome* result) {
    std::optional<KeyError> error = CheckHolders(&result->closing);
    if (!error) {
      RUTILE_ASSIGN_OR_RETURN(error, FindConflict());
    }
    if (!error) {
      RUTILE_ASSIGN_OR_RETURN(error, CheckAndLoadValue());
    }
    if (error) {
      result->outcome.errors.push_back(*std::move(error));
      return {};
    }
    AddLock(&result->outcome.changes);
    result->keys.push_back(std::move(locked_key_));
    return {};
  }

 private:
  const std::optional<Lock>& own() const { return key_lock_.own(); }
  // Returns whether the request upgrades a shared lock to an exclusive one. If the transaction's
  // lock is already prewritten, the request is merely late.
  bool IsUpgrade() const {
    return own() && key_lock_.is_shared() && !requested_.is_shared &&
           own()->kind == Lock::Kind::kPessimistic;
  }

  // Returns an error if the existing lock is incompatible with the request.
  std::optional<KeyError> CheckHolders(engine::WriteBatch* closing) const {
    if (requested_.must_hold_shared_lock && !own()) {
      return SharedLockLost{.key = key_, .start_ts = request_.start_ts};
    }
    if (const Lock* other = key_lock_.blocking_lock()) {
      const bool may_join = key_lock_.is_shared() && !other->is_closed;
      if (may_join && requested_.is_shared &&
          mvcc::EncodeLock(*other).size() < kMaxSharedLockBytes) {
        return std::nullopt;
      }
      KeyIsLocked locked{.key = key_, .lock = *other};
      if (may_join && !requested_.is_shared) locked.lock = CloseSharedLock({}, closing);
      return locked;
    }
    if (own() && !key_lock_.is_shared() && own()->kind != Lock::Kind::kPessimistic) {
      return LockTypeNotMatch{.key = key_, .start_ts = request_.start_ts};
    }
    if (!IsUpgrade() || key_lock_.shared().holders.size() == 1) return std::nullopt;
    const Timestamp upgrader = key_lock_.shared().upgrader;
    if (!upgrader.IsZero() && upgrader != request_.start_ts) {
      return LockUpgradeConflict{.key = key_, .start_ts = request_.start_ts, .owner = upgrader};
    }
    KeyIsLocked locked{.key = key_, .lock = key_lock_.shared()};
    if (upgrader.IsZero()) locked.lock = CloseSharedLock(request_.start_ts, closing);
    // An upgrade waits only for the other holders.
    std::erase_if(locked.lock.holders,
                  [&](const Lock& holder) { return holder.start_ts == request_.start_ts; });
    return locked;
  }

  // Stops new holders from joining the shared lock, and returns the updated lock.
  Lock CloseSharedLock(Timestamp upgrader, engine::WriteBatch* closing) const {
    Lock closed = key_lock_.shared();
    closed.is_closed = true;
    closed.upgrader = std::max(closed.upgrader, upgrader);
    key_lock_.Overwrite(closed, closing);
    return closed;
  }

  // Checks for a write conflict or a rollback, and sets locked_at_.
  Result<std::optional<KeyError>> FindConflict() {
    locked_at_ = request_.for_update_ts;
    if (own() && !key_lock_.is_shared() && request_.allow_lock_with_conflict) {
      // No other transaction has written the key since it was locked. It may have been locked with
      // conflict by an earlier attempt whose response was lost.
      has_conflict_ = own()->for_update_ts > locked_at_;
      if (has_conflict_) locked_at_ = own()->for_update_ts;
      return std::optional<KeyError>();
    }
    RUTILE_ASSIGN_OR_RETURN(newer_, NewestChange(reader_, key_, request_.for_update_ts));
    if (own() && key_lock_.is_shared()) {
      // While this transaction shares the lock, other holders can only commit lock records, which
      // are not conflicts. An upgraded lock must still commit above them.
      if (newer_ && IsUpgrade()) locked_at_ = newer_->commit_ts;
      newer_.reset();
      return std::optional<KeyError>();
    }
    if (newer_ && !request_.allow_lock_with_conflict) {
      return std::optional(ConflictWith(request_, key_, *newer_));
    }
    if (newer_) {
      // The request may be late, arriving after its own commit and after later commits by others.
      // It must not lock the key again, or the transaction would appear to be undecided.
      RUTILE_ASSIGN_OR_RETURN(const mvcc::TxnCommitRecord txn_record,
                              reader_.GetTxnCommitRecord(key_, request_.start_ts));
      if (std::holds_alternative<mvcc::Committed>(txn_record)) {
        return std::optional(ConflictWith(request_, key_, *newer_));
      }
      locked_at_ = newer_->commit_ts;
    }
    has_conflict_ = newer_.has_value();
    if (own()) return std::optional<KeyError>();
    RUTILE_ASSIGN_OR_RETURN(const bool rolled_back,
                            WasRolledBack(reader_, key_, request_.start_ts));
    if (!rolled_back) return std::optional<KeyError>();
    return std::optional<KeyError>(
        PessimisticLockRolledBack{.key = key_, .start_ts = request_.start_ts});
  }

  Result<std::optional<KeyError>> CheckAndLoadValue() {
    const bool wants_value = request_.return_values || has_conflict_;
    if (!wants_value && !request_.check_existence && !requested_.must_not_exist) {
      return std::optional<KeyError>();
    }
    RUTILE_ASSIGN_OR_RETURN(const std::optional<Version> version,
                            reader_.NewestVersion(key_, locked_at_));
    locked_key_.exists = version && version->write.kind == Write::Kind::kPut;
    if (has_conflict_) locked_key_.locked_with_conflict_at = locked_at_;
    if (requested_.must_not_exist && locked_key_.exists) {
      // A statement that has missed a commit is retried before it may report a duplicate.
      if (newer_ || version->commit_ts > request_.for_update_ts) {
        return std::optional(ConflictWith(request_, key_, newer_ ? *newer_ : *version));
      }
      return std::optional<KeyError>(
          AlreadyExists{.key = key_, .existing_commit_ts = version->commit_ts});
    }
    if (!locked_key_.exists && request_.lock_only_if_exists && newer_) {
      // No lock would be taken to keep the key absent, so the newer commit must be reported.
      return std::optional(ConflictWith(request_, key_, *newer_));
    }
    if (locked_key_.exists && wants_value) {
      RUTILE_ASSIGN_OR_RETURN(locked_key_.value, reader_.LoadValue(key_, version->write));
    }
    return std::optional<KeyError>();
  }

  void AddLock(engine::WriteBatch* changes) const {
    if (request_.lock_only_if_exists && !locked_key_.exists && !own()) return;
    // The shared lock is already prewritten, so this request is late.
    if (own() && own()->kind != Lock::Kind::kPessimistic) return;
    if (own() && own()->for_update_ts >= locked_at_ && !IsUpgrade()) return;
    Lock lock = {.kind = Lock::Kind::kPessimistic,
                 .primary = request_.primary,
                 .start_ts = request_.start_ts,
                 .ttl_ms = request_.ttl_ms,
                 .min_commit_ts = request_.min_commit_ts,
                 .for_update_ts = locked_at_};
    if (own()) {
      lock.ttl_ms = std::max(lock.ttl_ms, own()->ttl_ms);
      lock.min_commit_ts = std::max(lock.min_commit_ts, own()->min_commit_ts);
      lock.for_update_ts = std::max(lock.for_update_ts, own()->for_update_ts);
    }
    if (IsUpgrade()) return key_lock_.Overwrite(lock, changes);
    if (requested_.is_shared && !own()) return key_lock_.Join(std::move(lock), changes);
    key_lock_.Put(std::move(lock), changes);
  }

  mvcc::Reader& reader_;
  const PessimisticLockRequest& request_;
  const PessimisticLockRequest::Key& requested_;
  const std::string& key_;
  const KeyLock& key_lock_;
  std::optional<Version> newer_ = {};  // The newest commit above `for_update_ts`.
  Timestamp locked_at_ = {};           // The for_update_ts that the lock gets.
  bool has_conflict_ = false;  // The key is locked at a commit that the client has not seen.
  LockedKey locked_key_ = {};
};

}  // namespace

std::vector<std::string> KeysOf(const PessimisticLockRequest& request) {
  std::vector<std::string> keys;
  keys.reserve(request.keys.size());
  for (const auto& key : request.keys) keys.push_back(key.key);
  return keys;
}

Result<PessimisticLockOutcome> PessimisticLock(mvcc::Reader& reader,
                                               const PessimisticLockRequest& request) {
  RUTILE_RETURN_IF_ERROR(CheckRequest(request, reader.safe_point()));
  PessimisticLockOutcome result;
  for (const auto& key : request.keys) {
    RUTILE_ASSIGN_OR_RETURN(const KeyLock key_lock,
                            KeyLock::Load(reader, key.key, request.start_ts));
    RUTILE_RETURN_IF_ERROR(KeyLocker(reader, request, key, key_lock).Run(&result));
    if (result.outcome.errors.empty()) continue;
    result.outcome.changes.Clear();
    result.keys.clear();
    break;
  }
  return result;
}

}  // namespace rutile::txn
