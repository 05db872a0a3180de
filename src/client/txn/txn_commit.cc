#include "client/txn/txn_commit.h"

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

#include "base/diagnostics/probe.h"
#include "client/txn/lock_resolver.h"
#include "client/txn/own_txn_status.h"
#include "proto/kvrpcpb.pb.h"
#include "transport/message_text.h"

namespace rutile::client {
namespace {

using Kind = BufferedWrite::Kind;
using Keys = std::vector<std::string>;
using Writes = std::map<std::string, BufferedWrite>;

kvrpcpb::Op OpOf(Kind kind) {
  switch (kind) {
    case Kind::kPut: return kvrpcpb::Put;
    case Kind::kInsert: return kvrpcpb::Insert;
    case Kind::kDelete: return kvrpcpb::Del;
    case Kind::kLock: return kvrpcpb::Lock;
    case Kind::kCheckNotExists: return kvrpcpb::CheckNotExists;
  }
  RUTILE_UNREACHABLE();
}

std::size_t TotalBytes(const Keys& keys) {
  std::size_t bytes = 0;
  for (const std::string& key : keys) bytes += key.size();
  return bytes;
}

// Runs one commit, like twoPhaseCommitter in client-go. It tries 1PC, then async commit, as far as
// the options and the transaction's size allow, and falls back to two-phase commit. It runs on the
// executor.
class TwoPhaseCommitter : public std::enable_shared_from_this<TwoPhaseCommitter> {
 public:
  TwoPhaseCommitter(std::shared_ptr<TxnCore> core, CommitArgs args, TxnDone<Timestamp> done)
      : core_(std::move(core)),
        start_ts_(args.start_ts),
        source_(args.options.source),
        writes_(std::move(args.writes)),
        held_(std::move(args.held)),
        deadline_(TxnCore::Share(core_->NewDeadline())),
        done_(std::move(done)) {
    std::size_t bytes = 0;
    for (const auto& [key, write] : writes_) {
      if (write.leaves_lock()) lock_keys_.push_back(key);
      bytes += BytesOf(key);
    }
    primary_ = lock_keys_.empty() ? writes_.begin()->first : lock_keys_.front();
    if (held_ != nullptr && !held_->primary().empty()) primary_ = held_->primary();
    const TxnClientOptions& options = core_->txn_options();
    const auto mib = static_cast<Duration::rep>(bytes >> 20);
    // A lock ages while its prewrite is in transit. Only a measured link counts here.
    const Duration transit =
        Seconds(static_cast<std::int64_t>(bytes / core_->batch_size().read_bytes()));
    const Duration ttl = std::min(
        options.lock_ttl + std::max(mib * options.lock_ttl_per_mib, transit), options.lock_ttl_max);
    heartbeat_ = held_ != nullptr
                     ? held_->heartbeat()
                     : std::make_shared<TxnHeartbeat>(core_, start_ts_, args.began, ttl);
    heartbeat_->ExtendTtl(ttl);
    // Async commit needs a lock on every key, because a check-only mutation leaves no evidence that
    // it has passed.
    is_async_ = args.options.use_async_commit && !lock_keys_.empty() &&
                lock_keys_.size() == writes_.size() && lock_keys_.size() <= options.async_keys &&
                TotalBytes(lock_keys_) <= options.async_key_bytes;
    is_one_phase_ = args.options.try_one_phase && !lock_keys_.empty() &&
                    writes_.size() <= options.batch_keys && bytes <= options.batch_bytes;
    // Each holder of a shared lock must commit it at a timestamp from the TSO.
    if (held_ != nullptr && !held_->shared().empty()) is_async_ = is_one_phase_ = false;
    // Heartbeats need the primary lock. If it shared a slow link with all other keys, it would
    // arrive expired, and any reader would roll the transaction back.
    if (held_ == nullptr && !is_one_phase_ && bytes > core_->batch_size().write_bytes()) {
      for (const auto& [key, write] : writes_) {
        if (key != primary_) after_primary_.push_back(key);
      }
    }
  }

