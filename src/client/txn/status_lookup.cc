#include "client/txn/status_lookup.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "client/txn/secondaries.h"
#include "proto/kvrpcpb.pb.h"
#include "transport/message_text.h"

namespace rutile::client {
namespace {

// One call of LookUpTxnStatus(). It runs on the executor.
class StatusLookupCall : public std::enable_shared_from_this<StatusLookupCall> {
 public:
  using Found = std::optional<Timestamp>;
  using Done = std::function<void(Result<Found>)>;

  StatusLookupCall(std::shared_ptr<TxnCore> core, StatusLookup lookup, Instant deadline, Done done)
      : core_(std::move(core)),
        lookup_(std::move(lookup)),
        deadline_(deadline),
        done_(std::move(done)) {}

  void CheckPrimary() {
    if (!IsValid(lookup_.primary)) return done_(Found());
    kvrpcpb::CheckTxnStatusRequest request;
    request.set_primary_key(lookup_.primary);
    request.set_lock_ts(lookup_.start_ts.value());
    request.set_verify_is_primary(true);
    request.set_current_ts(lookup_.aborts ? UINT64_MAX : 0);
    request.set_rollback_if_not_exist(lookup_.aborts);
    request.set_force_sync_commit(is_two_phase_);
    core_->Send<kvrpcpb::CheckTxnStatusResponse>(
        {.method = "KvCheckTxnStatus", .deadline = deadline_}, lookup_.primary, std::move(request),
        [](const Route&, kvrpcpb::CheckTxnStatusRequest*) {},
        [self = shared_from_this()](const Result<kvrpcpb::CheckTxnStatusResponse>& reply,
                                    const Route&) {
          if (!reply.ok()) return self->done_(reply.status());
          self->OnStatus(reply.value());
        });
  }

 private:
  bool IsValid(std::string_view key) const {
    return !lookup_.is_valid_key || lookup_.is_valid_key(key);
  }

  void OnStatus(const kvrpcpb::CheckTxnStatusResponse& status) {
    if (status.has_error()) return OnKeyError(status.error());
    if (!status.has_lock_info()) return done_(Found(Timestamp(status.commit_version())));
    if (!lookup_.checks_secondaries || !status.lock_info().use_async_commit() || is_two_phase_) {
      return done_(Found());
    }
    const auto is_valid = [this](const std::string& key) { return IsValid(key); };
    if (!std::ranges::all_of(status.lock_info().secondaries(), is_valid)) return done_(Found());
    CheckSecondaries(core_, lookup_.start_ts, status.lock_info(), deadline_,
                     [self = shared_from_this()](const Result<SecondariesStatus>& found) {
                       self->OnSecondaries(found);
                     });
  }

  // A store aborts both when it cannot read its data and when the timestamp is in the future. Only
  // the latter rules out a commit.
  void OnKeyError(const kvrpcpb::KeyError& error) {
    if (error.has_txn_not_found() || error.has_primary_mismatch()) return done_(Found());
    const Status failure(Code::kInternal,
                         "checking the primary key: " + transport::MessageLine(error));
    core_->GetTimestamp(deadline_,
                        [self = shared_from_this(), failure](const Result<Timestamp>& now) {
                          if (now.ok() && now.value() < self->lookup_.start_ts)
                            return self->done_(Found());
                          self->done_(failure);
                        });
  }  // NOLINT(clang-analyzer-cplusplus.NewDeleteLeaks): std::function owns the closure.

  void OnSecondaries(const Result<SecondariesStatus>& found) {
    if (!found.ok()) return done_(found.status());
    if (!found.value().is_two_phase) return done_(Found(found.value().commit_ts));
    if (!lookup_.aborts) return done_(Found());
    is_two_phase_ = true;
    CheckPrimary();
  }

  const std::shared_ptr<TxnCore> core_;
  const StatusLookup lookup_;
  const Instant deadline_;
  const Done done_;
  bool is_two_phase_ = false;  // A secondary key has fallen back from async commit.
};

}  // namespace

void LookUpTxnStatus(const std::shared_ptr<TxnCore>& core, StatusLookup lookup, Instant deadline,
                     std::function<void(Result<std::optional<Timestamp>>)> done) {
  std::make_shared<StatusLookupCall>(core, std::move(lookup), deadline, std::move(done))
      ->CheckPrimary();
}

}  // namespace rutile::client
