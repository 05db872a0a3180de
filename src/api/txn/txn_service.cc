#include "api/txn/txn_service.h"

#include <optional>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "api/common/convert.h"
#include "api/common/exec_details.h"
#include "api/common/fence_check.h"
#include "api/common/rounded_regions.h"
#include "api/common/store_call.h"
#include "api/tikv/pair_sinks.h"
#include "api/txn/read_responses.h"
#include "api/txn/txn_errors.h"
#include "api/txn/txn_requests.h"
#include "kv/lock/region_resolver.h"
#include "rpc/dispatch/fill_response.h"

namespace rutile::rpc {
namespace {

using kv::TxnReply;
using mvcc::Timestamp;

// Most responses have one KeyError for errors other than region errors, and some have one for each
// key. Responses of calls that are not part of a transaction have a string instead.
template <class Response>
concept HasTxnErrorString = requires(Response r) { r.set_error(std::string()); };

template <class Response>
void SetTxnError(const Status& status, Response* response) {
  if constexpr (HasTxnErrorString<Response>) {
    response->set_error(std::string(status.message()));
  } else if constexpr (requires { response->mutable_error(); }) {
    ToProto(status, response->mutable_error());
    // The Rust and Python clients check only the pairs, where TiKV also puts the error. Without it,
    // they would treat the keys as missing.
    if constexpr (requires { response->add_pairs(); }) {
      *response->add_pairs()->mutable_error() = response->error();
    }
  } else {
    ToProto(status, response->add_errors());
  }
}

// If the request is invalid or fenced, sets the error, runs `done` and returns true.
template <class Request, class Response>
bool RejectIfInvalidTxn(const Request& request, const ServingConfig& config, Response* response,
                        TxnService::Finished& done,
                        codec::KeyMode mode = codec::KeyMode::kTransactional) {
  const std::optional<std::string> why = ValidateRequest(request, config, mode);
  const auto set_error = [response](const Status& status) { SetTxnError(status, response); };
  if (why) set_error(Status(Code::kInvalidArgument, *why));
  bool is_rejected = why.has_value();
  if constexpr (FencedRequest<Request>) {
    is_rejected = why || RejectIfFenced(request, config, mode, response, set_error);
  }
  if (is_rejected) done();
  return is_rejected;
}

// If the conversion of the request has failed, sets the error, runs `done` and returns true.
template <class T, class Response>
bool RejectIfFailed(const Result<T>& converted, Response* response, TxnService::Finished& done) {
  if (converted.ok()) return false;
  SetTxnError(converted.status(), response);
  done();
  return true;
}

// Fills the execution details if the response has the field and the request was traced.
template <class Response>
void AddExecDetails(RequestTrace* trace, const Clock& clock, Response* response) {
  if constexpr (requires { response->mutable_exec_details_v2(); }) {
    if (trace == nullptr) return;
    FillTxnExecDetails(TxnCallKindOf<Response>(), *trace, clock.Now(),
                       response->mutable_exec_details_v2());
  }
}

// Copies key errors into the response. A response with a single error field gets the first one.
template <class Response>
void FillErrors(const std::vector<txn::KeyError>& errors, Response* response) {
  if constexpr (requires { response->add_errors(); }) {
    for (const txn::KeyError& error : errors) ToProto(error, response->add_errors());
  } else if (!errors.empty()) {
    ToProto(errors.front(), response->mutable_error());
  }
}

// Returns a filter that accepts the keys that `caller` may read. It is empty if access control is
// off.
kv::RegionResolver::KeyFilter KeyFilterOf(std::shared_ptr<const transport::Caller> caller) {
  if (caller == nullptr) return {};
  return [caller = std::move(caller)](std::string_view key) { return caller->MayRead(key); };
}

ReadResponder ResponderFor(const ServingConfig& config, const mvcc::View& view,
                           bool with_commit_ts) {
  return {.at = view.at,
          .must_be_latest = view.must_be_latest,
          .with_commit_ts = with_commit_ts,
          .has_keyspaces = config.api == codec::ApiVersion::kV2};
}

kvrpcpb::Action ActionOf(txn::TransactionStatus::Action action) {
  using Action = txn::TransactionStatus::Action;
  switch (action) {
    case Action::kNone: return kvrpcpb::NoAction;
    case Action::kTtlExpireRollback: return kvrpcpb::TTLExpireRollback;
    case Action::kLockNotExistRollback: return kvrpcpb::LockNotExistRollback;
    case Action::kMinCommitPushed: return kvrpcpb::MinCommitTSPushed;
    case Action::kTtlExpirePessimisticRollback: return kvrpcpb::TTLExpirePessimisticRollback;
    case Action::kLockNotExistDoNothing: return kvrpcpb::LockNotExistDoNothing;
  }
  return kvrpcpb::NoAction;
}

void FillStatus(const std::string& primary, txn::StatusOutcome result,
                kvrpcpb::CheckTxnStatusResponse* out) {
  FillErrors(result.outcome.errors, out);
  if (!result.outcome.errors.empty()) return;
  txn::TransactionStatus& status = result.status;
  out->set_action(ActionOf(status.action));
  out->set_commit_version(status.commit_ts.value());
  if (!status.lock) return;
  out->set_lock_ttl(status.lock->ttl_ms);
  ToProto(mvcc::KeyIsLocked{.key = primary, .lock = *std::move(status.lock)},
          out->mutable_lock_info());
}

// Gives each mutation of a lock request its own result, because clients match them by position. See
// ToLockRequest() for `positions`.
Status RepeatResults(const std::vector<std::size_t>& positions, std::vector<txn::LockedKey>* keys) {
  if (positions.empty() || keys->empty()) return {};
  constexpr std::size_t kMaxCopiedBytes = std::size_t{64} << 20;
  const auto bytes_of = [](const txn::LockedKey& key) { return key.value ? key.value->size() : 0; };
  std::size_t copied = 0;
  for (const std::size_t position : positions) copied += bytes_of((*keys)[position]);
  for (const txn::LockedKey& key : *keys) copied -= bytes_of(key);
  if (copied > kMaxCopiedBytes) {
    return Status(Code::kInvalidArgument,
                  "the values of the keys that the lock request repeats take more than 64 MiB; the "
                  "keys are locked, so request each of them once or roll back");
  }
  std::vector<txn::LockedKey> repeated;
  repeated.reserve(positions.size());
  for (const std::size_t position : positions) repeated.push_back((*keys)[position]);
  *keys = std::move(repeated);
  return {};
}

// Puts values and existence flags into the fields that the request's wake-up mode uses.
void FillLockResponse(const kvrpcpb::PessimisticLockRequest& request,
                      txn::PessimisticLockOutcome outcome, kvrpcpb::PessimisticLockResponse* out) {
  FillErrors(outcome.outcome.errors, out);
  const bool is_forced = request.wake_up_mode() == kvrpcpb::WakeUpModeForceLock;
  if (out->errors_size() > 0) {
    kvrpcpb::KeyError& error = *out->mutable_errors(0);
    if (error.has_locked()) {
      error.mutable_locked()->set_duration_to_last_update_ms(outcome.since_holder_changed_ms);
    }
    // client-go retries after a lock only if there is a result.
    if (is_forced && (error.has_locked() || error.has_deadlock())) {
      out->add_results()->set_type(kvrpcpb::LockResultFailed);
    }
  }
  for (txn::LockedKey& key : outcome.keys) {
    if (is_forced) {
      auto* result = out->add_results();
      const Timestamp conflict = key.locked_with_conflict_at;
      result->set_type(conflict.IsZero() ? kvrpcpb::LockResultNormal
                                         : kvrpcpb::LockResultLockedWithConflict);
      result->set_existence(key.exists);
      result->set_locked_with_conflict_ts(conflict.value());
      if (key.value) result->set_value(*std::move(key.value));
      continue;
    }
    if (request.return_values()) out->add_values(key.value ? *std::move(key.value) : "");
    if (request.return_values() || request.check_existence()) out->add_not_founds(!key.exists);
  }
}

// The commit of a secondary key cannot fail unless there is a bug. If it has failed, this adds the
// key's history, without values, for the client's log. It then runs `done`.
void AddDebugInfo(kv::TxnKv& txn, const store::RequestHeader& header,
                  kvrpcpb::CommitResponse* response, TxnService::Finished done) {
  const kvrpcpb::KeyError& error = response->error();
  const std::string key = error.has_txn_lock_not_found() ? error.txn_lock_not_found().key()
                                                         : error.commit_ts_expired().key();
  if (key.empty()) return done();
  txn.Inspect(header, key,
              [response, key, done = std::move(done)](TxnReply<mvcc::KeyRecords> reply) mutable {
                if (auto* records = std::get_if<mvcc::KeyRecords>(&reply)) {
                  records->values.clear();
                  for (mvcc::Version& version : records->writes) version.write.short_value.reset();
                  if (records->lock) records->lock->short_value.reset();
                  auto* info = response->mutable_error()->mutable_debug_info()->add_mvcc_info();
                  info->set_key(key);
                  ToProto(*records, info->mutable_mvcc());
                }
                done();
              });
}

// The source is dropped while some node could not read it. No change feed can exist until then.
std::uint64_t SourceToRecord(const kvrpcpb::Context& context, const ServingConfig& config) {
  if (context.txn_source() == 0) return 0;
  return !config.txn_source_enabled || config.txn_source_enabled() ? context.txn_source() : 0;
}

}  // namespace

template <class T, class Response, class Fill>
kv::TxnDone<T> TxnService::TxnCallback(const RequestContext& context, Response* response,
                                       Finished done, Fill fill) const {
  return [response, done = std::move(done), fill = std::move(fill), &clock = txn_.clock(),
          trace = context.trace](TxnReply<T> reply) mutable {
    if (auto* error = std::get_if<store::RegionError>(&reply)) {
      ToRoundedProto(*error, response->mutable_region_error());
    } else if (const auto* status = std::get_if<Status>(&reply)) {
      SetTxnError(*status, response);
    } else {
      FillResponse(response, [&] {
        fill(std::get<T>(std::move(reply)), response);
        AddExecDetails(trace.get(), clock, response);
      });
    }
    done();
  };
}

template <class Response>
kv::TxnDone<txn::Outcome> TxnService::OutcomeCallback(const RequestContext& context,
                                                      Response* response, Finished done) const {
  return TxnCallback<txn::Outcome>(
      context, response, std::move(done),
      [](const txn::Outcome& outcome, Response* out) { FillErrors(outcome.errors, out); });
}

void TxnService::Get(const RequestContext& context, const kvrpcpb::GetRequest& request,
                     kvrpcpb::GetResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  Result<mvcc::View> view = ToView(request.context(), request.version(), request.need_commit_ts());
  if (RejectIfFailed(view, response, done)) return;
  const ReadResponder respond = ResponderFor(config_, view.value(), request.need_commit_ts());
  txn_.Get(ToHeader(request.context(), context), request.key(), std::move(view).value(),
           TxnCallback<mvcc::ReadResult>(context, response, std::move(done), respond));
}

void TxnService::BatchGet(const RequestContext& context, const kvrpcpb::BatchGetRequest& request,
                          kvrpcpb::BatchGetResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  Result<mvcc::View> view = ToView(request.context(), request.version(), request.need_commit_ts());
  if (RejectIfFailed(view, response, done)) return;
  const ReadResponder respond = ResponderFor(config_, view.value(), request.need_commit_ts());
  txn_.BatchGet(ToHeader(request.context(), context), ToVector(request.keys()),
                std::move(view).value(),
                TxnCallback<kv::TxnKv::Items>(context, response, std::move(done), respond));
}

void TxnService::Scan(const RequestContext& context, const kvrpcpb::ScanRequest& request,
                      kvrpcpb::ScanResponse* response, Finished done) {
  ScanInto(context, request, nullptr, response, std::move(done));
}

void TxnService::EncodedScan(const RequestContext& context, const kvrpcpb::ScanRequest& request,
                             kvrpcpb::ScanResponse* response, Finished done,
                             transport::ByteChain* pairs) {
  auto owned_sink = std::make_unique<EncodingPairSink>(pairs);
  EncodingPairSink* const sink = owned_sink.get();
  ScanInto(context, request, sink, response,
           [owned_sink = std::move(owned_sink), response, done = std::move(done)]() mutable {
             if (response->has_region_error() || response->has_error()) owned_sink->Clear();
             done();
           });
}

void TxnService::ScanInto(const RequestContext& context, const kvrpcpb::ScanRequest& request,
                          mvcc::PairSink* sink, kvrpcpb::ScanResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  Result<mvcc::View> view = ToView(request.context(), request.version(), false);
  if (RejectIfFailed(view, response, done)) return;
  const ReadResponder respond = ResponderFor(config_, view.value(), /*with_commit_ts=*/false);
  txn_.Scan(ToHeader(request.context(), context),
            {.start = request.start_key(),
             .end = request.end_key(),
             .limit = request.limit(),
             .key_only = request.key_only(),
             .reverse = request.reverse(),
             .sample_step = request.sample_step(),
             .sink = sink},
            std::move(view).value(),
            TxnCallback<kv::TxnKv::Items>(context, response, std::move(done), respond));
}

void TxnService::Prewrite(const RequestContext& context, const kvrpcpb::PrewriteRequest& request,
                          kvrpcpb::PrewriteResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  Result<txn::PrewriteRequest> prewrite = ToPrewrite(request);
  if (RejectIfFailed(prewrite, response, done)) return;
  prewrite.value().source = SourceToRecord(request.context(), config_);
  txn_.Prewrite(
      ToHeader(request.context(), context), std::move(prewrite).value(),
      TxnCallback<txn::PrewriteOutcome>(
          context, response, std::move(done), [](const txn::PrewriteOutcome& result, auto* out) {
            FillErrors(result.outcome.errors, out);
            out->set_min_commit_ts(result.min_commit_ts.value());
            out->set_one_pc_commit_ts(result.one_pc_commit_ts.value());
          }));
}

void TxnService::Flush(const RequestContext& context, const kvrpcpb::FlushRequest& request,
                       kvrpcpb::FlushResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  Result<txn::PrewriteRequest> flush = ToPrewrite(request);
  if (RejectIfFailed(flush, response, done)) return;
  flush.value().source = SourceToRecord(request.context(), config_);
  txn_.Prewrite(
      ToHeader(request.context(), context), std::move(flush).value(),
      TxnCallback<txn::PrewriteOutcome>(context, response, std::move(done),
                                        [](const txn::PrewriteOutcome& result, auto* out) {
                                          FillErrors(result.outcome.errors, out);
                                        }));
}

void TxnService::BufferBatchGet(const RequestContext& context,
                                const kvrpcpb::BufferBatchGetRequest& request,
                                kvrpcpb::BufferBatchGetResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  using Flushed = std::vector<kv::FlushedKey>;
  txn_.GetFlushed(
      ToHeader(request.context(), context), ToVector(request.keys()), Timestamp(request.version()),
      TxnCallback<Flushed>(context, response, std::move(done), [](Flushed flushed, auto* out) {
        for (kv::FlushedKey& flushed_key : flushed) {
          kvrpcpb::KvPair* pair = out->add_pairs();
          pair->set_key(std::move(flushed_key.key));
          if (flushed_key.value) pair->set_value(*std::move(flushed_key.value));
        }
      }));
}

// A broadcast rollback is ignored, because only the primary key decides a transaction's status.
void TxnService::BroadcastTxnStatus(const RequestContext& /*context*/,
                                    const kvrpcpb::BroadcastTxnStatusRequest& request,
                                    kvrpcpb::BroadcastTxnStatusResponse* /*response*/,
                                    Finished done) {
  // The cache holds no more hints than this, and each eviction searches all of it.
  int hints_left = 4096;
  for (const kvrpcpb::TxnStatus& status : request.txn_status()) {
    const Timestamp start(status.start_ts());
    const Timestamp bound(std::max(status.min_commit_ts(), status.commit_ts()));
    if (status.is_completed()) {
      txn_.statuses().Remove(start);
    } else if (bound > start && hints_left-- > 0) {
      txn_.statuses().Update(start, bound);
    }
  }
  done();
}

void TxnService::GetLockWaitInfo(const RequestContext& /*context*/,
                                 const kvrpcpb::GetLockWaitInfoRequest& request,
                                 kvrpcpb::GetLockWaitInfoResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  for (const auto& [wait, waited] : txn_.locks().Waits()) {
    deadlock::WaitForEntry* entry = response->add_entries();
    ToProto(wait, entry);
    entry->set_wait_time(static_cast<std::uint64_t>(ToMilliseconds(waited)));
  }
  done();
}

void TxnService::PrepareFlashbackToVersion(const RequestContext& context,
                                           const kvrpcpb::PrepareFlashbackToVersionRequest& request,
                                           kvrpcpb::PrepareFlashbackToVersionResponse* response,
                                           Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  txn_.PrepareFlashback(ToHeader(request.context(), context),
                        {.lower = request.start_key(),
                         .upper = request.end_key(),
                         .version = Timestamp(request.version()),
                         .start_ts = Timestamp(request.start_ts())},
                        TxnCallback<kv::FlashbackDone>(context, response, std::move(done)));
}

void TxnService::FlashbackToVersion(const RequestContext& context,
                                    const kvrpcpb::FlashbackToVersionRequest& request,
                                    kvrpcpb::FlashbackToVersionResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  txn_.Flashback(ToHeader(request.context(), context),
                 {.lower = request.start_key(),
                  .upper = request.end_key(),
                  .version = Timestamp(request.version()),
                  .start_ts = Timestamp(request.start_ts()),
                  .commit_ts = Timestamp(request.commit_ts())},
                 TxnCallback<kv::FlashbackDone>(context, response, std::move(done)));
}

void TxnService::UnsafeDestroyRange(const RequestContext& context,
                                    const kvrpcpb::UnsafeDestroyRangeRequest& request,
                                    kvrpcpb::UnsafeDestroyRangeResponse* response, Finished done) {
  // This call destroys whole keyspaces and tables, raw or transactional, so the key mode follows
  // from the start key.
  const bool is_raw = request.start_key().starts_with(static_cast<char>(codec::KeyMode::kRaw));
  const codec::KeyMode mode = is_raw && config_.api == codec::ApiVersion::kV2
                                  ? codec::KeyMode::kRaw
                                  : codec::KeyMode::kTransactional;
  if (RejectIfInvalidTxn(request, config_, response, done, mode)) return;
  txn_.DestroyRange(request.start_key(), request.end_key(), /*is_raw=*/mode == codec::KeyMode::kRaw,
                    TxnCallback<kv::RangeRemoved>(context, response, std::move(done)));
}

void TxnService::Commit(const RequestContext& context, const kvrpcpb::CommitRequest& request,
                        kvrpcpb::CommitResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  const store::RequestHeader header = ToHeader(request.context(), context);
  if (request.commit_role() == kvrpcpb::Secondary) {
    done = [this, header, response, finish = std::move(done)]() mutable {
      AddDebugInfo(txn_, header, response, std::move(finish));
    };
  }
  txn_.Commit(header,
              {.keys = DistinctKeys(ToVector(request.keys())),
               .start_ts = Timestamp(request.start_version()),
               .commit_ts = Timestamp(request.commit_version())},
              TxnCallback<txn::Outcome>(
                  context, response, std::move(done),
                  [commit = request.commit_version()](const txn::Outcome& outcome, auto* out) {
                    FillErrors(outcome.errors, out);
                    if (outcome.errors.empty()) out->set_commit_version(commit);
                  }));
}

void TxnService::Cleanup(const RequestContext& context, const kvrpcpb::CleanupRequest& request,
                         kvrpcpb::CleanupResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  txn_.Cleanup(ToHeader(request.context(), context),
               {.keys = {request.key()},
                .start_ts = Timestamp(request.start_version()),
                .current_ts = Timestamp(request.current_ts())},
               TxnCallback<txn::Outcome>(
                   context, response, std::move(done), [](const txn::Outcome& outcome, auto* out) {
                     if (outcome.errors.empty()) return;
                     const txn::KeyError& error = outcome.errors.front();
                     if (const auto* committed = std::get_if<txn::AlreadyCommitted>(&error)) {
                       return out->set_commit_version(committed->commit_ts.value());
                     }
                     ToProto(error, out->mutable_error());
                   }));
}

void TxnService::BatchRollback(const RequestContext& context,
                               const kvrpcpb::BatchRollbackRequest& request,
                               kvrpcpb::BatchRollbackResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  txn_.Rollback(ToHeader(request.context(), context),
                {.keys = DistinctKeys(ToVector(request.keys())),
                 .start_ts = Timestamp(request.start_version())},
                OutcomeCallback(context, response, std::move(done)));
}

void TxnService::ScanLock(const RequestContext& context, const kvrpcpb::ScanLockRequest& request,
                          kvrpcpb::ScanLockResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  using Locks = std::vector<mvcc::KeyIsLocked>;
  txn_.ScanLocks(
      ToHeader(request.context(), context),
      {.lower = request.start_key(),
       .upper = request.end_key(),
       .latest = Timestamp(request.max_version()),
       .limit = request.limit()},
      TxnCallback<Locks>(context, response, std::move(done), [](const Locks& locks, auto* out) {
        for (const mvcc::KeyIsLocked& locked : locks) {
          ToProto(locked, out->add_locks());
        }
      }));
}

void TxnService::ResolveLock(const RequestContext& context,
                             const kvrpcpb::ResolveLockRequest& request,
                             kvrpcpb::ResolveLockResponse* response, Finished done,
                             std::shared_ptr<const transport::Caller> caller) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  if (request.keys_size() > 0) {
    return txn_.Resolve(ToHeader(request.context(), context),
                        {.keys = DistinctKeys(ToVector(request.keys())),
                         .start_ts = Timestamp(request.start_version()),
                         .commit_ts = Timestamp(request.commit_version()),
                         .has_named_keys = true},
                        OutcomeCallback(context, response, std::move(done)));
  }
  kv::RegionResolver::Run(txn_, ToHeader(request.context(), context), ToTxnStatuses(request),
                          OutcomeCallback(context, response, std::move(done)),
                          KeyFilterOf(std::move(caller)));
}

