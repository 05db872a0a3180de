#pragma once

#include <memory>
#include <utility>

#include "base/ids.h"
#include "base/status.h"
#include "env/env.h"
#include "kv/lock/pessimistic_locks.h"
#include "kv/timestamp/max_timestamp_sync.h"
#include "kv/timestamp/max_ts_limit.h"
#include "kv/timestamp/timestamp_verifier.h"
#include "kv/txn/status_guard.h"
#include "kv/txn/txn_scheduler.h"
#include "kv/txn/txn_types.h"
#include "kv/txn/txn_validator.h"
#include "mvcc/reader.h"
#include "store/region_access.h"
#include "txn/actions/check_secondary_locks.h"
#include "txn/actions/check_status.h"
#include "txn/actions/commit.h"
#include "txn/actions/heartbeat.h"
#include "txn/actions/outcome.h"
#include "txn/actions/pessimistic_lock.h"
#include "txn/actions/pessimistic_rollback.h"
#include "txn/actions/prewrite.h"
#include "txn/actions/resolve.h"
#include "txn/actions/rollback.h"
#include "txn/concurrency_manager.h"

namespace rutile::kv {

// Executes the transactional write commands of one store.
//
// Each command is an action of src/txn, a function from a snapshot to changes. This class validates
// the request and runs the action on the TxnScheduler, under the latches of its keys. When the
// changes are applied, it wakes the requests that wait for a released lock and replies. The
// outcome in a reply no longer contains the changes. A transaction that started below the region's
// GC safe point cannot take locks.
//
// The leader chooses the commit timestamp of async-commit and 1PC transactions. A new leader makes
// them wait until its max_ts covers the reads of earlier leaders (see MaxTimestampSync).
//
// A command is rejected if a timestamp that would raise max_ts, or become a commit timestamp, is
// too far ahead of the oracle (see MaxTsLimit). Rollback, PessimisticRollback and Resolve accept
// any timestamp, so that every existing lock can be removed.
//
// No command removes a lock of a transaction that is known to be committed (see status_guard.h).
// Those that resolve locks commit such a lock instead, and Rollback() fails.
//
// Thread-safe. `done` runs exactly once, possibly before the call returns.
class TxnCommands {
 public:
  // All of these outlive the object, and run none of its tasks after it is destroyed.
  struct Deps {
    store::RegionAccess& store;
    Executor& executor;
    const TxnValidator& validator;
    txn::ConcurrencyManager& concurrency;
    MaxTsLimit& ts_limit;
  };

  // Registers with the store to be notified of changes of regions and their leaders.
  TxnCommands(const Deps& deps, const TxnScheduler::Options& scheduler_options,
              const PessimisticLocks::Options& lock_options);

  // Sets the source of the status of transactions. Without one, commands take their client's word.
  // REQUIRES: no command is in progress.
  void SetStatusSource(TxnStatusSource source) { status_source_ = std::move(source); }

  // --- Commands of a transaction's own client.

  // Waits for keys that other transactions have locked, for as long as the request allows.
  void PessimisticLock(const store::RequestHeader& header, LockRequest request,
                       TxnDone<txn::PessimisticLockOutcome> done);
  void PessimisticRollback(const store::RequestHeader& header,
                           txn::PessimisticRollbackRequest request, TxnDone<txn::Outcome> done);
  void Prewrite(const store::RequestHeader& header, txn::PrewriteRequest request,
                TxnDone<txn::PrewriteOutcome> done);
  void Commit(const store::RequestHeader& header, txn::CommitRequest request,
              TxnDone<txn::Outcome> done);
  void Rollback(const store::RequestHeader& header, txn::RollbackRequest request,
                TxnDone<txn::Outcome> done);
  void Heartbeat(const store::RequestHeader& header, txn::HeartbeatRequest request,
                 TxnDone<txn::HeartbeatOutcome> done);

  // --- Commands that resolve the locks of another transaction.

  void CheckStatus(const store::RequestHeader& header, txn::StatusRequest request,
                   TxnDone<txn::StatusOutcome> done);
  void CheckSecondaryLocks(const store::RequestHeader& header, txn::SecondaryLocksRequest request,
                           TxnDone<txn::SecondaryLocksOutcome> done);
  void Resolve(const store::RequestHeader& header, txn::ResolveRequest request,
               TxnDone<txn::Outcome> done);
  // Like Rollback() of one key, but it also raises max_ts to the start timestamp, and decides an
  // async commit instead of rolling it back.
  void Cleanup(const store::RequestHeader& header, txn::RollbackRequest request,
               TxnDone<txn::Outcome> done);

  TxnScheduler& scheduler() { return scheduler_; }
  const TxnScheduler& scheduler() const { return scheduler_; }
  const PessimisticLocks& locks() const { return *locks_; }
  const MaxTimestampSync& max_timestamp_sync() const { return *sync_; }

 private:
  // It passes `scheduler_` and `locks_` to its other bases, before it may call any method.
  friend class TxnKv;

  template <class T, class Request>
  using Action = Result<T> (*)(mvcc::Reader& reader, const Request& request);

  // Runs `act(reader, request, key_locks)` under the latches of the request's keys, writes its
  // changes and passes its result to `done`. T is or contains an Outcome. In-memory locks that
  // `act` stores in `key_locks` are held until the changes are applied.
  template <class T, class Request, class F>
  void Schedule(const store::RequestHeader& header, Request request, F act, TxnDone<T> done);
  // Like the above, for an action that takes no in-memory locks.
  template <class T, class Request>
  void Schedule(const store::RequestHeader& header, Request request, Action<T, Request> act,
                TxnDone<T> done);
  // Like the above, unless `guard` covers one of the transaction's locks. It then changes nothing,
  // determines the transaction's status, and calls `retry(header, request, status, done)`.
  template <class T, class Request, class Retry>
  void ScheduleGuarded(const store::RequestHeader& header, Request request, Action<T, Request> act,
                       const StatusGuard& guard, TxnDone<T> done, Retry retry);
  // Commits the transaction's lock on `key`, if it still has one, and replies with `result`.
  template <class T>
  void CommitAndReply(const store::RequestHeader& header, const std::string& key,
                      mvcc::Timestamp start_ts, mvcc::Timestamp commit_ts, T result,
                      TxnDone<T> done);
  // Returns whether this store leads the region and its max_ts covers the reads of earlier leaders.
  bool CanChooseCommitTs(RegionId region);

  store::RegionAccess& store_;
  const TxnValidator& validator_;
  txn::ConcurrencyManager& concurrency_;
  TimestampVerifier verifier_;
  const std::shared_ptr<MaxTimestampSync> sync_;  // The store holds a weak pointer to it.
  TxnScheduler scheduler_;
  const std::shared_ptr<PessimisticLocks> locks_;  // The store holds a weak pointer to it.
  TxnStatusSource status_source_;
};

}  // namespace rutile::kv
