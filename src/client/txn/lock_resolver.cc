#include "client/txn/lock_resolver.h"

#include <algorithm>
#include <limits>
#include <map>
#include <utility>

#include "base/diagnostics/probe.h"
#include "client/txn/secondaries.h"
#include "codec/memcomparable.h"
#include "proto/kvrpcpb.pb.h"
#include "transport/message_text.h"

namespace rutile::client {
namespace {

// For a transaction with at least this many keys, it pays to resolve all its locks in a region with
// one request.
constexpr std::uint64_t kResolveRegionThreshold = 16;

bool IsExpired(Timestamp start_ts, std::uint64_t ttl_ms, Timestamp now) {
  const std::uint64_t start_ms = PhysicalMillis(start_ts), now_ms = PhysicalMillis(now);
  return now_ms > start_ms && now_ms - start_ms > ttl_ms;
}

std::string DescribeError(const kvrpcpb::KeyError& error) {
  if (!error.abort().empty()) return error.abort();
  if (!error.retryable().empty()) return error.retryable();
  return transport::MessageLine(error);
}

// One call of ResolveLocks(). It groups the locks by transaction and handles the transactions
// sequentially; the current one is always the first of `transactions_`. It runs on the executor.
class LockResolver : public std::enable_shared_from_this<LockResolver> {
 public:
  using Done = std::function<void(Result<ResolveLocksResult>)>;

  LockResolver(std::shared_ptr<TxnCore> core, const std::vector<EncounteredLock>& locks,
               Timestamp reader_ts, Instant deadline, Done done)
      : core_(std::move(core)), reader_ts_(reader_ts), deadline_(deadline), done_(std::move(done)) {
    for (const EncounteredLock& lock : locks) {
      TxnLocks& txn = transactions_[{lock.start_ts, lock.primary}];
      txn.ttl_ms = std::max(txn.ttl_ms, lock.ttl_ms);
      txn.txn_size = std::max(txn.txn_size, lock.txn_size);
      txn.keys.insert(lock.key);
      txn.for_update_ts = std::max(txn.for_update_ts, lock.for_update_ts);
      if (!lock.is_pessimistic) txn.is_prewritten = true;
    }
  }

  void Start() {
    core_->GetTimestamp(deadline_, [self = shared_from_this()](const Result<Timestamp>& now) {
      if (!now.ok()) return self->done_(now.status());
      self->now_ = now.value();
      self->CheckNext();
    });
  }

 private:
  // A transaction's start_ts and the primary key that a lock names. A client may choose a new
  // primary while it acquires pessimistic locks, so locks of one transaction may name different
  // ones.
  using TxnKey = std::pair<Timestamp, std::string>;
  struct TxnLocks {
    std::uint64_t ttl_ms = 0;
    std::uint64_t txn_size = 0;
    std::set<std::string> keys = {};
    Timestamp for_update_ts = {};  // The highest among its pessimistic locks.
    bool is_prewritten = false;    // At least one of its locks is not pessimistic.
  };
  Timestamp start_ts() const { return transactions_.begin()->first.first; }

  void CheckNext() {
    if (transactions_.empty()) return done_(std::move(result_));
    CheckTxnStatus(/*force_sync_commit=*/false);
  }

  // `force_sync_commit` treats the transaction as two-phase even if its primary lock uses async
  // commit.
  void CheckTxnStatus(bool force_sync_commit) {
    const auto& [txn_key, txn] = *transactions_.begin();
    const auto& [start_ts, primary] = txn_key;
    kvrpcpb::CheckTxnStatusRequest request;
    request.set_primary_key(primary);
    request.set_lock_ts(start_ts.value());
    request.set_caller_start_ts(reader_ts_.value());
    request.set_current_ts(now_.value());
    // If the primary lock does not exist, its prewrite may still be in flight until the TTL
    // expires.
    request.set_rollback_if_not_exist(IsExpired(start_ts, txn.ttl_ms, now_));
    request.set_verify_is_primary(true);
    request.set_force_sync_commit(force_sync_commit);
    // Pessimistic locks alone must not cause a permanent rollback. One may be left over from a
    // failed statement of a live transaction that now has another primary key.
    request.set_resolving_pessimistic_lock(!txn.is_prewritten);
    core_->Send<kvrpcpb::CheckTxnStatusResponse>(
        {.method = "KvCheckTxnStatus", .deadline = deadline_}, primary, std::move(request),
        [](const Route&, kvrpcpb::CheckTxnStatusRequest*) {},
        [self = shared_from_this()](const Result<kvrpcpb::CheckTxnStatusResponse>& reply,
                                    const Route&) {
          if (!reply.ok()) return self->done_(reply.status());
          self->OnStatus(reply.value());
        });
  }

