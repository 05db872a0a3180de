#include "txn/actions/prewrite.h"

#include <algorithm>
#include <optional>
#include <utility>
#include <variant>

#include "mvcc/keys.h"
#include "txn/actions/commit_record.h"
#include "txn/actions/key_lock.h"
#include "txn/actions/pessimistic_check.h"

namespace rutile::txn {
namespace {

using engine::ColumnFamily;
using mvcc::Lock;
using mvcc::Write;

bool HasSharedLocks(const PrewriteRequest& request) {
  return std::ranges::any_of(request.mutations, [](const Mutation& mutation) {
    return mutation.kind == Mutation::Kind::kSharedLock;
  });
}

Status CheckRequest(const PrewriteRequest& request, Timestamp safe_point) {
  if (request.start_ts.IsZero())
    return Status(Code::kInvalidArgument, "prewrite at timestamp zero");
  if (request.primary.empty()) return Status(Code::kInvalidArgument, "prewrite without a primary");
  const bool is_plain =
      request.for_update_ts.IsZero() && !request.use_async_commit && !request.try_one_pc;
  if (request.generation != 0 && !is_plain) {
    return Status(Code::kInvalidArgument,
                  "a flush of a transaction that is pessimistic or does not commit in two phases");
  }
  if (request.for_update_ts.IsZero() && HasSharedLocks(request)) {
    return Status(Code::kInvalidArgument, "an optimistic prewrite of a lock that others share");
  }
  // Below the safe point, GC may have removed conflicting commits or the transaction's own rollback
  // record.
  RUTILE_RETURN_IF_ERROR(mvcc::CheckSafePoint(request.start_ts, safe_point));
  return CheckKeys(KeysOf(request), "prewrite");
}

// The commit protocol that the prewrite uses.
struct Plan {
  enum class Kind : std::uint8_t { kTwoPhases, kAsync, kOnePhase };
  Kind kind = Kind::kTwoPhases;
  Timestamp min_commit_ts = {};  // The bound for all keys. A key's pessimistic lock may raise it.
  Timestamp one_pc_commit_ts = {};
};

// Returns the lower bound on the commit_ts that the transaction's pessimistic lock imposes: its
// min_commit_ts, which readers may rely on, and the timestamp after its for_update_ts.
Timestamp MinCommitTsOf(const KeyLock& key_lock) {
  const std::optional<Lock>& lock = key_lock.own();
  if (!lock || lock->kind != Lock::Kind::kPessimistic) return {};
  return std::max(lock->min_commit_ts, lock->for_update_ts.Next());
}

// Returns the highest such bound among the keys of the request.
Result<Timestamp> MinCommitTsFromLocks(mvcc::Reader& reader, const PrewriteRequest& request) {
  Timestamp locks_min_commit_ts;
  const bool chooses_commit = request.use_async_commit || request.try_one_pc;
  if (request.for_update_ts.IsZero() || !chooses_commit) return locks_min_commit_ts;
  for (const Mutation& mutation : request.mutations) {
    RUTILE_ASSIGN_OR_RETURN(const KeyLock key_lock,
                            KeyLock::Load(reader, mutation.key, request.start_ts));
    locks_min_commit_ts = std::max(locks_min_commit_ts, MinCommitTsOf(key_lock));
  }
  return locks_min_commit_ts;
}

// Chooses 1PC or async commit if requested and safe, and 2PC otherwise.
Plan ChoosePlan(const PrewriteRequest& request, std::optional<Timestamp> max_ts,
                Timestamp locks_min_commit_ts) {
  const Plan two_phases = {.min_commit_ts = request.min_commit_ts};
  if (!request.try_one_pc && !request.use_async_commit) return two_phases;
  // Other holders commit to the same key, so each needs a unique commit_ts from the TSO.
  if (HasSharedLocks(request) || request.skip_constraint_check) return two_phases;
  // The commit_ts must stay below kMaxTimestamp, which means "read the latest version".
  const Timestamp latest_ts = std::max(request.start_ts, request.for_update_ts);
  if (!max_ts || std::max(*max_ts, latest_ts) >= mvcc::kMaxTimestamp.Prev()) return two_phases;
  const Timestamp floor = std::max({latest_ts.Next(), request.min_commit_ts, max_ts->Next()});
  const Timestamp highest = std::max(floor, locks_min_commit_ts);
  if (!request.max_commit_ts.IsZero() && highest > request.max_commit_ts) return two_phases;
  if (!request.try_one_pc) return {.kind = Plan::Kind::kAsync, .min_commit_ts = floor};
  return {.kind = Plan::Kind::kOnePhase, .min_commit_ts = floor, .one_pc_commit_ts = highest};
}

// The result accumulated over the keys of a request.
struct Progress {
  Outcome outcome = {};
  std::optional<AssertionFailed> failed_assertion = {};  // The first one.
  const std::string* written = nullptr;  // One key that the request writes, if there is any.
  bool is_finished = false;              // The remaining keys cannot change the result.
  bool has_read = false;
  bool found_own_lock = false;
  bool has_two_phase_lock = false;  // This transaction has a 2PC lock, old or new.
  Timestamp min_commit_ts = {};     // The highest bound among the keys that have passed.
  Timestamp committed = {};  // The commit_ts if it is already committed (a duplicate request).

