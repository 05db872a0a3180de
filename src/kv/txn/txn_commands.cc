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

bool LooksForValues(const txn::PrewriteRequest& request) {
  return std::ranges::any_of(request.mutations, [](const txn::Mutation& mutation) {
    return mutation.kind == txn::Mutation::Kind::kInsert ||
           mutation.kind == txn::Mutation::Kind::kCheckNotExists;
  });
}

// Wraps `done` to reply Undetermined if `*is_forgotten` is set, which means that GC may have
// removed the records of an earlier attempt. The client must not conclude that this attempt failed.
template <class T>
TxnDone<T> UnlessForgotten(const char* what, std::shared_ptr<const bool> is_forgotten,
                           TxnDone<T> done) {
  return [what, is_forgotten = std::move(is_forgotten),
          done = std::move(done)](TxnReply<T> reply) mutable {
    RUTILE_SOMETIMES(*is_forgotten, "store: what became of a transaction is not known any more");
    if (!*is_forgotten) return done(std::move(reply));
    done(store::RegionError(store::Undetermined{
        .reason = std::string(what) + " was asked for before, and what it may have written lies "
                                      "below the safe point of garbage collection"}));
  };
}

}  // namespace

TxnCommands::TxnCommands(const Deps& deps, const TxnScheduler::Options& scheduler_options,
                         const PessimisticLocks::Options& lock_options)
    : store_(deps.store),
      validator_(deps.validator),
      concurrency_(deps.concurrency),
      verifier_(deps.store.clock(), deps.ts_limit),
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
  if (Status status = validator_.CheckKeys(keys); !status.ok()) return done(std::move(status));
  struct Execution {
    T answer = {};
    std::vector<PessimisticLocks::Notice> notices = {};  // These wake lock waiters.
  };
  const auto execution = std::make_shared<Execution>();
  // Every command except a prewrite helps to finish a transaction, so it may use the
  // reserved disk space.
  // NOLINTNEXTLINE(performance-unnecessary-copy-initialization): the next line changes it.
  store::RequestHeader with_reserve = header;
  if constexpr (!std::is_same_v<Request, txn::PrewriteRequest>) with_reserve.uses_reserve = true;
  scheduler_.Run(
      with_reserve, std::move(keys),
      [this, execution, act = std::move(act),
       request = std::move(request)](mvcc::Reader& reader) -> Result<TxnScheduler::Plan> {
        TxnScheduler::Plan plan;
        RUTILE_ASSIGN_OR_RETURN(execution->answer, act(reader, request, &plan.locks));
        plan.changes = std::exchange(OutcomeOf(execution->answer).changes, {});
        execution->notices = locks_->Concerning(plan.changes);
        plan.may_stay_in_memory = std::is_same_v<Request, txn::PessimisticRollbackRequest>;
        return plan;
      },
      [execution, done = std::move(done)](TxnScheduler::Ending ending) mutable {
        if (auto* error = std::get_if<store::RegionError>(&ending)) return done(std::move(*error));
        if (auto* status = std::get_if<Status>(&ending)) return done(std::move(*status));
        done(std::move(execution->answer));
      },
      [this, execution] { locks_->Tell(execution->notices); });
}