  void Start() {
    Keys keys;
    for (const auto& [key, write] : writes_) keys.push_back(key);
    pending_prewrites_ = keys.size();
    if (!after_primary_.empty()) keys = {primary_};
    heartbeat_->Start();
    if (!is_async_ && !is_one_phase_) return Prewrite(std::move(keys));
    // A new timestamp as the lower bound orders this commit after all commits that have already
    // completed.
    core_->GetTimestamp(*deadline_, [self = shared_from_this(),
                                     keys = std::move(keys)](const Result<Timestamp>& now) mutable {
      if (!now.ok()) return self->Fail(ErrorOf(now.status()));
      self->latest_ts_ = now.value();
      self->Prewrite(std::move(keys));
    });
  }

 private:
  std::size_t BytesOf(const std::string& key) const {
    return key.size() + writes_.at(key).value.size();
  }

  // --- The prewrite phase. For async commit and 1PC, it is the only phase.

  void Prewrite(Keys keys) {
    core_->SendBatches<kvrpcpb::PrewriteResponse, kvrpcpb::PrewriteRequest>(
        {.method = "KvPrewrite",
         .has_unanswered_attempt = prewrite_unanswered_,
         .bytes = [self =
                       shared_from_this()](const std::string& key) { return self->BytesOf(key); },
         .shared_deadline = deadline_},
        std::move(keys),
        [self = shared_from_this()](const Keys& batch, kvrpcpb::PrewriteRequest* request) {
          self->FillPrewrite(batch, request);
        },
        [self = shared_from_this()](const Result<kvrpcpb::PrewriteResponse>& reply,
                                    const Keys& batch) {
          if (self->is_finished_) return;  // Another region's response has ended the commit.
          if (!reply.ok()) return self->Fail(ErrorOf(reply.status()));
          self->OnPrewritten(reply.value(), batch);
        });
  }

  void FillPrewrite(const Keys& keys, kvrpcpb::PrewriteRequest* request) {
    request->mutable_context()->set_txn_source(source_);
    request->set_primary_lock(primary_);
    request->set_start_version(start_ts_.value());
    request->set_lock_ttl(heartbeat_->TtlMillis());
    request->set_txn_size(writes_.size());
    if (held_ != nullptr) request->set_for_update_ts(held_->for_update_ts().value());
    request->clear_mutations();
    request->clear_pessimistic_actions();
    for (const std::string& key : keys) {
      const BufferedWrite& write = writes_.at(key);
      kvrpcpb::Mutation* mutation = request->add_mutations();
      mutation->set_op(IsShared(key) ? kvrpcpb::SharedLock : OpOf(write.kind));
      mutation->set_key(key);
      mutation->set_value(write.value);
      if (held_ == nullptr) continue;
      request->add_pessimistic_actions(held_->values().contains(key)
                                           ? kvrpcpb::PrewriteRequest::DO_PESSIMISTIC_CHECK
                                           : kvrpcpb::PrewriteRequest::DO_CONSTRAINT_CHECK);
    }
    SetCommitProtocol(keys, request);
  }

  bool IsShared(const std::string& key) const {
    return held_ != nullptr && held_->shared().contains(key);
  }

  void SetCommitProtocol(const Keys& keys, kvrpcpb::PrewriteRequest* request) {
    if (is_one_phase_ && keys.size() < writes_.size()) {
      RUTILE_SOMETIMES(true, "client: 1PC is abandoned because the keys need several requests");
      is_one_phase_ = false;
    }
    request->set_try_one_pc(is_one_phase_);
    request->set_use_async_commit(is_async_);
    request->clear_secondaries();
    request->clear_max_commit_ts();
    if (!is_one_phase_ && !is_async_) {
      const bool pass = core_->txn_options().readers_pass;
      request->set_min_commit_ts(pass ? start_ts_.Next().value() : 0);
      if (!MayHaveCommittedInOnePhase()) return;
      // A store reports an earlier commit only to a request for async commit or 1PC. So request
      // async commit, with a max_commit_ts that makes the store fall back if there was no such
      // commit.
      request->set_use_async_commit(true);
      return request->set_max_commit_ts(start_ts_.value());
    }
    tried_fast_commit_ = true;
    const auto window =
        static_cast<std::uint64_t>(ToMilliseconds(core_->txn_options().commit_window));
    request->set_min_commit_ts(latest_ts_.Next().value());
    request->set_max_commit_ts(latest_ts_.value() + (window << kTimestampCountBits));
    if (!is_async_ || std::ranges::find(keys, primary_) == keys.end()) return;
    for (const std::string& key : lock_keys_) {
      if (key != primary_) request->add_secondaries(key);
    }
  }