  void OnStatus(const kvrpcpb::CheckTxnStatusResponse& status) {
    if (status.has_error()) {
      const kvrpcpb::KeyError& error = status.error();
      if (!error.has_txn_not_found() && !error.has_primary_mismatch()) {
        return done_(Status(Code::kInternal, "checking the status of transaction " +
                                                 ToString(start_ts()) + ": " +
                                                 DescribeError(error)));
      }
      RUTILE_SOMETIMES(error.has_txn_not_found(),
                       "client: the primary of a lock is not prewritten yet");
      MarkBlocking(transactions_.begin()->second.ttl_ms);
      return Next();
    }
    if (status.lock_info().use_async_commit() && status.action() == kvrpcpb::NoAction &&
        IsExpired(start_ts(), status.lock_info().lock_ttl(), now_)) {
      return CheckSecondaries(status.lock_info());
    }
    if (status.lock_ttl() > 0) {
      const bool is_pushed = status.action() == kvrpcpb::MinCommitTSPushed;
      RUTILE_SOMETIMES(is_pushed, "client: a reader bypasses a lock");
      if (is_pushed) {
        result_.bypassed.insert(start_ts());
      } else {
        MarkBlocking(status.lock_ttl());
      }
      return Next();
    }
    RUTILE_SOMETIMES(status.action() == kvrpcpb::TTLExpireRollback,
                     "client: an expired transaction is rolled back");
    RUTILE_SOMETIMES(status.action() == kvrpcpb::LockNotExistRollback,
                     "client: a transaction is rolled back before its primary is locked");
    RUTILE_SOMETIMES(status.commit_version() > 0,
                     "client: a lock of a committed transaction is resolved");
    if (!transactions_.begin()->second.is_prewritten) {
      // The number of pessimistic locks is unknown. If the primary key merely has no lock, the
      // transaction may be alive with another primary, so only the encountered locks are removed.
      const bool is_dead = status.action() == kvrpcpb::TTLExpirePessimisticRollback ||
                           status.action() == kvrpcpb::TTLExpireRollback;
      return is_dead ? RollBackPessimisticInRegions() : RollBackPessimisticKeys();
    }
    Resolve(start_ts(), Timestamp(status.commit_version()));
  }

  // Records that the current transaction blocks the caller, and notifies `on_wait`. `ttl_ms` counts
  // from its start_ts.
  void MarkBlocking(std::uint64_t ttl_ms) {
    result_.blocking.insert(start_ts());
    const auto& on_wait = core_->txn_options().on_wait;
    if (!on_wait) return;
    const std::uint64_t start_ms = PhysicalMillis(start_ts());
    const std::uint64_t age = std::max(PhysicalMillis(now_), start_ms) - start_ms;
    // Another client has chosen the TTL, so it may be more than a Duration can hold.
    const std::uint64_t left =
        std::min<std::uint64_t>(std::max(ttl_ms, age) - age, ToMilliseconds(kMaxDuration));
    on_wait({.key = core_->key_codec().DecodeKey(*transactions_.begin()->second.keys.begin()),
             .start = start_ts(),
             .age = Milliseconds(static_cast<std::int64_t>(age)),
             .left = Milliseconds(static_cast<std::int64_t>(left))});
  }

  // Decides an async commit whose TTL has expired. It is committed if all its keys are locked.
  void CheckSecondaries(const kvrpcpb::LockInfo& primary) {
    RUTILE_SOMETIMES(true, "client: the secondaries of an expired async commit are checked");
    std::set<std::string>& keys = transactions_.begin()->second.keys;
    keys.insert(primary.primary_lock());
    keys.insert(primary.secondaries().begin(), primary.secondaries().end());
    client::CheckSecondaries(core_, start_ts(), primary, deadline_,
                             [self = shared_from_this()](const Result<SecondariesStatus>& found) {
                               if (!found.ok()) return self->done_(found.status());
                               if (found.value().is_two_phase) return self->CheckTxnStatus(true);
                               self->Resolve(self->start_ts(), found.value().commit_ts);
                             });
  }

  // Commits the current transaction's locks at `commit_ts`, or rolls them back if that is zero.
  void Resolve(Timestamp start_ts, Timestamp commit_ts) {
    kvrpcpb::ResolveLockRequest request;
    request.set_start_version(start_ts.value());
    request.set_commit_version(commit_ts.value());
    if (transactions_.begin()->second.txn_size >= kResolveRegionThreshold) {
      return SendToEachRegion<kvrpcpb::ResolveLockResponse>("KvResolveLock", request);
    }
    SendForLockedKeys<kvrpcpb::ResolveLockResponse>("KvResolveLock", request);
  }

  // Removes all pessimistic locks of an expired transaction from the affected regions, regardless
  // of their for_update_ts.
  void RollBackPessimisticInRegions() {
    RUTILE_SOMETIMES(
        true, "client: all pessimistic locks of an expired transaction in a region are removed");
    kvrpcpb::PessimisticRollbackRequest all;
    all.set_start_version(start_ts().value());
    all.set_for_update_ts(std::numeric_limits<std::uint64_t>::max());
    SendToEachRegion<kvrpcpb::PessimisticRollbackResponse>("KVPessimisticRollback", all);
  }