template <class T, class Request>
void TxnCommands::Schedule(const store::RequestHeader& header, Request request,
                           Action<T, Request> act, TxnDone<T> done) {
  Schedule<T>(
      header, std::move(request),
      [act](mvcc::Reader& reader, const Request& asked, txn::KeyLocks*) {
        return act(reader, asked);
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
      std::max(HighestTimestamp({request.start, request.for_update}), request.min_commit);
  if (!verifier_.Allows(highest)) {
    return verifier_.VerifyAndRetry(highest, std::move(done), this, &TxnCommands::Prewrite, header,
                                    std::move(request));
  }
  const bool chooses_commit = request.use_async_commit || request.try_one_phase;
  // With async commit or 1PC, an earlier attempt may have committed the transaction. See Commit().
  const bool may_be_committed = chooses_commit && header.is_retry;
  const auto is_forgotten = std::make_shared<bool>(false);
  Schedule<txn::PrewriteOutcome>(
      header, std::move(request),
      [this, chooses_commit, may_be_committed, is_forgotten, region = header.region](
          mvcc::Reader& reader, const txn::PrewriteRequest& asked, txn::KeyLocks* locks) {
        *is_forgotten =
            may_be_committed && !mvcc::CheckNotCollected(asked.start, reader.safe_point()).ok();
        // An existence check is a read, so it raises max_ts. The latch keeps writers out.
        if (LooksForValues(asked)) {
          concurrency_.RaiseMaxTs(std::max(asked.start, asked.for_update));
        }
        if (!chooses_commit || !CanChooseCommitTs(region)) return txn::Prewrite(reader, asked);
        return PrewriteAboveMaxTs(concurrency_, reader, asked, locks);
      },
      UnlessForgotten("the prewrite", is_forgotten, std::move(done)));
}

bool TxnCommands::CanChooseCommitTs(RegionId region) {
  // If the term has changed since the command took its snapshot, the command proposes nothing.
  const std::optional<store::GateState> gate = store_.Gate(region);
  const bool is_covered = gate && gate->is_leader && sync_->Covers(*gate);
  RUTILE_SOMETIMES(!is_covered, "store: a new leader does not choose commit timestamps yet");
  return is_covered;
}

void TxnCommands::PessimisticLock(const store::RequestHeader& header, LockRequest request,
                                  TxnDone<txn::PessimisticLockOutcome> done) {
  for (const auto& key : request.lock.keys) {
    if (Status status = validator_.CheckKey(key.key); !status.ok()) return done(std::move(status));
  }
  const txn::PessimisticLockRequest& lock = request.lock;
  const mvcc::Timestamp highest =
      std::max(HighestTimestamp({lock.start, lock.for_update}), lock.min_commit);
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
  if (const mvcc::Timestamp commit = request.commit; !verifier_.Allows(commit)) {
    return verifier_.VerifyAndRetry(commit, std::move(done), this, &TxnCommands::Commit, header,
                                    std::move(request));
  }
  // An earlier attempt may have committed, and GC may have removed its record since, because it was
  // a deletion or was overwritten. The outcome is then unknown.
  const auto is_forgotten = std::make_shared<bool>(false);
  Schedule<txn::Outcome>(
      header, std::move(request),
      [is_forgotten](mvcc::Reader& reader, const txn::CommitRequest& asked,
                     txn::KeyLocks*) -> Result<txn::Outcome> {
        RUTILE_ASSIGN_OR_RETURN(txn::Outcome outcome, txn::Commit(reader, asked));
        *is_forgotten = asked.commit <= reader.safe_point() &&
                        std::ranges::any_of(outcome.errors, [](const txn::KeyError& error) {
                          return std::holds_alternative<txn::LockNotFound>(error);
                        });
        return outcome;
      },
      UnlessForgotten("the commit", is_forgotten, std::move(done)));
}

void TxnCommands::Rollback(const store::RequestHeader& header, txn::RollbackRequest request,
                           TxnDone<txn::Outcome> done) {
  Schedule(header, std::move(request), txn::Rollback, std::move(done));
}

void TxnCommands::Cleanup(const store::RequestHeader& header, txn::RollbackRequest request,
                          TxnDone<txn::Outcome> done) {
  const mvcc::Timestamp highest = HighestTimestamp({request.start});
  if (!verifier_.Allows(highest)) {
    return verifier_.VerifyAndRetry(highest, std::move(done), this, &TxnCommands::Cleanup, header,
                                    std::move(request));
  }
  concurrency_.RaiseMaxTs(highest);
  Rollback(header, std::move(request), std::move(done));
}

void TxnCommands::Resolve(const store::RequestHeader& header, txn::ResolveRequest request,
                          TxnDone<txn::Outcome> done) {
  Schedule(header, std::move(request), txn::Resolve, std::move(done));
}

void TxnCommands::CheckStatus(const store::RequestHeader& header, txn::StatusRequest request,
                              TxnDone<txn::StatusOutcome> done) {
  const mvcc::Timestamp highest = HighestTimestamp({request.start, request.caller, request.now});
  if (!verifier_.Allows(highest)) {
    return verifier_.VerifyAndRetry(highest, std::move(done), this, &TxnCommands::CheckStatus,
                                    header, std::move(request));
  }
  // Clients rely on this. Once a caller has seen that a lock has expired, a late prewrite of the
  // transaction gets a commit timestamp above its max_commit_ts and falls back to two phases.
  concurrency_.RaiseMaxTs(highest);
  Schedule(header, std::move(request), txn::CheckStatus, std::move(done));
}

void TxnCommands::CheckSecondaryLocks(const store::RequestHeader& header,
                                      txn::SecondaryLocksRequest request,
                                      TxnDone<txn::SecondaryLocksOutcome> done) {
  const mvcc::Timestamp highest = HighestTimestamp({request.start});
  if (!verifier_.Allows(highest)) {
    return verifier_.VerifyAndRetry(highest, std::move(done), this,
                                    &TxnCommands::CheckSecondaryLocks, header, std::move(request));
  }
  concurrency_.RaiseMaxTs(highest);
  Schedule(header, std::move(request), txn::CheckSecondaryLocks, std::move(done));
}

void TxnCommands::Heartbeat(const store::RequestHeader& header, txn::HeartbeatRequest request,
                            TxnDone<txn::HeartbeatOutcome> done) {
  if (const mvcc::Timestamp commit = request.min_commit; !verifier_.Allows(commit)) {
    return verifier_.VerifyAndRetry(commit, std::move(done), this, &TxnCommands::Heartbeat, header,
                                    std::move(request));
  }
  Schedule(header, std::move(request), txn::Heartbeat, std::move(done));
}

}  // namespace rutile::kv
