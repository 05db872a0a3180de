#include "txn/actions/pessimistic_lock.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "txn/actions/key_lock.h"
#include "txn/actions/pessimistic_check.h"

namespace rutile::txn {
namespace {

using mvcc::Lock;
using mvcc::Version;
using mvcc::Write;

Status CheckRequest(const PessimisticLockRequest& request, Timestamp safe_point) {
  const auto invalid = [](const char* what) { return Status(Code::kInvalidArgument, what); };
  if (request.start.IsZero()) return invalid("pessimistic lock at timestamp zero");
  if (request.primary.empty()) return invalid("pessimistic lock without a primary");
  // Its own rollback may have been removed.
  RUTILE_RETURN_IF_ERROR(mvcc::CheckNotCollected(request.start, safe_point));
  if (request.for_update.IsZero()) return invalid("pessimistic lock without a for_update_ts");
  if (request.lock_only_if_exists && !request.return_values) {
    return invalid("a lock of what exists only is asked for without its value");
  }
  return CheckKeys(KeysOf(request), "pessimistic lock");
}

KeyError ConflictWith(const PessimisticLockRequest& request, const std::string& key,
                      const Version& newer) {
  return WriteConflict{.key = key,
                       .primary = request.primary,
                       .start = request.start,
                       .other_start = newer.write.start,
                       .other_commit = newer.commit,
                       .reason = WriteConflict::Reason::kPessimisticRetry};
}

// One key of a request, and what is found out about it.
class KeyLocker {
 public:
  // `at` is what the transaction sees of the key's lock.
  KeyLocker(mvcc::Reader& reader, const PessimisticLockRequest& request,
            const PessimisticLockRequest::Key& asked, const KeyLock& at)
      : reader_(reader), request_(request), asked_(asked), key_(asked.key), at_(at) {}

  Status Run(PessimisticLockOutcome* result) {
    std::optional<KeyError> error = FindOthers(&result->closing);
    if (!error) {
      RUTILE_ASSIGN_OR_RETURN(error, FindConflict());
    }
    if (!error) {
      RUTILE_ASSIGN_OR_RETURN(error, LookAtValue());
    }
    if (error) {
      result->outcome.errors.push_back(*std::move(error));
      return {};
    }
    AddLock(&result->outcome.changes);
    result->keys.push_back(std::move(answer_));
    return {};
  }

 private:
  const std::optional<Lock>& own() const { return at_.own(); }
  // Whether it shares the key, and asks for it alone. A request for what is prewritten comes late.
  bool Upgrades() const {
    return own() && at_.is_shared() && !asked_.is_shared && own()->kind == Lock::Kind::kPessimistic;
  }

  // Who has the key in a way that leaves no room for this one.
  std::optional<KeyError> FindOthers(engine::WriteBatch* closing) const {
    if (asked_.must_have_share && !own()) {
      return SharedLockLost{.key = key_, .start = request_.start};
    }
    if (const Lock* other = at_.in_the_way()) {
      const bool may_join = at_.is_shared() && !other->is_closed;
      if (may_join && asked_.is_shared && other->holders.size() < kMostSharers) return std::nullopt;
      KeyIsLocked locked{.key = key_, .lock = *other};
      if (may_join && !asked_.is_shared) locked.lock = Close({}, closing);
      return locked;
    }
    if (!Upgrades() || at_.shared().holders.size() == 1) return std::nullopt;
    const Timestamp upgrader = at_.shared().upgrader;
    if (!upgrader.IsZero() && upgrader != request_.start) {
      return LockUpgradeConflict{.key = key_, .start = request_.start, .owner = upgrader};
    }
    KeyIsLocked locked{.key = key_, .lock = at_.shared()};
    if (upgrader.IsZero()) locked.lock = Close(request_.start, closing);
    // It waits for the others alone.
    std::erase_if(locked.lock.holders,
                  [&](const Lock& holder) { return holder.start == request_.start; });
    return locked;
  }

  // Returns the lock as it is then.
  Lock Close(Timestamp upgrader, engine::WriteBatch* closing) const {
    Lock closed = at_.shared();
    closed.is_closed = true;
    closed.upgrader = std::max(closed.upgrader, upgrader);
    at_.PutAlone(closed, closing);
    return closed;
  }

