#include "sim/workloads/pipelined_commit.h"

#include <cstddef>
#include <utility>
#include <vector>

#include "base/diagnostics/probe.h"
#include "proto/kvrpcpb.pb.h"

namespace rutile::sim {
namespace {

constexpr std::uint64_t kPipelinedTtlMillis = 3000;
constexpr Duration kPipelinedHeartbeatInterval = Milliseconds(300);

// The state of one RunPipelinedCommit(). Its pending requests keep it alive.
class PipelinedCommitter : public std::enable_shared_from_this<PipelinedCommitter> {
 public:
  using Outcome = TransactionRecord::TxnOutcome;
  using Keys = std::vector<std::string>;

  PipelinedCommitter(std::shared_ptr<client::TxnCore> core, ClientNetwork& network,
                     PipelinedTransaction transaction,
                     std::function<void(Outcome, client::Timestamp)> done)
      : core_(std::move(core)),
        network_(network),
        txn_(std::move(transaction)),
        primary_(txn_.puts.begin()->first),
        done_(std::move(done)) {
    for (const auto& [key, value] : txn_.puts) {
      if (key != primary_) secondaries_.push_back(key);
    }
  }

  void Start() { Flush({primary_}, /*generation=*/1); }

 private:
  client::TxnCore::Call CallOf(std::string method) const {
    return {.method = std::move(method), .deadline = core_->NewDeadline()};
  }

  void Flush(Keys keys, std::uint64_t generation) {
    if (keys.empty()) return Continue();
    unflushed_ = keys.size();
    const auto self = shared_from_this();
    core_->SendBatches<kvrpcpb::FlushResponse, kvrpcpb::FlushRequest>(
        CallOf("KvFlush"), std::move(keys),
        [self, generation](const Keys& batch, kvrpcpb::FlushRequest* request) {
          request->set_primary_key(self->primary_);
          request->set_start_ts(self->txn_.start.value());
          request->set_min_commit_ts(self->txn_.start.value() + 1);
          request->set_generation(generation);
          request->set_lock_ttl(kPipelinedTtlMillis);
          request->clear_mutations();
          for (const std::string& key : batch) {
            kvrpcpb::Mutation* const mutation = request->add_mutations();
            mutation->set_key(key);
            mutation->set_value(self->txn_.puts.at(key));
          }
        },
        [self, generation](const Result<kvrpcpb::FlushResponse>& reply, const Keys& batch) {
          if (!reply.ok() || !reply.value().errors().empty()) self->has_failed_ = true;
          self->unflushed_ -= batch.size();
          if (self->unflushed_ > 0) return;
          if (self->has_failed_) return self->done_(Outcome::kFailed, {});
          generation == 1 ? self->Flush(self->secondaries_, 2) : self->Continue();
        });
  }

  void Continue() {
    core_->GetTimestamp(core_->NewDeadline(),
                        [self = shared_from_this()](const Result<client::Timestamp>& now) {
                          if (!now.ok()) return self->done_(Outcome::kFailed, {});
                          if (self->heartbeats_++ == self->txn_.heartbeats) {
                            return self->Commit(now.value());
                          }
                          self->SendHeartbeat(now.value());
                        });
  }

  void SendHeartbeat(client::Timestamp min_commit_ts) {
    kvrpcpb::TxnHeartBeatRequest request;
    request.set_primary_lock(primary_);
    request.set_start_version(txn_.start.value());
    request.set_advise_lock_ttl(kPipelinedTtlMillis);
    request.set_min_commit_ts(min_commit_ts.value());
    core_->Send<kvrpcpb::TxnHeartBeatResponse>(
        CallOf("KvTxnHeartBeat"), primary_, std::move(request),
        [](const client::Route&, kvrpcpb::TxnHeartBeatRequest*) {},
        [self = shared_from_this(), min_commit_ts](
            const Result<kvrpcpb::TxnHeartBeatResponse>& reply, const client::Route&) {
          if (!reply.ok() || reply.value().has_error()) return self->done_(Outcome::kFailed, {});
          self->Broadcast(min_commit_ts);
          self->core_->executor().PostAfter(kPipelinedHeartbeatInterval,
                                            [self] { self->Continue(); });
        });
  }

  void Broadcast(client::Timestamp min_commit_ts) {
    kvrpcpb::BroadcastTxnStatusRequest request;
    kvrpcpb::TxnStatus* const status = request.add_txn_status();
    status->set_start_ts(txn_.start.value());
    status->set_min_commit_ts(min_commit_ts.value());
    for (std::size_t node = 0; node < core_->txn_options().endpoints.size(); ++node) {
      network_.Call(node, "/tikvpb.Tikv/BroadcastTxnStatus", {request.SerializeAsString()},
                    core_->txn_options().attempt_timeout, [](const Status&, const std::string&) {});
    }
  }

  void Commit(client::Timestamp commit_ts) {
    CommitKeys({primary_}, commit_ts, [self = shared_from_this(), commit_ts](bool is_committed) {
      if (!is_committed) return self->done_(Outcome::kUnknown, {});
      RUTILE_SOMETIMES(self->txn_.heartbeats > 0,
                       "sim: a pipelined transaction commits after a heartbeat");
      self->CommitKeys(self->secondaries_, commit_ts, [](bool) {});
      self->done_(Outcome::kCommitted, commit_ts);
    });
    // NOLINTNEXTLINE(clang-analyzer-cplusplus.NewDeleteLeaks): the request owns the callback.
  }

  // `on_batch` learns whether each request has succeeded.
  void CommitKeys(Keys keys, client::Timestamp commit_ts, std::function<void(bool)> on_batch) {
    core_->SendBatches<kvrpcpb::CommitResponse, kvrpcpb::CommitRequest>(
        CallOf("KvCommit"), std::move(keys),
        [start = txn_.start, commit_ts](const Keys& batch, kvrpcpb::CommitRequest* request) {
          request->set_start_version(start.value());
          request->set_commit_version(commit_ts.value());
          request->mutable_keys()->Assign(batch.begin(), batch.end());
        },
        [on_batch = std::move(on_batch)](const Result<kvrpcpb::CommitResponse>& reply,
                                         const Keys&) {
          on_batch(reply.ok() && !reply.value().has_error());
        });
  }

  const std::shared_ptr<client::TxnCore> core_;
  ClientNetwork& network_;
  const PipelinedTransaction txn_;
  const std::string primary_;
  const std::function<void(Outcome, client::Timestamp)> done_;
  Keys secondaries_;
  std::size_t unflushed_ = 0;  // The keys of the current generation that have no response yet.
  std::uint64_t heartbeats_ = 0;
  bool has_failed_ = false;
};

}  // namespace

void RunPipelinedCommit(
    std::shared_ptr<client::TxnCore> core, ClientNetwork& network, PipelinedTransaction transaction,
    std::function<void(TransactionRecord::TxnOutcome, client::Timestamp)> done) {
  std::make_shared<PipelinedCommitter>(std::move(core), network, std::move(transaction),
                                       std::move(done))
      ->Start();
}

}  // namespace rutile::sim