  // Sends `request` sequentially to each region that has an encountered lock. The request lists no
  // keys, so it applies to all locks of the transaction in that region.
  template <class Response, class Request>
  void SendToEachRegion(const std::string& method, const Request& request) {
    RUTILE_SOMETIMES(
        true, "client: all locks of a transaction in a region are resolved with one request");
    core_->Send<Response>(
        {.method = method, .deadline = deadline_}, *transactions_.begin()->second.keys.begin(),
        request, [](const Route&, Request*) {},
        [self = shared_from_this(), method, request](const Result<Response>& reply,
                                                     const Route& route) {
          if (const Status status = StatusOfReply(reply); !status.ok()) return self->done_(status);
          std::set<std::string>& keys = self->transactions_.begin()->second.keys;
          keys.erase(keys.begin());
          std::erase_if(keys, [&route](const std::string& key) {
            return route.Contains(codec::EncodeMemcomparable(key));
          });
          if (keys.empty()) return self->Next();
          self->SendToEachRegion<Response>(method, request);
        });
  }
  static const kvrpcpb::KeyError* ErrorIn(const kvrpcpb::ResolveLockResponse& response) {
    // A lock that is gone, for example with its range, no longer blocks the caller.
    const bool has_failed = response.has_error() && !response.error().has_txn_lock_not_found();
    return has_failed ? &response.error() : nullptr;
  }
  static const kvrpcpb::KeyError* ErrorIn(const kvrpcpb::PessimisticRollbackResponse& response) {
    return response.errors_size() > 0 ? &response.errors(0) : nullptr;
  }

  // Removes the encountered pessimistic locks. This writes no record, because such locks say
  // nothing about a commit.
  void RollBackPessimisticKeys() {
    RUTILE_SOMETIMES(true, "client: abandoned pessimistic locks are removed");
    kvrpcpb::PessimisticRollbackRequest request;
    request.set_start_version(start_ts().value());
    request.set_for_update_ts(transactions_.begin()->second.for_update_ts.value());
    SendForLockedKeys<kvrpcpb::PessimisticRollbackResponse>("KVPessimisticRollback", request);
  }

  // Sends `request` for the keys of the encountered locks, and continues once all have a response.
  template <class Response, class Request>
  void SendForLockedKeys(const std::string& method, const Request& request) {
    const std::set<std::string>& keys = transactions_.begin()->second.keys;
    const auto left = std::make_shared<std::size_t>(keys.size());
    core_->SendWithKeys<Response>(
        {.method = method, .deadline = deadline_}, {keys.begin(), keys.end()}, request,
        [self = shared_from_this(), left](const Result<Response>& reply, const auto& batch) {
          if (self->status_.ok()) self->status_ = StatusOfReply(reply);
          *left -= batch.size();
          if (*left == 0) self->status_.ok() ? self->Next() : self->done_(self->status_);
        });
  }

  template <class Response>
  static Status StatusOfReply(const Result<Response>& reply) {
    if (!reply.ok() || ErrorIn(reply.value()) == nullptr) return reply.status();
    return Status(Code::kInternal, "resolving locks: " + DescribeError(*ErrorIn(reply.value())));
  }

  void Next() {
    transactions_.erase(transactions_.begin());
    CheckNext();
  }

  const std::shared_ptr<TxnCore> core_;
  const Timestamp reader_ts_;
  const Instant deadline_;
  const Done done_;
  Timestamp now_ = {};
  std::map<TxnKey, TxnLocks> transactions_;  // The transactions that remain to be handled.
  ResolveLocksResult result_;
  Status status_;
};

}  // namespace

EncounteredLock ToEncounteredLock(const kvrpcpb::LockInfo& lock) {
  // The holders of a shared lock are resolved one at a time.
  if (lock.shared_lock_infos_size() > 0) return ToEncounteredLock(lock.shared_lock_infos(0));
  return {.key = lock.key(),
          .primary = lock.primary_lock(),
          .start_ts = Timestamp(lock.lock_version()),
          .ttl_ms = lock.lock_ttl(),
          .txn_size = lock.txn_size(),
          .is_pessimistic = lock.lock_type() == kvrpcpb::PessimisticLock,
          .for_update_ts = Timestamp(lock.lock_for_update_ts())};
}

void ResolveLocks(const std::shared_ptr<TxnCore>& core, const std::vector<EncounteredLock>& locks,
                  Timestamp reader_ts, Instant deadline,
                  std::function<void(Result<ResolveLocksResult>)> done) {
  std::make_shared<LockResolver>(core, locks, reader_ts, deadline, std::move(done))->Start();
}

}  // namespace rutile::client