  // Returns whether a 1PC request got no response and its keys now span several regions.
  bool MayHaveCommittedInOnePhase() const {
    return tried_fast_commit_ && !is_one_phase_ && !is_async_ && !fell_back_ &&
           *prewrite_unanswered_;
  }

  void OnPrewritten(const kvrpcpb::PrewriteResponse& response, const Keys& keys) {
    std::vector<EncounteredLock> locks;
    for (const kvrpcpb::KeyError& error : response.errors()) {
      if (!error.has_locked()) return Fail(ErrorOf(error));
      locks.push_back(ToEncounteredLock(error.locked()));
    }
    if (!locks.empty()) return OnLocked(locks, keys);
    if (response.one_pc_commit_ts() > 0) {
      RUTILE_SOMETIMES(true, "client: a transaction commits with 1PC");
      return OnCommitted(Timestamp(response.one_pc_commit_ts()), {});
    }
    const bool leaves_lock = std::ranges::any_of(
        keys, [this](const std::string& key) { return writes_.at(key).leaves_lock(); });
    if (response.min_commit_ts() > 0 && leaves_lock && MayHaveCommittedInOnePhase()) {
      RUTILE_SOMETIMES(true, "client: a 1PC commit is discovered after a split");
      return OnCommitted(Timestamp(response.min_commit_ts()), {});
    }
    if (response.min_commit_ts() > 0) {
      async_commit_ts_ = std::max(async_commit_ts_, Timestamp(response.min_commit_ts()));
    } else {
      FallBack();
    }
    if (std::ranges::find(keys, primary_) != keys.end()) heartbeat_->OnPrimaryLocked(primary_);
    pending_prewrites_ -= keys.size();
    if (!after_primary_.empty()) return Prewrite(std::exchange(after_primary_, {}));
    if (pending_prewrites_ > 0) return;
    if (lock_keys_.empty()) return OnCommitted(start_ts_, {});
    if (is_async_) {
      RUTILE_SOMETIMES(true, "client: a transaction commits with async commit");
      return OnCommitted(async_commit_ts_, lock_keys_);
    }
    *deadline_ = core_->NewDeadline();
    FetchCommitTs();
  }

  // Switches to two-phase commit, because a store has written a two-phase lock.
  void FallBack() {
    RUTILE_SOMETIMES(is_one_phase_, "client: 1PC falls back to two-phase commit");
    RUTILE_SOMETIMES(!is_one_phase_ && is_async_,
                     "client: async commit falls back to two-phase commit");
    is_one_phase_ = is_async_ = false;
    fell_back_ = true;
  }

  void OnLocked(const std::vector<EncounteredLock>& locks, const Keys& keys) {
    for (const EncounteredLock& lock : locks) {
      if (lock.start_ts < start_ts_) continue;
      // A transaction that started later also commits later, so waiting would end in a write
      // conflict or a deadlock.
      RUTILE_SOMETIMES(true, "client: a prewrite encounters the lock of a later transaction");
      return Fail({.code = TxnCode::kWriteConflict,
                   .message = "a transaction that started later is about to commit",
                   .key = lock.key,
                   .conflict_start = lock.start_ts});
    }
    ResolveLocks(core_, locks, /*reader_ts=*/{}, *deadline_,
                 [self = shared_from_this(), keys,
                  key = locks.front().key](const Result<ResolveLocksResult>& result) {
                   if (self->is_finished_) return;
                   if (!result.ok()) return self->Fail(ErrorOf(result.status()));
                   if (!result.value().is_blocked()) return self->Prewrite(keys);
                   self->AwaitLock(keys, key);
                 });
  }

  void AwaitLock(const Keys& keys, const std::string& key) {
    core_->RetryAfterBackoff(
        &backoff_, *deadline_,
        [self = shared_from_this(), keys] {
          if (!self->is_finished_) self->Prewrite(keys);
        },
        [self = shared_from_this(), key] {
          if (!self->is_finished_) self->Fail(HeldForTooLong(key));
        });
  }

  // --- The commit phase.

  void FetchCommitTs() {
    core_->GetTimestamp(*deadline_,
                        [self = shared_from_this()](const Result<Timestamp>& commit_ts) {
                          if (!commit_ts.ok()) return self->Fail(ErrorOf(commit_ts.status()));
                          self->CommitPrimary(commit_ts.value());
                        });
  }