void TxnService::CheckTxnStatus(const RequestContext& context,
                                const kvrpcpb::CheckTxnStatusRequest& request,
                                kvrpcpb::CheckTxnStatusResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  txn_.CheckStatus(ToHeader(request.context(), context),
                   {.primary = request.primary_key(),
                    .start_ts = Timestamp(request.lock_ts()),
                    .caller_start_ts = Timestamp(request.caller_start_ts()),
                    .current_ts = Timestamp(request.current_ts()),
                    .rollback_if_absent = request.rollback_if_not_exist(),
                    .must_be_primary = request.verify_is_primary(),
                    .force_sync_commit = request.force_sync_commit(),
                    .resolving_pessimistic = request.resolving_pessimistic_lock()},
                   TxnCallback<txn::StatusOutcome>(
                       context, response, std::move(done),
                       [primary = request.primary_key()](txn::StatusOutcome result, auto* out) {
                         FillStatus(primary, std::move(result), out);
                       }));
}

void TxnService::PessimisticLock(const RequestContext& context,
                                 const kvrpcpb::PessimisticLockRequest& request,
                                 kvrpcpb::PessimisticLockResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  std::vector<std::size_t> positions;
  Result<kv::LockRequest> lock = ToLockRequest(request, &positions);
  if (RejectIfFailed(lock, response, done)) return;
  // Copy the fields that shape the response, because the request may be destroyed before the
  // callback runs.
  kvrpcpb::PessimisticLockRequest mode;
  mode.set_wake_up_mode(request.wake_up_mode());
  mode.set_return_values(request.return_values());
  mode.set_check_existence(request.check_existence());
  txn_.PessimisticLock(ToHeader(request.context(), context), std::move(lock).value(),
                       TxnCallback<txn::PessimisticLockOutcome>(
                           context, response, std::move(done),
                           [mode = std::move(mode), positions = std::move(positions)](
                               txn::PessimisticLockOutcome outcome, auto* out) {
                             if (Status status = RepeatResults(positions, &outcome.keys);
                                 !status.ok()) {
                               return SetTxnError(status, out);
                             }
                             FillLockResponse(mode, std::move(outcome), out);
                           }));
}

