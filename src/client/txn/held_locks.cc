#include "client/txn/held_locks.h"

#include <algorithm>
#include <utility>

#include "base/diagnostics/probe.h"
#include "client/txn/lock_resolver.h"
#include "proto/kvrpcpb.pb.h"

namespace rutile::client {
namespace {

using Keys = std::vector<std::string>;

constexpr std::int64_t kDoNotWait = -1;

}  // namespace

// One call of Lock(). It requests locks on all its keys, and retries those that it did not get
// until it has them all or fails.
class HeldLocks::Statement : public std::enable_shared_from_this<Statement> {
 public:
  Statement(std::shared_ptr<HeldLocks> held, std::set<std::string> keys, const LockOptions& options,
            TxnDone<Pairs> done)
      : held_(std::move(held)),
        core_(held_->core_),
        keys_(std::move(keys)),
        deadline_(core_->NewDeadline()),
        waits_(!options.wait || *options.wait > Duration()),
        wait_deadline_(options.wait ? std::min(deadline_, core_->Now() + *options.wait)
                                    : deadline_),
        is_shared_(options.is_shared),
        done_(std::move(done)) {
    for (const std::string& key : keys_) {
      if (!held_->values_.contains(key)) missing_.insert(key);
    }
  }

  void Run() {
    for (const std::string& key : keys_) {
      if (!is_shared_ && held_->shared_.contains(key)) return done_(SharedWithOthers(key));
    }
    if (missing_.empty()) return Succeed();
    held_->requested_.insert(missing_.begin(), missing_.end());
    if (held_->primary_.empty()) {
      held_->primary_ = *missing_.begin();
      chose_primary_ = true;
    }
    held_->heartbeat_->Start();
    if (held_->needs_timestamp_) return RefreshForUpdateTs();
    SendLockRequests();
  }

 private:
  // Gets a later for_update_ts for the keys that are not locked yet.
  void RefreshForUpdateTs() {
    core_->GetTimestamp(deadline_, [self = shared_from_this()](const Result<Timestamp>& now) {
      if (!now.ok()) return self->Fail(ErrorOf(now.status()));
      self->held_->for_update_ts_ = now.value();
      self->held_->needs_timestamp_ = false;
      self->SendLockRequests();
    });
  }

  void SendLockRequests() {
    if (held_->is_finished_) {
      return Fail({.code = TxnCode::kRefused,
                   .message = "the transaction is already committed or rolled back"});
    }
    Keys keys(missing_.begin(), missing_.end());
    const TxnCore::Call call = {.method = "KvPessimisticLock", .deadline = deadline_};
    // Lock the batch with the primary key first. Heartbeats extend only the primary lock, so other
    // locks could expire if they were acquired before it.
    if (!held_->values_.contains(held_->primary_)) keys = core_->GroupByRegion(call, keys).front();
    pending_keys_ = keys.size();
    locks_.clear();
    has_write_conflict_ = false;
    core_->SendBatches<kvrpcpb::PessimisticLockResponse, kvrpcpb::PessimisticLockRequest>(
        call, std::move(keys),
        [self = shared_from_this()](const Keys& batch, kvrpcpb::PessimisticLockRequest* request) {
          self->Fill(batch, request);
        },
        [self = shared_from_this()](const Result<kvrpcpb::PessimisticLockResponse>& reply,
                                    const Keys& batch) {
          self->OnResponse(reply, batch);
          self->pending_keys_ -= batch.size();
          if (self->pending_keys_ == 0) self->OnAllResponses();
        });
  }

  void Fill(const Keys& keys, kvrpcpb::PessimisticLockRequest* request) const {
    request->set_primary_lock(held_->primary_);
    request->set_start_version(held_->start_ts_.value());
    request->set_for_update_ts(held_->for_update_ts_.value());
    request->set_lock_ttl(held_->heartbeat_->TtlMillis());
    request->set_is_first_lock(held_->values_.empty());
    request->set_wait_timeout(WaitMillis());
    request->set_return_values(true);
    request->set_check_existence(true);
    if (core_->txn_options().readers_pass) {
      request->set_min_commit_ts(held_->for_update_ts_.Next().value());
    }
    request->clear_mutations();
    for (const std::string& key : keys) {
      kvrpcpb::Mutation* mutation = request->add_mutations();
      mutation->set_op(IsShared(key) ? kvrpcpb::SharedPessimisticLock : kvrpcpb::PessimisticLock);
      mutation->set_key(key);
    }
  }
  bool IsShared(const std::string& key) const { return is_shared_ && key != held_->primary_; }
  // Returns how long the store may hold a request in its wait queue. The response must arrive
  // before the attempt times out.
  std::int64_t WaitMillis() const {
    if (!waits_) return kDoNotWait;
    const Duration max_wait = core_->txn_options().attempt_timeout / 2;
    const std::int64_t wait = ToMilliseconds(std::min(max_wait, wait_deadline_ - core_->Now()));
    return wait > 0 ? wait : kDoNotWait;
  }