  void CommitPrimary(Timestamp commit_ts) {
    kvrpcpb::CommitRequest request;
    request.set_start_version(start_ts_.value());
    request.set_commit_version(commit_ts.value());
    request.set_commit_role(kvrpcpb::Primary);
    request.set_primary_key(primary_);
    request.add_keys(primary_);
    core_->Send<kvrpcpb::CommitResponse>(
        {.method = "KvCommit",
         .deadline = *deadline_,
         .has_unanswered_attempt = commit_unanswered_},
        primary_, std::move(request), [](const Route&, kvrpcpb::CommitRequest*) {},
        [self = shared_from_this(), commit_ts](const Result<kvrpcpb::CommitResponse>& reply,
                                               const Route&) {
          self->OnCommitPrimaryResponse(commit_ts, reply);
        });
  }

  void OnCommitPrimaryResponse(Timestamp commit_ts, const Result<kvrpcpb::CommitResponse>& reply) {
    if (reply.ok() && !reply.value().has_error()) {
      Keys others = lock_keys_;
      std::erase(others, primary_);
      return OnCommitted(commit_ts, std::move(others));
    }
    if (reply.ok() && reply.value().error().has_commit_ts_expired()) {
      // No attempt at this commit_ts can have succeeded, however often it was sent.
      RUTILE_SOMETIMES(true, "client: a commit is retried because readers pushed min_commit_ts");
      return FetchCommitTs();
    }
    if (reply.ok() && reply.value().error().has_txn_lock_not_found()) {
      return OnPrimaryLockNotFound(ErrorOf(reply.value().error()));
    }
    const Code code = reply.status().code();
    if (!reply.ok() && (code == Code::kUnavailable || code == Code::kInvalidArgument)) {
      return Fail(ErrorOf(reply.status()));  // No attempt can have been executed.
    }
    // An attempt may have been executed, or may still be.
    FailUndetermined(reply.ok() ? transport::MessageLine(reply.value().error())
                                : reply.status().ToString());
  }

  // Handles a missing primary lock. Either another client has rolled the transaction back, or an
  // attempt without a response has committed it and GC has since removed the overwritten commit
  // record.
  void OnPrimaryLockNotFound(const TxnError& error) {
    if (!*commit_unanswered_) return Fail(error);
    core_->CheckSafePoint(start_ts_, *deadline_,
                          [self = shared_from_this(), error](const Status& status) {
                            if (status.ok()) return self->Fail(error);
                            self->FailUndetermined(status.ToString());
                          });
  }

  // Reports that the outcome is unknown, and leaves all locks in place.
  void FailUndetermined(std::string why) {
    RUTILE_SOMETIMES(true, "client: a commit is undetermined");
    MarkFinished();
    Reply(TxnError{.code = TxnCode::kUndetermined, .message = std::move(why), .key = primary_});
  }

  // Reports that the transaction is committed, and commits `keys`, which may still be locked.
  void OnCommitted(Timestamp commit_ts, Keys keys) {
    MarkFinished();
    const bool await = core_->txn_options().await_all_keys && !keys.empty();
    if (!await) Reply(commit_ts);
    if (keys.empty()) return;
    const auto left = std::make_shared<std::size_t>(keys.size());
    kvrpcpb::CommitRequest request;
    request.set_start_version(start_ts_.value());
    request.set_commit_version(commit_ts.value());
    request.set_commit_role(kvrpcpb::Secondary);
    request.set_primary_key(primary_);
    request.set_use_async_commit(is_async_);
    core_->SendWithKeys<kvrpcpb::CommitResponse>(
        {.method = "KvCommit", .deadline = core_->NewDeadline()}, std::move(keys), request,
        // Errors are ignored, because other clients resolve any remaining locks when they encounter
        // them.
        [self = shared_from_this(), commit_ts, left](const Result<kvrpcpb::CommitResponse>&,
                                                     const Keys& batch) {
          *left -= batch.size();
          if (*left == 0 && self->done_) self->Reply(commit_ts);
        });
  }