void TxnService::PessimisticRollback(const RequestContext& context,
                                     const kvrpcpb::PessimisticRollbackRequest& request,
                                     kvrpcpb::PessimisticRollbackResponse* response, Finished done,
                                     std::shared_ptr<const transport::Caller> caller) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  if (request.keys_size() == 0) {
    return kv::RegionResolver::RollBackPessimistic(
        txn_, ToHeader(request.context(), context), Timestamp(request.start_version()),
        Timestamp(request.for_update_ts()), OutcomeCallback(context, response, std::move(done)),
        KeyFilterOf(std::move(caller)));
  }
  txn_.PessimisticRollback(ToHeader(request.context(), context),
                           {.keys = DistinctKeys(ToVector(request.keys())),
                            .start_ts = Timestamp(request.start_version()),
                            .for_update_ts = Timestamp(request.for_update_ts())},
                           OutcomeCallback(context, response, std::move(done)));
}

void TxnService::CheckSecondaryLocks(const RequestContext& context,
                                     const kvrpcpb::CheckSecondaryLocksRequest& request,
                                     kvrpcpb::CheckSecondaryLocksResponse* response,
                                     Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  txn_.CheckSecondaryLocks(
      ToHeader(request.context(), context),
      {.keys = ToVector(request.keys()), .start_ts = Timestamp(request.start_version())},
      TxnCallback<txn::SecondaryLocksOutcome>(
          context, response, std::move(done),
          [](const txn::SecondaryLocksOutcome& result, auto* out) {
            for (const mvcc::KeyIsLocked& locked : result.locks) ToProto(locked, out->add_locks());
            out->set_commit_ts(result.commit_ts.value());
          }));
}