  // Decides as of when the key is locked.
  Result<std::optional<KeyError>> FindConflict() {
    locked_at_ = request_.for_update;
    RUTILE_ASSIGN_OR_RETURN(newer_, NewestChange(reader_, key_, request_.for_update));
    if (own() && at_.is_shared()) {
      // Beside its lock the others commit that they have had theirs, and nothing else. Who has the
      // key alone from now on commits above that.
      if (newer_ && Upgrades()) locked_at_ = newer_->commit;
      newer_.reset();
      return std::optional<KeyError>();
    }
    if (newer_ && !request_.allow_lock_with_conflict) {
      return std::optional(ConflictWith(request_, key_, *newer_));
    }
    if (newer_) {
      // The request may come late, after its own commit, which others have followed. It must not
      // take the key again: who met such a lock would take the transaction for undecided.
      RUTILE_ASSIGN_OR_RETURN(const mvcc::Fate fate, reader_.FateOf(key_, request_.start));
      if (std::holds_alternative<mvcc::Committed>(fate)) {
        return std::optional(ConflictWith(request_, key_, *newer_));
      }
      locked_at_ = newer_->commit;
    }
    // What was locked with a conflict before: the answer may have been lost.
    if (own() && request_.allow_lock_with_conflict) {
      locked_at_ = std::max(locked_at_, own()->for_update);
    }
    has_conflict_ = locked_at_ > request_.for_update;
    if (own()) return std::optional<KeyError>();
    RUTILE_ASSIGN_OR_RETURN(const bool rolled_back, WasRolledBack(reader_, key_, request_.start));
    if (!rolled_back) return std::optional<KeyError>();
    return std::optional<KeyError>(LockAfterRollback{.key = key_, .start = request_.start});
  }

  Result<std::optional<KeyError>> LookAtValue() {
    const bool wants_value = request_.return_values || has_conflict_;
    if (!wants_value && !request_.check_existence && !asked_.must_not_exist) {
      return std::optional<KeyError>();
    }
    RUTILE_ASSIGN_OR_RETURN(const std::optional<Version> version,
                            reader_.NewestVersion(key_, locked_at_));
    answer_.exists = version && version->write.kind == Write::Kind::kPut;
    if (has_conflict_) {
      answer_.locked_with_conflict_at = locked_at_;
    } else if (asked_.must_not_exist && answer_.exists) {
      return std::optional<KeyError>(
          AlreadyExists{.key = key_, .existing_commit = version->commit});
    }
    if (!answer_.exists && request_.lock_only_if_exists && newer_) {
      // There would be no lock that keeps the absence true.
      return std::optional(ConflictWith(request_, key_, *newer_));
    }
    if (answer_.exists && wants_value) {
      RUTILE_ASSIGN_OR_RETURN(answer_.value, reader_.LoadValue(key_, version->write));
    }
    return std::optional<KeyError>();
  }

  void AddLock(engine::WriteBatch* changes) const {
    if (request_.lock_only_if_exists && !answer_.exists) return;
    if (own() && own()->kind != Lock::Kind::kPessimistic) return;  // Prewritten: it comes late.
    if (own() && own()->for_update >= locked_at_ && !Upgrades()) return;
    Lock lock = {.kind = Lock::Kind::kPessimistic,
                 .primary = request_.primary,
                 .start = request_.start,
                 .ttl_ms = request_.ttl_ms,
                 .min_commit = request_.min_commit,
                 .for_update = locked_at_};
    if (own()) {
      lock.ttl_ms = std::max(lock.ttl_ms, own()->ttl_ms);
      lock.min_commit = std::max(lock.min_commit, own()->min_commit);
      lock.for_update = std::max(lock.for_update, own()->for_update);
    }
    if (Upgrades()) return at_.PutAlone(lock, changes);
    if (asked_.is_shared && !own()) return at_.Join(std::move(lock), changes);
    at_.Put(std::move(lock), changes);
  }

  mvcc::Reader& reader_;
  const PessimisticLockRequest& request_;
  const PessimisticLockRequest::Key& asked_;
  const std::string& key_;
  const KeyLock& at_;
  std::optional<Version> newer_ = {};  // What was committed above `for_update`.
  Timestamp locked_at_ = {};
  bool has_conflict_ = false;  // It is locked as of a commit that its client does not know.
  LockedKey answer_ = {};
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
    RUTILE_ASSIGN_OR_RETURN(const KeyLock at, KeyLock::Load(reader, key.key, request.start));
    RUTILE_RETURN_IF_ERROR(KeyLocker(reader, request, key, at).Run(&result));
  }
  if (!result.outcome.errors.empty()) {
    result.outcome.changes.Clear();
    result.keys.clear();
  }
  return result;
}

}  // namespace rutile::txn