  // Rolls back and reports `error`. If a prewrite without a response may have committed the
  // transaction, or still may, it determines the transaction's status first.
  void Fail(TxnError error) {
    MarkFinished();
    const bool may_commit = tried_fast_commit_ && !fell_back_ && *prewrite_unanswered_;
    if (!may_commit) return RollBack(std::move(error));
    ResolveOwnTxnStatus(core_, start_ts_, primary_, core_->NewDeadline(),
                        [self = shared_from_this(), error](const Result<Timestamp>& commit_ts) {
                          if (!commit_ts.ok())
                            return self->FailUndetermined(commit_ts.status().ToString());
                          if (commit_ts.value().IsZero()) return self->RollBack(error);
                          RUTILE_SOMETIMES(
                              true, "client: a transaction that seemed to fail is committed");
                          self->OnCommitted(commit_ts.value(), self->lock_keys_);
                        });
  }

  // Rolls back a transaction that is certainly not committed and never will be. A rolled-back key
  // rejects later prewrites, and no secondary key is committed without the primary.
  void RollBack(TxnError error) {
    Reply(std::move(error));
    if (lock_keys_.empty()) return;
    kvrpcpb::BatchRollbackRequest request;
    request.set_start_version(start_ts_.value());
    core_->SendWithKeys<kvrpcpb::BatchRollbackResponse>(
        {.method = "KvBatchRollback", .deadline = core_->NewDeadline()}, lock_keys_, request,
        [](const Result<kvrpcpb::BatchRollbackResponse>&, const Keys&) {});
  }

  // Stops the heartbeat, and makes outstanding prewrite callbacks do nothing.
  void MarkFinished() {
    is_finished_ = true;
    heartbeat_->Stop();
  }
  void Reply(TxnResult<Timestamp> result) { std::exchange(done_, nullptr)(std::move(result)); }

  const std::shared_ptr<TxnCore> core_;
  const Timestamp start_ts_;
  const std::uint64_t source_;
  const Writes writes_;
  const std::shared_ptr<HeldLocks> held_;  // Null for an optimistic transaction.
  const SharedDeadline deadline_;          // The deadline of the current phase.
  std::string primary_;  // This and the next two fields are constant after construction.
  Keys lock_keys_;       // The keys whose prewrite creates a lock, sorted.
  std::shared_ptr<TxnHeartbeat> heartbeat_;
  TxnDone<Timestamp> done_;    // Null once the result has been reported.
  bool is_async_ = false;      // Async commit is still possible.
  bool is_one_phase_ = false;  // 1PC is still possible. It takes precedence over async commit.
  Timestamp latest_ts_;  // A timestamp from the start of the commit, for async commit and 1PC.
  bool tried_fast_commit_ = false;  // Some request has asked for async commit or 1PC.
  bool fell_back_ = false;          // A two-phase lock exists, so only this client can commit.
  // Some prewrite attempt got no response.
  const std::shared_ptr<std::atomic<bool>> prewrite_unanswered_ =
      std::make_shared<std::atomic<bool>>(false);
  // Some attempt to commit the primary key got no response.
  const std::shared_ptr<std::atomic<bool>> commit_unanswered_ =
      std::make_shared<std::atomic<bool>>(false);
  Timestamp async_commit_ts_;  // The highest min_commit_ts that the prewrites have returned.
  std::size_t pending_prewrites_ = 0;  // The number of keys that are not prewritten yet.
  Keys after_primary_;                 // These keys are prewritten once the primary key is locked.
  Backoff backoff_ = core_->NewBackoff();
  bool is_finished_ = false;
};

}  // namespace

TxnResult<Writes> PrepareWrites(Writes writes, const HeldLocks& held) {
  for (const auto& [key, value] : held.values()) {
    BufferedWrite& write =
        writes.try_emplace(key, BufferedWrite{.kind = Kind::kLock}).first->second;
    const bool is_read_only = write.kind == Kind::kLock || write.kind == Kind::kCheckNotExists;
    if (!is_read_only && held.shared().contains(key)) return SharedWithOthers(key);
    if (write.kind != Kind::kInsert && write.kind != Kind::kCheckNotExists) continue;
    if (value) return KeyExists(key);
    write.kind = write.kind == Kind::kInsert ? Kind::kPut : Kind::kLock;
  }
  return writes;
}

void CommitTransaction(const std::shared_ptr<TxnCore>& core, CommitArgs args,
                       TxnDone<Timestamp> done) {
  std::make_shared<TwoPhaseCommitter>(core, std::move(args), std::move(done))->Start();
}

}  // namespace rutile::client
