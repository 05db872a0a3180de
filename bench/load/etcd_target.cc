// Implements Target for etcd's v3 KV API, and the NewTarget() factory.

#include <utility>

#include "bench/load/pending.h"
#include "bench/load/target.h"
#include "proto/etcd.pb.h"

namespace rutile::bench {
namespace {

// Sends all operations to one etcd member, and fails over to the next when it is unavailable.
class EtcdTarget final : public Target {
 public:
  EtcdTarget(const TargetOptions& options, H2Client& client) : options_(options), client_(client) {
    for (const std::string& endpoint : options.endpoints) members_.push_back(&client.To(endpoint));
  }

  Status Connect() override {
    bool done = false;
    Status result;
    Start(Op{.kind = OpKind::kGet, .key = "connect"}, [&](const Status& status, bool) {
      done = true;
      result = status;
    });
    while (!done) client_.Poll(Seconds(1));
    return result;
  }

  void Start(const Op& op, OpDone done) override {
    Send(pending_.Acquire(op, std::move(done), client_.Now() + options_.op_timeout));
  }

  std::uint64_t retries() const override { return retries_; }

 private:
  void Send(PendingOp* op) {
    op->sent_to = member_;
    const auto on_response = [this, op](const Status& status, std::string_view bytes) {
      OnResponse(op, status, bytes);
    };
    if (op->kind == OpKind::kPut) {
      put_.set_key(op->key);
      put_.set_value(op->value);
      put_.SerializeToString(&buffer_);
      members_[member_]->Call("/etcdserverpb.KV/Put", buffer_, on_response);
      return;
    }
    range_.set_key(op->key);
    if (op->kind == OpKind::kScan) {
      range_.set_range_end(std::string(1, '\0'));
      range_.set_limit(op->limit);
    } else {
      range_.clear_range_end();
      range_.clear_limit();
    }
    range_.SerializeToString(&buffer_);
    members_[member_]->Call("/etcdserverpb.KV/Range", buffer_, on_response);
  }

  void OnResponse(PendingOp* op, const Status& status, std::string_view bytes) {
    if (!status.ok()) return Retry(op, status);
    if (op->kind == OpKind::kPut) return pending_.Finish(op, {}, true);
    if (!range_response_.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
      return pending_.Finish(op, Status(Code::kCorruption, "cannot parse the response"), false);
    }
    pending_.Finish(op, {}, range_response_.kvs_size() > 0);
  }

  void Retry(PendingOp* op, const Status& why) {
    const bool retryable =
        why.code() == Code::kUnavailable || why.code() == Code::kDeadlineExceeded;
    if (!retryable || client_.Now() >= op->deadline) return pending_.Finish(op, why, false);
    ++retries_;
    // Many operations fail together. Only the first of them switches to the next member.
    if (op->sent_to == member_) member_ = (member_ + 1) % members_.size();
    client_.RunAfter(kBackoff, [this, op] { Send(op); });
  }

  const TargetOptions options_;
  H2Client& client_;
  std::vector<H2Peer*> members_;
  std::size_t member_ = 0;  // The index of the member in use.
  PendingOps pending_;
  std::uint64_t retries_ = 0;
  etcdserverpb::PutRequest put_;
  etcdserverpb::RangeRequest range_;
  etcdserverpb::RangeResponse range_response_;
  std::string buffer_;
};

}  // namespace

std::unique_ptr<Target> NewEtcdTarget(const TargetOptions& options, H2Client& client) {
  return std::make_unique<EtcdTarget>(options, client);
}

Result<std::unique_ptr<Target>> NewTarget(const TargetOptions& options, H2Client& client) {
  if (options.endpoints.empty())
    return Status(Code::kInvalidArgument, "at least one endpoint is required");
  if (options.batch == 0)
    return Status(Code::kInvalidArgument, "the batch size must be at least 1");
  if (options.kind == TargetKind::kEtcd) return NewEtcdTarget(options, client);
  return NewRawTarget(options, client);
}

}  // namespace rutile::bench