void TxnService::TxnHeartBeat(const RequestContext& context,
                              const kvrpcpb::TxnHeartBeatRequest& request,
                              kvrpcpb::TxnHeartBeatResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  txn_.Heartbeat(
      ToHeader(request.context(), context),
      {.primary = request.primary_lock(),
       .start_ts = Timestamp(request.start_version()),
       .ttl_ms = request.advise_lock_ttl(),
       .min_commit_ts = Timestamp(request.min_commit_ts())},
      TxnCallback<txn::HeartbeatOutcome>(context, response, std::move(done),
                                         [](const txn::HeartbeatOutcome& result, auto* out) {
                                           FillErrors(result.outcome.errors, out);
                                           if (result.outcome.errors.empty())
                                             out->set_lock_ttl(result.ttl_ms);
                                         }));
}

void TxnService::DeleteRange(const RequestContext& context,
                             const kvrpcpb::DeleteRangeRequest& request,
                             kvrpcpb::DeleteRangeResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  txn_.DeleteRange(ToHeader(request.context(), context), request.start_key(), request.end_key(),
                   request.notify_only(),
                   TxnCallback<kv::RangeRemoved>(context, response, std::move(done)));
}

void TxnService::MvccGetByKey(const RequestContext& context,
                              const kvrpcpb::MvccGetByKeyRequest& request,
                              kvrpcpb::MvccGetByKeyResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  txn_.Inspect(ToHeader(request.context(), context), request.key(),
               TxnCallback<mvcc::KeyRecords>(context, response, std::move(done),
                                             [](const mvcc::KeyRecords& records, auto* out) {
                                               ToProto(records, out->mutable_info());
                                             }));
}