  void OnResponse(const Result<kvrpcpb::PessimisticLockResponse>& reply, const Keys& keys) {
    if (!reply.ok()) return RecordError(ErrorOf(reply.status()));
    const kvrpcpb::PessimisticLockResponse& response = reply.value();
    for (const kvrpcpb::KeyError& error : response.errors()) {
      if (error.has_locked()) {
        locks_.push_back(ToEncounteredLock(error.locked()));
      } else if (error.conflict().reason() == kvrpcpb::WriteConflict::PessimisticRetry) {
        has_write_conflict_ = true;
      } else {
        RecordError(ErrorOf(error));
      }
    }
    if (response.errors_size() > 0) return;
    if (response.values_size() != static_cast<int>(keys.size()) ||
        response.not_founds_size() != response.values_size()) {
      return RecordError(
          {.message = "the response to a pessimistic lock request lacks the value of a key"});
    }
    for (int i = 0; i < response.values_size(); ++i) {
      const std::string& key = keys[static_cast<std::size_t>(i)];
      missing_.erase(key);
      acquired_.insert(key);
      held_->values_[key] =
          response.not_founds(i) ? std::nullopt : std::optional(response.values(i));
      if (key == held_->primary_) held_->heartbeat_->OnPrimaryLocked(key);
      if (IsShared(key)) held_->shared_.insert(key);
    }
  }
  // Keeps the first error, except that a deadlock takes precedence over any other.
  void RecordError(TxnError error) {
    if (!error_ || error.code == TxnCode::kDeadlock) error_ = std::move(error);
  }

  // Decides the next step once all regions have responded.
  void OnAllResponses() {
    if (error_) return Fail(*std::move(error_));
    if (missing_.empty()) return Succeed();
    if (!locks_.empty()) return OnLocked();
    if (has_write_conflict_) {
      RUTILE_SOMETIMES(true, "client: a pessimistic lock is retried after a write conflict");
      return RefreshForUpdateTs();
    }
    SendLockRequests();  // Only the primary key's batch has been locked so far.
  }

  void OnLocked() {
    ResolveLocks(core_, locks_, /*reader_ts=*/{}, deadline_,
                 [self = shared_from_this()](const Result<ResolveLocksResult>& result) {
                   if (!result.ok()) return self->Fail(ErrorOf(result.status()));
                   if (!result.value().is_blocked()) return self->Retry();
                   RUTILE_SOMETIMES(self->waits_,
                                    "client: a pessimistic lock request waits for a lock");
                   RUTILE_SOMETIMES(!self->waits_,
                                    "client: a no-wait pessimistic lock request encounters a lock");
                   const std::string key = self->locks_.front().key;
                   const auto give_up = [self, key] { self->Fail(HeldForTooLong(key)); };
                   if (!self->waits_) return give_up();
                   // The store has already made the request wait, if it could.
                   self->core_->RetryAfterBackoff(
                       &self->backoff_, self->wait_deadline_, [self] { self->Retry(); }, give_up);
                 });
  }
  void Retry() {
    if (has_write_conflict_) return RefreshForUpdateTs();
    SendLockRequests();
  }

  void Succeed() {
    Pairs found;
    for (const std::string& key : keys_) {
      const std::optional<std::string>& value = held_->values_.at(key);
      if (value) found.emplace(key, *value);
    }
    done_(std::move(found));
  }
  // Fails the statement, and releases every lock that it may have acquired.
  void Fail(TxnError error) {
    RUTILE_SOMETIMES(error.code == TxnCode::kDeadlock, "client: a deadlock is reported");
    for (const std::string& key : acquired_) {
      held_->values_.erase(key);
      held_->shared_.erase(key);
    }
    acquired_.insert(missing_.begin(), missing_.end());
    held_->PessimisticRollback(acquired_);
    if (chose_primary_) held_->primary_.clear();
    done_(std::move(error));
  }

  const std::shared_ptr<HeldLocks> held_;
  const std::shared_ptr<TxnCore> core_;
  const std::set<std::string> keys_;
  const Instant deadline_;
  const bool waits_;
  const Instant wait_deadline_;
  const bool is_shared_;
  const TxnDone<Pairs> done_;
  std::set<std::string> missing_;   // The keys that are not locked yet.
  std::set<std::string> acquired_;  // The keys that this statement has locked.
  bool chose_primary_ = false;
  Backoff backoff_ = core_->NewBackoff();
  // The remaining fields describe the current round of requests.
  std::size_t pending_keys_ = 0;
  std::vector<EncounteredLock> locks_;
  bool has_write_conflict_ = false;  // A key was committed after for_update_ts.
  std::optional<TxnError> error_;
};

HeldLocks::HeldLocks(std::shared_ptr<TxnCore> core, Timestamp start_ts, Instant began)
    : core_(std::move(core)),
      start_ts_(start_ts),
      heartbeat_(
          std::make_shared<TxnHeartbeat>(core_, start_ts, began, core_->txn_options().lock_ttl)),
      for_update_ts_(start_ts) {}

void HeldLocks::Lock(std::set<std::string> keys, const LockOptions& options, TxnDone<Pairs> done) {
  std::make_shared<Statement>(shared_from_this(), std::move(keys), options, std::move(done))->Run();
}

void HeldLocks::PessimisticRollback(const std::set<std::string>& keys) {
  needs_timestamp_ = true;
  if (keys.empty()) return;
  kvrpcpb::PessimisticRollbackRequest request;
  request.set_start_version(start_ts_.value());
  request.set_for_update_ts(for_update_ts_.value());
  core_->SendWithKeys<kvrpcpb::PessimisticRollbackResponse>(
      {.method = "KVPessimisticRollback", .deadline = core_->NewDeadline()},
      {keys.begin(), keys.end()}, request,
      // Errors are ignored, because other clients resolve any remaining locks when they encounter
      // them.
      [](const Result<kvrpcpb::PessimisticRollbackResponse>&, const Keys&) {});
}

void HeldLocks::RollBack() {
  if (std::exchange(is_finished_, true)) return;
  heartbeat_->Stop();
  values_.clear();
  PessimisticRollback(requested_);
}

}  // namespace rutile::client
