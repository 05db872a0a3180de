#include "kv/txn/txn_commands.h"

#include <algorithm>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "base/diagnostics/probe.h"
#include "kv/txn/async_prewrite.h"
#include "kv/txn/lockable_key.h"
#include "store/busy_backoff.h"

namespace rutile::kv {
namespace {

txn::Outcome& OutcomeOf(txn::Outcome& outcome) { return outcome; }
template <class T>
txn::Outcome& OutcomeOf(T& result) {
  return result.outcome;
}

// Returns every key that the action reads or writes.
template <class Request>
std::vector<std::string> KeysOf(const Request& request) {
  if constexpr (requires { request.mutations; }) {
    return txn::KeysOf(request);
  } else if constexpr (requires { request.keys; }) {
    return request.keys;
  } else {
    return {request.primary};
  }
}

Status CheckLockableKeys(const std::vector<std::string>& keys) {
  for (const std::string& key : keys) RUTILE_RETURN_IF_ERROR(CheckLockableKey(key));
  return {};
}

// Replaces `reply` with Undetermined if GC may have removed the records of an earlier attempt. The
// client must not conclude that this attempt failed.
template <class T>
TxnReply<T> UndeterminedIfCollected(const char* what, bool may_be_collected, TxnReply<T> reply) {
  RUTILE_SOMETIMES(may_be_collected,
                   "store: GC has made the outcome of a retried command undetermined");
  if (!may_be_collected) return reply;
  return store::RegionError(store::Undetermined{
      .reason = std::string(what) + " may have been attempted before, and GC may have removed "
                                    "its records because they are below the safe point"});
}

bool IsCommitted(const KnownTxnStatus& status) { return status && !status->IsZero(); }

txn::Outcome CommittedOutcome(const std::string& key, mvcc::Timestamp commit_ts) {
  txn::Outcome outcome;
  outcome.errors.emplace_back(txn::AlreadyCommitted{.key = key, .commit_ts = commit_ts});
  return outcome;
}

}  // namespace

TxnCommands::TxnCommands(const Deps& deps, const TxnScheduler::Options& scheduler_options,
                         const PessimisticLocks::Options& lock_options)
    : store_(deps.store),
      validator_(deps.validator),
      concurrency_(deps.concurrency),
      verifier_(deps.store, deps.ts_limit),
      sync_(std::make_shared<MaxTimestampSync>(deps.store, deps.concurrency,
                                               deps.ts_limit.ObservedSource())),
      scheduler_(deps.store, deps.executor, scheduler_options),
      locks_(std::make_shared<PessimisticLocks>(deps.store, scheduler_, deps.concurrency,
                                                deps.executor, lock_options)) {
  store_.Watch(locks_);
  store_.Watch(sync_);
}

template <class T, class Request, class F>
void TxnCommands::Schedule(const store::RequestHeader& header, Request request, F act,
                           TxnDone<T> done) {
  std::vector<std::string> keys = KeysOf(request);
  constexpr bool kIsPrewrite = std::is_same_v<Request, txn::PrewriteRequest>;
  if (Status status = kIsPrewrite ? validator_.CheckKeys(keys) : CheckLockableKeys(keys);
      !status.ok()) {
    return done(std::move(status));
  }
  struct Execution {
    T result = {};
    std::vector<PessimisticLocks::LockChange> lock_changes = {};  // These wake lock waiters.
  };
  const auto execution = std::make_shared<Execution>();
  // Every command except a prewrite helps to finish a transaction, so it may use the
  // reserves of the disk and of the queues.
  // NOLINTNEXTLINE(performance-unnecessary-copy-initialization): the next lines change it.
  store::RequestHeader with_reserve = header;
  if constexpr (!kIsPrewrite) {
    with_reserve.uses_reserve = true;
    with_reserve.context.requester.level = admission::Level::kHigh;
  }
  scheduler_.Run(
      with_reserve, std::move(keys),
      [this, execution, act = std::move(act),
       request = std::move(request)](mvcc::Reader& reader) -> Result<TxnScheduler::Plan> {
        TxnScheduler::Plan plan;
        RUTILE_ASSIGN_OR_RETURN(execution->result, act(reader, request, &plan.locks));
        plan.changes = std::exchange(OutcomeOf(execution->result).changes, {});
        execution->lock_changes = locks_->FindLockChanges(plan.changes);
        plan.may_stay_in_memory = std::is_same_v<Request, txn::PessimisticRollbackRequest>;
        return plan;
      },
      [execution, done = std::move(done)](TxnScheduler::Completion completion) mutable {
        if (auto* error = std::get_if<store::RegionError>(&completion))
          return done(std::move(*error));
        if (auto* status = std::get_if<Status>(&completion)) return done(std::move(*status));
        done(std::move(execution->result));
      },
      {.finished = [this, execution] { locks_->NotifyWaiters(execution->lock_changes); }});
}

template <class T, class Request>
void TxnCommands::Schedule(const store::RequestHeader& header, Request request,
                           Action<T, Request> act, TxnDone<T> done) {
  Schedule<T>(
      header, std::move(request),
      [act](mvcc::Reader& reader, const Request& original, txn::KeyLocks*) {
        return act(reader, original);
      },
      std::move(done));
}

template <class T, class Request, class Retry>
void TxnCommands::ScheduleGuarded(const store::RequestHeader& header, Request request,
                                  Action<T, Request> act, const StatusGuard& guard, TxnDone<T> done,
                                  Retry retry) {
  if (!status_source_ || (!guard.covers_async_commit && !guard.covers_secondaries)) {
    return Schedule(header, std::move(request), act, std::move(done));
  }
  struct Attempt {
    store::RequestHeader header;
    std::optional<TxnStatusQuery> query = {};
    Request postponed = {};  // It is set together with `query`.
  };
  const auto attempt = std::make_shared<Attempt>(Attempt{.header = header});
  auto check = [attempt, act, guard](mvcc::Reader& reader, const Request& original,
                                     txn::KeyLocks*) -> Result<T> {
    RUTILE_ASSIGN_OR_RETURN(
        attempt->query, RequiredStatusQuery(reader, KeysOf(original), original.start_ts, guard));
    if (!attempt->query) return act(reader, original);
    attempt->postponed = original;
    return T();
  };
  // The latches are free during the query, which may need them.
  TxnDone<T> on_checked = [this, attempt, retry,
                           done = std::move(done)](TxnReply<T> reply) mutable {
    if (!attempt->query || !std::holds_alternative<T>(reply)) return done(std::move(reply));
    status_source_(*attempt->query, [attempt, retry, finish = std::move(done)](
                                        const Result<KnownTxnStatus>& status) mutable {
      if (status.ok()) {
        return retry(attempt->header, std::move(attempt->postponed), status.value(),
                     std::move(finish));
      }
      finish(store::RegionError(
          store::ServerIsBusy{.reason = "transaction " + ToString(attempt->query->start_ts) +
                                        " may be committed, and its status is unavailable: " +
                                        std::string(status.status().message()),
                              .backoff = store::kBusyBackoff,
                              .estimated_wait = store::kBusyBackoff}));
    });
  };
  Schedule<T>(header, std::move(request), std::move(check), std::move(on_checked));
}

template <class T>
void TxnCommands::CommitAndReply(const store::RequestHeader& header, const std::string& key,
                                 mvcc::Timestamp start_ts, mvcc::Timestamp commit_ts, T result,
                                 TxnDone<T> done) {
  Schedule<T>(
      header, txn::ResolveRequest{.keys = {key}, .start_ts = start_ts, .commit_ts = commit_ts},
      [result = std::move(result)](mvcc::Reader& reader, const txn::ResolveRequest& request,
                                   txn::KeyLocks*) -> Result<T> {
        RUTILE_ASSIGN_OR_RETURN(txn::Outcome commit, txn::Resolve(reader, request));
        T reply = result;
        OutcomeOf(reply).changes = std::move(commit.changes);
        return reply;
      },
      std::move(done));
}

void TxnCommands::Prewrite(const store::RequestHeader& header, txn::PrewriteRequest request,
                           TxnDone<txn::PrewriteOutcome> done) {
  for (const txn::Mutation& mutation : request.mutations) {
    if (Status status = validator_.CheckValue(mutation.value); !status.ok()) {
      return done(std::move(status));
    }
  }
  const mvcc::Timestamp highest =
      std::max(HighestTimestamp({request.start_ts, request.for_update_ts}), request.min_commit_ts);
  if (!verifier_.Allows(highest)) {
    return verifier_.VerifyAndRetry(highest, std::move(done), this, &TxnCommands::Prewrite, header,
                                    std::move(request));
  }
  const bool chooses_commit = request.use_async_commit || request.try_one_pc;
  // With async commit or 1PC, an earlier attempt may have committed the transaction. See Commit().
  const bool may_be_committed = chooses_commit && header.is_retry;
  struct Attempt {
    store::RequestHeader header;
    bool may_be_collected = false;
    std::unique_ptr<txn::PrewriteRequest> postponed = {};  // Set if max_ts is not synced yet.
  };
  const auto attempt = std::make_shared<Attempt>(Attempt{.header = header});
  Schedule<txn::PrewriteOutcome>(
      header, std::move(request),
      [this, chooses_commit, may_be_committed, attempt](
          mvcc::Reader& reader, const txn::PrewriteRequest& original,
          txn::KeyLocks* locks) -> Result<txn::PrewriteOutcome> {
        // A fallback to 2PC would be safe, but TiKV has none here, and its Rust client would report
        // the unfinished transaction as committed.
        if (chooses_commit && !CanChooseCommitTs(attempt->header.region)) {
          attempt->postponed = std::make_unique<txn::PrewriteRequest>(original);
          return txn::PrewriteOutcome();
        }
        attempt->may_be_collected =
            may_be_committed && !mvcc::CheckSafePoint(original.start_ts, reader.safe_point()).ok();
        Result<txn::PrewriteOutcome> result =
            chooses_commit ? PrewriteAboveMaxTs(concurrency_, reader, original, locks)
                           : txn::Prewrite(reader, original);
        // The latches still keep writers out, so max_ts may be raised after the read.
        if (result.ok() && result.value().has_read) concurrency_.RaiseMaxTs(original.start_ts);
        return result;
      },
      [this, attempt, done = std::move(done)](TxnReply<txn::PrewriteOutcome> reply) mutable {
        if (!attempt->postponed) {
          return done(
              UndeterminedIfCollected("the prewrite", attempt->may_be_collected, std::move(reply)));
        }
        sync_->Sync(attempt->header.region,
                    verifier_.MakeRetry(std::move(done), this, &TxnCommands::Prewrite,
                                        attempt->header, std::move(*attempt->postponed)));
      });
}

bool TxnCommands::CanChooseCommitTs(RegionId region) {
  // If the term has changed since the command took its snapshot, the command proposes nothing.
  const std::optional<store::LeaseState> lease_state = store_.GetLeaseState(region);
  const bool is_synced = lease_state && lease_state->is_leader && sync_->EnsureSynced(*lease_state);
  RUTILE_SOMETIMES(!is_synced, "store: a prewrite on a new leader waits until max_ts is synced");
  return is_synced;
}

void TxnCommands::PessimisticLock(const store::RequestHeader& header, LockRequest request,
                                  TxnDone<txn::PessimisticLockOutcome> done) {
  for (const auto& key : request.lock.keys) {
    if (Status status = validator_.CheckKey(key.key); !status.ok()) return done(std::move(status));
  }
  const txn::PessimisticLockRequest& lock = request.lock;
  const mvcc::Timestamp highest =
      std::max(HighestTimestamp({lock.start_ts, lock.for_update_ts}), lock.min_commit_ts);
  if (!verifier_.Allows(highest)) {
    return verifier_.VerifyAndRetry(highest, std::move(done), this, &TxnCommands::PessimisticLock,
                                    header, std::move(request));
  }
  locks_->Lock(header, std::move(request), std::move(done));
}

void TxnCommands::PessimisticRollback(const store::RequestHeader& header,
                                      txn::PessimisticRollbackRequest request,
                                      TxnDone<txn::Outcome> done) {
  Schedule(header, std::move(request), txn::PessimisticRollback, std::move(done));
}

void TxnCommands::Commit(const store::RequestHeader& header, txn::CommitRequest request,
                         TxnDone<txn::Outcome> done) {
  if (const mvcc::Timestamp commit = request.commit_ts; !verifier_.Allows(commit)) {
    return verifier_.VerifyAndRetry(commit, std::move(done), this, &TxnCommands::Commit, header,
                                    std::move(request));
  }
  // An earlier attempt may have committed, and GC may have removed its record since, because it was
  // a deletion or was overwritten. The outcome is then unknown.
  const auto may_be_collected = std::make_shared<bool>(false);
  Schedule<txn::Outcome>(
      header, std::move(request),
      [may_be_collected](mvcc::Reader& reader, const txn::CommitRequest& original,
                         txn::KeyLocks*) -> Result<txn::Outcome> {
        RUTILE_ASSIGN_OR_RETURN(txn::Outcome outcome, txn::Commit(reader, original));
        *may_be_collected = original.commit_ts <= reader.safe_point() &&
                            std::ranges::any_of(outcome.errors, [](const txn::KeyError& error) {
                              return std::holds_alternative<txn::LockNotFound>(error);
                            });
        return outcome;
      },
      [may_be_collected, done = std::move(done)](TxnReply<txn::Outcome> reply) mutable {
        done(UndeterminedIfCollected("the commit", *may_be_collected, std::move(reply)));
      });
}

void TxnCommands::Rollback(const store::RequestHeader& header, txn::RollbackRequest request,
                           TxnDone<txn::Outcome> done) {
  // A client knows better than the locks whether its own async commit has failed, because a check
  // that takes no lock may have. It may not know that its commit of the primary has succeeded.
  ScheduleGuarded(header, std::move(request), txn::Rollback, {.covers_secondaries = true},
                  std::move(done),
                  [this](const store::RequestHeader& same, txn::RollbackRequest rollback,
                         const KnownTxnStatus& status, TxnDone<txn::Outcome> finish) {
                    if (IsCommitted(status)) {
                      return finish(CommittedOutcome(rollback.keys.front(), *status));
                    }
                    Schedule(same, std::move(rollback), txn::Rollback, std::move(finish));
                  });
}

void TxnCommands::Cleanup(const store::RequestHeader& header, txn::RollbackRequest request,
                          TxnDone<txn::Outcome> done) {
  const mvcc::Timestamp highest = HighestTimestamp({request.start_ts});
  if (!verifier_.Allows(highest)) {
    return verifier_.VerifyAndRetry(highest, std::move(done), this, &TxnCommands::Cleanup, header,
                                    std::move(request));
  }
  concurrency_.RaiseMaxTs(highest);
  const StatusGuard guard{.covers_async_commit = true,
                          .covers_secondaries = true,
                          .expired_at = request.current_ts,
                          .level = TxnStatusQuery::Level::kAbort};
  ScheduleGuarded(header, std::move(request), txn::Rollback, guard, std::move(done),
                  [this](const store::RequestHeader& same, txn::RollbackRequest rollback,
                         const KnownTxnStatus& status, TxnDone<txn::Outcome> finish) {
                    if (IsCommitted(status)) {
                      const std::string& key = rollback.keys.front();
                      return CommitAndReply(same, key, rollback.start_ts, *status,
                                            CommittedOutcome(key, *status), std::move(finish));
                    }
                    rollback.current_ts = {};  // The guard has checked the TTL.
                    Schedule(same, std::move(rollback), txn::Rollback, std::move(finish));
                  });
}

void TxnCommands::Resolve(const store::RequestHeader& header, txn::ResolveRequest request,
                          TxnDone<txn::Outcome> done) {
  // The Rust client's GC, which names no keys, also commits async commits wrongly: it overlooks the
  // min_commit_ts of the primary lock, and any secondary lock that is missing.
  using Level = TxnStatusQuery::Level;
  const bool rolls_back = request.commit_ts.IsZero();
  const StatusGuard guard{.covers_async_commit = rolls_back || !request.has_named_keys,
                          .covers_secondaries = rolls_back,
                          .level = rolls_back ? Level::kAbort : Level::kDecide};
  ScheduleGuarded(header, std::move(request), txn::Resolve, guard, std::move(done),
                  [this](const store::RequestHeader& same, txn::ResolveRequest resolve,
                         const KnownTxnStatus& status, TxnDone<txn::Outcome> finish) {
                    if (status && *status != resolve.commit_ts) {
                      RUTILE_SOMETIMES(IsCommitted(status), "store: a resolver is overruled");
                      resolve.commit_ts = *status;
                      resolve.has_named_keys = false;  // Some may not be in the transaction.
                    }
                    Schedule(same, std::move(resolve), txn::Resolve, std::move(finish));
                  });
}

void TxnCommands::CheckStatus(const store::RequestHeader& header, txn::StatusRequest request,
                              TxnDone<txn::StatusOutcome> done) {
  const mvcc::Timestamp highest =
      HighestTimestamp({request.start_ts, request.caller_start_ts, request.current_ts});
  if (!verifier_.Allows(highest)) {
    return verifier_.VerifyAndRetry(highest, std::move(done), this, &TxnCommands::CheckStatus,
                                    header, std::move(request));
  }
  // Such a request only reads. It must not affect the commit timestamps of other transactions,
  // because this store sends it on behalf of rollbacks.
  if (request.current_ts.IsZero() && request.caller_start_ts.IsZero() &&
      !request.rollback_if_absent) {
    return Schedule(header, std::move(request), txn::CheckStatus, std::move(done));
  }
  // Clients rely on this. Once a caller has seen that a lock has expired, a late prewrite of the
  // transaction gets a commit timestamp above its max_commit_ts and falls back to two phases.
  concurrency_.RaiseMaxTs(highest);
  const bool may_expire = !request.current_ts.IsZero();
  const StatusGuard guard{.covers_async_commit = may_expire && request.force_sync_commit,
                          .covers_secondaries = may_expire && !request.must_be_primary,
                          .expired_at = request.current_ts,
                          .level = TxnStatusQuery::Level::kAbort};
  ScheduleGuarded(header, std::move(request), txn::CheckStatus, guard, std::move(done),
                  [this](const store::RequestHeader& same, txn::StatusRequest check,
                         const KnownTxnStatus& status, TxnDone<txn::StatusOutcome> finish) {
                    if (!IsCommitted(status)) {
                      return Schedule(same, std::move(check), txn::CheckStatus, std::move(finish));
                    }
                    CommitAndReply(same, check.primary, check.start_ts, *status,
                                   txn::StatusOutcome{.status = {.commit_ts = *status}},
                                   std::move(finish));
                  });
}

void TxnCommands::CheckSecondaryLocks(const store::RequestHeader& header,
                                      txn::SecondaryLocksRequest request,
                                      TxnDone<txn::SecondaryLocksOutcome> done) {
  const mvcc::Timestamp highest = HighestTimestamp({request.start_ts});
  if (!verifier_.Allows(highest)) {
    return verifier_.VerifyAndRetry(highest, std::move(done), this,
                                    &TxnCommands::CheckSecondaryLocks, header, std::move(request));
  }
  concurrency_.RaiseMaxTs(highest);
  Schedule(header, std::move(request), txn::CheckSecondaryLocks, std::move(done));
}

void TxnCommands::Heartbeat(const store::RequestHeader& header, txn::HeartbeatRequest request,
                            TxnDone<txn::HeartbeatOutcome> done) {
  if (const mvcc::Timestamp commit = request.min_commit_ts; !verifier_.Allows(commit)) {
    return verifier_.VerifyAndRetry(commit, std::move(done), this, &TxnCommands::Heartbeat, header,
                                    std::move(request));
  }
  Schedule(header, std::move(request), txn::Heartbeat, std::move(done));
}

}  // namespace rutile::kv