  void RecordLock(const Lock& own) {
    if (!own.is_async_commit) has_two_phase_lock = true;
    if (own.is_async_commit) min_commit_ts = std::max(min_commit_ts, own.min_commit_ts);
  }
};

// Records `error`, unless the transaction has already committed the key. The request is then a
// duplicate, and must not fail because of what happened after the commit.
Status AddError(mvcc::Reader& reader, const PrewriteRequest& request, const Mutation& mutation,
                KeyError error, Progress* progress) {
  // A check leaves no record, so a key that the request writes must show the commit.
  const bool is_check = mutation.kind == Mutation::Kind::kCheckNotExists;
  const std::string& key =
      is_check && progress->written != nullptr ? *progress->written : mutation.key;
  RUTILE_ASSIGN_OR_RETURN(const mvcc::TxnCommitRecord txn_record,
                          reader.GetTxnCommitRecord(key, request.start_ts));
  const auto* committed = std::get_if<mvcc::Committed>(&txn_record);
  progress->is_finished = committed != nullptr || !std::holds_alternative<KeyIsLocked>(error);
  if (progress->is_finished) progress->outcome = {};
  if (committed != nullptr) {
    progress->committed = committed->commit_ts;
  } else {
    progress->outcome.errors.push_back(std::move(error));
  }
  return {};
}

// Checks the key's write records at and above start_ts. The transaction's own commit counts as a
// conflict here, and AddError() recognizes it.
Result<std::optional<KeyError>> CheckNewer(mvcc::Reader& reader, const PrewriteRequest& request,
                                           const std::string& key) {
  const Timestamp start_ts = request.start_ts;
  for (Timestamp at = mvcc::kMaxTimestamp; at >= start_ts;) {
    RUTILE_ASSIGN_OR_RETURN(const std::optional<mvcc::Version> record,
                            reader.NewestRecord(key, at));
    if (!record || record->commit_ts < start_ts) break;
    const bool is_rollback = record->write.kind == Write::Kind::kRollback;
    WriteConflict conflict = {.key = key,
                              .primary = request.primary,
                              .start_ts = start_ts,
                              .conflict_start_ts = record->write.start_ts,
                              .conflict_commit_ts = record->commit_ts};
    if (record->commit_ts == start_ts) {
      if (!is_rollback && !record->write.has_overlapped_rollback) break;
      conflict.reason = WriteConflict::Reason::kRolledBack;
      return std::optional<KeyError>(std::move(conflict));
    }
    const bool is_checked = !request.skip_constraint_check || record->write.start_ts == start_ts;
    if (!is_rollback && is_checked) return std::optional<KeyError>(std::move(conflict));
    // Another transaction's rollback is not a conflict. This one's own would be at start_ts, so
    // continue with older records.
    at = record->commit_ts.Prev();
  }
  return std::optional<KeyError>();
}

Result<std::optional<KeyError>> CheckAbsent(mvcc::Reader& reader, const std::string& key,
                                            Timestamp start_ts) {
  RUTILE_ASSIGN_OR_RETURN(const std::optional<mvcc::Version> version,
                          reader.NewestVersion(key, start_ts));
  if (!version || version->write.kind == Write::Kind::kDelete) return std::optional<KeyError>();
  return std::optional<KeyError>(
      AlreadyExists{.key = key, .existing_commit_ts = version->commit_ts});
}

// Returns whether the mutation's assertion holds or need not be checked. Otherwise it records the
// failure in `progress`. `records_were_read` says whether the key's records were read anyway, which
// kFast depends on.
Result<bool> CheckAssertion(mvcc::Reader& reader, const PrewriteRequest& request,
                            const Mutation& mutation, bool records_were_read, Progress* progress) {
  using Assertions = PrewriteRequest::Assertions;
  if (mutation.assertion == Assertion::kNone || request.assertions == Assertions::kOff ||
      (request.assertions == Assertions::kFast && !records_were_read)) {
    return true;
  }
  RUTILE_ASSIGN_OR_RETURN(const std::optional<mvcc::Version> version,
                          reader.NewestVersion(mutation.key, mvcc::kMaxTimestamp));
  const bool exists = version && version->write.kind == Write::Kind::kPut;
  if (exists == (mutation.assertion == Assertion::kExists)) return true;
  if (!progress->failed_assertion) {
    progress->failed_assertion = {
        .key = mutation.key,
        .start_ts = request.start_ts,
        .assertion = mutation.assertion,
        .existing_start_ts = version ? version->write.start_ts : Timestamp(),
        .existing_commit_ts = version ? version->commit_ts : Timestamp()};
  }
  return false;
}

bool HasLongValue(const Lock& lock) { return lock.kind == Lock::Kind::kPut && !lock.short_value; }

// Returns the value if it is short enough to inline. Otherwise adds it to the default CF.
std::optional<std::string> StoreValue(const PrewriteRequest& request, const Mutation& mutation,
                                      Outcome* outcome) {
  if (mutation.value.size() <= mvcc::kShortValueMaxBytes) return mutation.value;
  outcome->changes.Put(ColumnFamily::kDefault, mvcc::VersionKey(mutation.key, request.start_ts),
                       mutation.value);
  return std::nullopt;
}

// Only puts and deletes record the source, because nothing else appears in a change feed.
std::uint64_t SourceOf(const PrewriteRequest& request, const Mutation& mutation) {
  const bool is_lock_only =
      mutation.kind == Mutation::Kind::kLock || mutation.kind == Mutation::Kind::kSharedLock;
  return is_lock_only ? 0 : request.source;
}

// Adds the prewrite lock. It may replace the transaction's pessimistic lock or the lock of an
// earlier flush. It then keeps that lock's TTL, which a heartbeat may have raised, and its
// min_commit_ts, which readers may rely on.
void AddLock(const PrewriteRequest& request, const Plan& plan, const Mutation& mutation,
             const KeyLock& key_lock, Progress* progress) {
  const std::optional<Lock>& replaced = key_lock.own();
  Lock lock = {.primary = request.primary,
               .start_ts = request.start_ts,
               .ttl_ms = request.ttl_ms,
               .txn_size = request.txn_size,
               .min_commit_ts = plan.min_commit_ts,
               .is_async_commit = plan.kind == Plan::Kind::kAsync,
               .for_update_ts = request.for_update_ts,
               .generation = request.generation,
               .source = SourceOf(request, mutation)};
  if (replaced) {
    lock.ttl_ms = std::max(lock.ttl_ms, replaced->ttl_ms);
    lock.min_commit_ts = std::max(lock.min_commit_ts, replaced->min_commit_ts);
    lock.for_update_ts = std::max(lock.for_update_ts, replaced->for_update_ts);
  }
  if (lock.is_async_commit) {
    lock.min_commit_ts = std::max(lock.min_commit_ts, MinCommitTsOf(key_lock));
    if (mutation.key == request.primary) lock.secondaries = request.secondaries;
  }
  switch (mutation.kind) {
    case Mutation::Kind::kCheckNotExists: return;
    case Mutation::Kind::kDelete: lock.kind = Lock::Kind::kDelete; break;
    case Mutation::Kind::kLock:
    case Mutation::Kind::kSharedLock: lock.kind = Lock::Kind::kLock; break;
    case Mutation::Kind::kPut:
    case Mutation::Kind::kInsert:
      lock.kind = Lock::Kind::kPut;
      lock.short_value = StoreValue(request, mutation, &progress->outcome);
      break;
  }
  if (replaced && HasLongValue(*replaced) && !HasLongValue(lock)) {
    progress->outcome.changes.Delete(ColumnFamily::kDefault,
                                     mvcc::VersionKey(mutation.key, request.start_ts));
  }
  progress->RecordLock(lock);
  key_lock.Put(std::move(lock), &progress->outcome.changes);
}

Status AddCommit(mvcc::Reader& reader, const PrewriteRequest& request, const Plan& plan,
                 const Mutation& mutation, Outcome* outcome) {
  Write write = {.start_ts = request.start_ts, .source = SourceOf(request, mutation)};
  switch (mutation.kind) {
    case Mutation::Kind::kCheckNotExists: return {};
    case Mutation::Kind::kDelete: write.kind = Write::Kind::kDelete; break;
    case Mutation::Kind::kLock:
    case Mutation::Kind::kSharedLock: write.kind = Write::Kind::kLock; break;
    case Mutation::Kind::kPut:
    case Mutation::Kind::kInsert:
      write.kind = Write::Kind::kPut;
      write.short_value = StoreValue(request, mutation, outcome);
      break;
  }
  return AddCommitRecord(reader, mutation.key, plan.one_pc_commit_ts, std::move(write), outcome);
}

bool MustBeAbsent(const Mutation& mutation) {
  return mutation.kind == Mutation::Kind::kInsert ||
         mutation.kind == Mutation::Kind::kCheckNotExists;
}

// Adds the lock, or with 1PC the commit record, for a key that has passed all checks.
Status AddChange(mvcc::Reader& reader, const PrewriteRequest& request, const Plan& plan,
                 const Mutation& mutation, const KeyLock& key_lock, Progress* progress) {
  if (mutation.kind == Mutation::Kind::kCheckNotExists) {
    // A check leaves no lock. A resolver must compute the same commit_ts from the locks as the
    // client does, so this value is not above any of them.
    progress->min_commit_ts =
        std::max({progress->min_commit_ts, request.min_commit_ts, request.start_ts.Next()});
    return {};
  }
  if (plan.kind != Plan::Kind::kOnePhase) {
    AddLock(request, plan, mutation, key_lock, progress);
    return {};
  }
  progress->min_commit_ts =
      std::max({progress->min_commit_ts, plan.min_commit_ts, MinCommitTsOf(key_lock)});
  if (key_lock.own()) key_lock.Remove(&progress->outcome.changes);
  return AddCommit(reader, request, plan, mutation, &progress->outcome);
}

Status PrewritePessimistic(mvcc::Reader& reader, const PrewriteRequest& request, const Plan& plan,
                           const Mutation& mutation, const KeyLock& key_lock, Progress* progress) {
  RUTILE_ASSIGN_OR_RETURN(std::optional<KeyError> error,
                          CheckPessimistic(reader, request, mutation, key_lock));
  // For a locked key, existence was checked when the lock was acquired.
  const bool is_locked = mutation.check == Mutation::Check::kLocked;
  if (!error && MustBeAbsent(mutation) && !is_locked) {
    RUTILE_ASSIGN_OR_RETURN(error, CheckAbsent(reader, mutation.key, request.for_update_ts));
  }
  if (error) return AddError(reader, request, mutation, *std::move(error), progress);
  const bool records_were_checked =
      is_locked ? !key_lock.own()
                : mutation.check == Mutation::Check::kConstraint || request.is_retry;
  RUTILE_ASSIGN_OR_RETURN(
      const bool assertion_holds,
      CheckAssertion(reader, request, mutation, records_were_checked, progress));
  if (!assertion_holds) return {};
  return AddChange(reader, request, plan, mutation, key_lock, progress);
}

// Flushes a key that an earlier flush has locked. No other transaction can have changed it since,
// and its assertion was checked by the first flush.
Status OverwriteEarlierFlush(mvcc::Reader& reader, const PrewriteRequest& request, const Plan& plan,
                             const Mutation& mutation, const KeyLock& key_lock,
                             Progress* progress) {
  const Lock& own = *key_lock.own();
  // The key is already locked, and keeps its pending value.
  if (mutation.kind == Mutation::Kind::kLock) return {};
  if (MustBeAbsent(mutation) && own.kind != Lock::Kind::kDelete) {
    std::optional<KeyError> error = AlreadyExists{.key = mutation.key};
    if (own.kind != Lock::Kind::kPut) {
      RUTILE_ASSIGN_OR_RETURN(error, CheckAbsent(reader, mutation.key, request.start_ts));
    }
    if (error) return AddError(reader, request, mutation, *std::move(error), progress);
  }
  AddLock(request, plan, mutation, key_lock, progress);
  return {};
}

Status PrewriteKey(mvcc::Reader& reader, const PrewriteRequest& request, const Plan& plan,
                   const Mutation& mutation, Progress* progress) {
  RUTILE_ASSIGN_OR_RETURN(const KeyLock key_lock,
                          KeyLock::Load(reader, mutation.key, request.start_ts));
  const std::optional<Lock>& own = key_lock.own();
  if (MustBeAbsent(mutation)) progress->has_read = true;
  if (own && key_lock.is_shared() && mutation.kind != Mutation::Kind::kSharedLock) {
    return Status(Code::kInvalidArgument,
                  "a prewrite of a key that others have locked together with its transaction: it "
                  "has to lock the key for itself first, or to leave it as it is");
  }
  if (own && own->kind != Lock::Kind::kPessimistic) {
    if (request.generation > own->generation) {
      return OverwriteEarlierFlush(reader, request, plan, mutation, key_lock, progress);
    }
    progress->found_own_lock = true;
    progress->RecordLock(*own);
    return {};
  }
  if (!request.for_update_ts.IsZero()) {
    return PrewritePessimistic(reader, request, plan, mutation, key_lock, progress);
  }
  if (own) {
    return Status(Code::kInvalidArgument,
                  "an optimistic prewrite where its transaction has a pessimistic lock");
  }
  if (const Lock* other = key_lock.blocking_lock()) {
    return AddError(reader, request, mutation, KeyIsLocked{.key = mutation.key, .lock = *other},
                    progress);
  }
  RUTILE_ASSIGN_OR_RETURN(std::optional<KeyError> error, CheckNewer(reader, request, mutation.key));
  const bool is_checked = !request.skip_constraint_check;
  if (!error && is_checked && MustBeAbsent(mutation)) {
    RUTILE_ASSIGN_OR_RETURN(error, CheckAbsent(reader, mutation.key, request.start_ts));
  }
  if (error) return AddError(reader, request, mutation, *std::move(error), progress);
  RUTILE_ASSIGN_OR_RETURN(const bool assertion_holds,
                          CheckAssertion(reader, request, mutation, is_checked, progress));
  if (!assertion_holds) return {};
  return AddChange(reader, request, plan, mutation, key_lock, progress);
}

Result<Progress> PrewriteKeys(mvcc::Reader& reader, const PrewriteRequest& request,
                              const Plan& plan) {
  Progress progress;
  for (const Mutation& mutation : request.mutations) {
    if (mutation.kind != Mutation::Kind::kCheckNotExists) progress.written = &mutation.key;
  }
  for (const Mutation& mutation : request.mutations) {
    RUTILE_RETURN_IF_ERROR(PrewriteKey(reader, request, plan, mutation, &progress));
    if (progress.is_finished) return progress;
  }
  if (progress.failed_assertion) {
    progress.outcome.errors.assign(1, *std::move(progress.failed_assertion));
    progress.is_finished = true;
  }
  return progress;
}

// Fills in the timestamps of async commit and 1PC.
void SetCommitTimestamps(const PrewriteRequest& request, const Plan& plan, const Progress& progress,
                         PrewriteOutcome* result) {
  if (progress.is_finished) {
    if (request.try_one_pc) result->one_pc_commit_ts = progress.committed;
    if (request.use_async_commit) result->min_commit_ts = progress.committed;
    return;
  }
  if (progress.has_two_phase_lock) return;
  const bool has_passed = result->outcome.errors.empty();
  if (has_passed) result->one_pc_commit_ts = plan.one_pc_commit_ts;
  // A client whose 1PC has fallen back to 2PC accepts no timestamp.
  const bool has_fallen_back = has_passed && request.try_one_pc && plan.one_pc_commit_ts.IsZero();
  if (request.use_async_commit && !has_fallen_back) result->min_commit_ts = progress.min_commit_ts;
}

}  // namespace

std::vector<std::string> KeysOf(const PrewriteRequest& request) {
  std::vector<std::string> keys;
  keys.reserve(request.mutations.size());
  for (const Mutation& mutation : request.mutations) keys.push_back(mutation.key);
  return keys;
}

Result<PrewriteOutcome> Prewrite(mvcc::Reader& reader, const PrewriteRequest& request,
                                 std::optional<Timestamp> max_ts) {
  RUTILE_RETURN_IF_ERROR(CheckRequest(request, reader.safe_point()));
  RUTILE_ASSIGN_OR_RETURN(const Timestamp locks_min_commit_ts,
                          MinCommitTsFromLocks(reader, request));
  Plan plan = ChoosePlan(request, max_ts, locks_min_commit_ts);
  RUTILE_ASSIGN_OR_RETURN(Progress progress, PrewriteKeys(reader, request, plan));
  if (plan.kind == Plan::Kind::kOnePhase && progress.found_own_lock) {
    // An earlier attempt has already fallen back to 2PC, so this one does too.
    plan = {.min_commit_ts = request.min_commit_ts};
    RUTILE_ASSIGN_OR_RETURN(progress, PrewriteKeys(reader, request, plan));
  }
  PrewriteOutcome result = {.outcome = std::move(progress.outcome), .has_read = progress.has_read};
  if (!result.outcome.errors.empty()) result.outcome.changes.Clear();
  SetCommitTimestamps(request, plan, progress, &result);
  return result;
}

}  // namespace rutile::txn