void TxnService::MvccGetByStartTs(const RequestContext& context,
                                  const kvrpcpb::MvccGetByStartTsRequest& request,
                                  kvrpcpb::MvccGetByStartTsResponse* response, Finished done) {
  if (RejectIfInvalidTxn(request, config_, response, done)) return;
  using Found = std::optional<kv::InspectedKey>;
  txn_.InspectFirst(
      ToHeader(request.context(), context), Timestamp(request.start_ts()),
      TxnCallback<Found>(context, response, std::move(done), [](const Found& found, auto* out) {
        // As in TiKV, `info` is present even if it is empty.
        kvrpcpb::MvccInfo* info = out->mutable_info();
        if (!found) return;
        out->set_key(found->key);
        ToProto(found->records, info);
      }));
}

void TxnService::Register(Methods* methods) {
  const auto add = [this, methods](const char* name, auto call) {
    HandleStoreCall(methods, name, config_, this, call);
  };
  add("KvGet", &TxnService::Get);
  add("KvBatchGet", &TxnService::BatchGet);
  add("KvScan", &TxnService::Scan);
  add("KvPrewrite", &TxnService::Prewrite);
  add("KvCommit", &TxnService::Commit);
  add("KvCleanup", &TxnService::Cleanup);
  add("KvBatchRollback", &TxnService::BatchRollback);
  add("KvScanLock", &TxnService::ScanLock);
  add("KvResolveLock", &TxnService::ResolveLock);
  add("KvCheckTxnStatus", &TxnService::CheckTxnStatus);
  add("KvPessimisticLock", &TxnService::PessimisticLock);
  add("KVPessimisticRollback", &TxnService::PessimisticRollback);
  add("KvCheckSecondaryLocks", &TxnService::CheckSecondaryLocks);
  add("KvTxnHeartBeat", &TxnService::TxnHeartBeat);
  add("KvFlush", &TxnService::Flush);
  add("KvBufferBatchGet", &TxnService::BufferBatchGet);
  add("KvPrepareFlashbackToVersion", &TxnService::PrepareFlashbackToVersion);
  add("KvFlashbackToVersion", &TxnService::FlashbackToVersion);
  add("BroadcastTxnStatus", &TxnService::BroadcastTxnStatus);
  add("GetLockWaitInfo", &TxnService::GetLockWaitInfo);
  add("UnsafeDestroyRange", &TxnService::UnsafeDestroyRange);
  add("KvDeleteRange", &TxnService::DeleteRange);
  add("MvccGetByKey", &TxnService::MvccGetByKey);
  add("MvccGetByStartTs", &TxnService::MvccGetByStartTs);
}

}  // namespace rutile::rpc
