#include "client/txn/own_txn_status.h"

#include <utility>

#include "base/diagnostics/probe.h"
#include "client/txn/secondaries.h"
#include "proto/kvrpcpb.pb.h"
#include "transport/message_text.h"

namespace rutile::client {
namespace {

// One call of ResolveOwnTxnStatus(). It runs on the executor.
class OwnStatusCheck : public std::enable_shared_from_this<OwnStatusCheck> {
 public:
  using Done = std::function<void(Result<Timestamp>)>;

  OwnStatusCheck(std::shared_ptr<TxnCore> core, Timestamp start_ts, std::string primary,
                 Instant deadline, Done done)
      : core_(std::move(core)),
        start_ts_(start_ts),
        primary_(std::move(primary)),
        deadline_(deadline),
        done_(std::move(done)) {}

  void CheckPrimary() {
    kvrpcpb::CheckTxnStatusRequest request;
    request.set_primary_key(primary_);
    request.set_lock_ts(start_ts_.value());
    request.set_rollback_if_not_exist(true);  // Regardless of the TTL: this is its own client.
    core_->Send<kvrpcpb::CheckTxnStatusResponse>(
        {.method = "KvCheckTxnStatus", .deadline = deadline_}, primary_, std::move(request),
        [](const Route&, kvrpcpb::CheckTxnStatusRequest*) {},
        [self = shared_from_this()](const Result<kvrpcpb::CheckTxnStatusResponse>& reply,
                                    const Route&) {
          if (!reply.ok()) return self->done_(reply.status());
          self->OnStatus(reply.value());
        });
  }

 private:
  void OnStatus(const kvrpcpb::CheckTxnStatusResponse& status) {
    if (status.has_error()) {
      return done_(Status(Code::kInternal, "checking the status of this transaction: " +
                                               transport::MessageLine(status.error())));
    }
    if (!status.has_lock_info()) return Conclude(Timestamp(status.commit_version()));
    const kvrpcpb::LockInfo& lock = status.lock_info();
    if (lock.lock_type() == kvrpcpb::PessimisticLock) return Unlock(lock);
    // A two-phase commit is committed only by its own client.
    if (!lock.use_async_commit()) return done_(Timestamp());
    CheckSecondaries(core_, start_ts_, lock, deadline_,
                     [self = shared_from_this()](const Result<SecondariesStatus>& found) {
                       if (!found.ok()) return self->done_(found.status());
                       if (found.value().is_two_phase) return self->done_(Timestamp());
                       self->Conclude(found.value().commit_ts);
                     });
  }

  // If no commit was found, there may have been one whose record GC has removed, so check the safe
  // point.
  void Conclude(Timestamp commit_ts) {
    if (!commit_ts.IsZero()) return done_(commit_ts);
    core_->CheckSafePoint(start_ts_, deadline_, [self = shared_from_this()](Status status) {
      if (!status.ok()) return self->done_(std::move(status));
      self->done_(Timestamp());
    });
  }

  // Removes the pessimistic lock from a primary key that is not prewritten, and checks again. A
  // delayed prewrite cannot succeed without that lock.
  void Unlock(const kvrpcpb::LockInfo& lock) {
    kvrpcpb::PessimisticRollbackRequest request;
    request.set_start_version(start_ts_.value());
    request.set_for_update_ts(lock.lock_for_update_ts());
    request.add_keys(primary_);
    core_->Send<kvrpcpb::PessimisticRollbackResponse>(
        {.method = "KVPessimisticRollback", .deadline = deadline_}, primary_, std::move(request),
        [](const Route&, kvrpcpb::PessimisticRollbackRequest*) {},
        [self = shared_from_this()](const Result<kvrpcpb::PessimisticRollbackResponse>& reply,
                                    const Route&) {
          if (!reply.ok()) return self->done_(reply.status());
          self->CheckPrimary();
        });
  }

  const std::shared_ptr<TxnCore> core_;
  const Timestamp start_ts_;
  const std::string primary_;
  const Instant deadline_;
  const Done done_;
};

}  // namespace

void ResolveOwnTxnStatus(const std::shared_ptr<TxnCore>& core, Timestamp start_ts,
                         std::string primary, Instant deadline,
                         std::function<void(Result<Timestamp>)> done) {
  RUTILE_SOMETIMES(true, "client: a client checks the status of its own async commit or 1PC");
  std::make_shared<OwnStatusCheck>(core, start_ts, std::move(primary), deadline, std::move(done))
      ->CheckPrimary();
}

}  // namespace rutile::client
