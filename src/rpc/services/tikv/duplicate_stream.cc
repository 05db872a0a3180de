#include "rpc/services/tikv/duplicate_stream.h"

#include <fmt/core.h>

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "base/mutex.h"
#include "proto/import_sstpb.pb.h"
#include "rpc/services/convert.h"
#include "store/busy_backoff.h"

namespace rutile::rpc {
namespace {

using import_sstpb::DuplicateDetectRequest;
using import_sstpb::DuplicateDetectResponse;

// Moves the pages of a scan to the client. It outlives the stream's handler while a page is being
// read. Safe from any thread.
class DuplicatePump : public std::enable_shared_from_this<DuplicatePump> {
 public:
  DuplicatePump(std::shared_ptr<kv::DuplicateScan> scan, std::shared_ptr<MemoryQuota> quota,
                std::shared_ptr<transport::StreamSender> sender)
      : scan_(std::move(scan)), quota_(std::move(quota)), sender_(std::move(sender)) {}

  void ReadPage() {
    {
      MutexLock lock(mutex_);
      if (is_closed_) return;
    }
    scan_->NextPage([self = shared_from_this()](kv::TxnReply<kv::DuplicatePage> reply) {
      self->OnPage(std::move(reply));
    });
  }

  void OnDrained() {
    {
      MutexLock lock(mutex_);
      unsent_.Reset();
      if (!std::exchange(awaits_drain_, false)) return;
    }
    ReadPage();
  }

  void Close() {
    MutexLock lock(mutex_);
    is_closed_ = true;
  }

 private:
  void OnPage(kv::TxnReply<kv::DuplicatePage> reply) {
    if (const auto* error = std::get_if<store::RegionError>(&reply)) return Fail(*error);
    if (const auto* status = std::get_if<Status>(&reply)) {
      DuplicateDetectResponse response;
      response.mutable_key_error()->set_message(status->ToString());
      return SendLast(response);
    }
    auto& page = std::get<kv::DuplicatePage>(reply);
    if (page.duplicates.empty()) return page.is_last ? sender_->Finish(Status()) : ReadPage();
    std::optional<QuotaCharge> charge = QuotaCharge::Try(*quota_, page.bytes);
    if (!charge) {
      return Fail(store::ServerIsBusy{
          .reason = fmt::format("duplicates that clients have not read yet take {} bytes",
                                quota_->used_bytes()),
          .backoff = store::kBusyBackoff});
    }
    DuplicateDetectResponse response;
    for (mvcc::Duplicate& duplicate : page.duplicates) {
      import_sstpb::KvPair* pair = response.add_pairs();
      pair->set_key(std::move(duplicate.key));
      pair->set_value(std::move(duplicate.value));
      pair->set_commit_ts(duplicate.commit.value());
    }
    {
      MutexLock lock(mutex_);
      unsent_ = *std::move(charge);
      awaits_drain_ = !page.is_last;
    }
    sender_->Send(response);
    if (page.is_last) sender_->Finish(Status());
  }

  void Fail(const store::RegionError& error) {
    DuplicateDetectResponse response;
    ToProto(error, response.mutable_region_error());
    SendLast(response);
  }

  void SendLast(const DuplicateDetectResponse& response) {
    sender_->Send(response);
    sender_->Finish(Status());
  }

  const std::shared_ptr<kv::DuplicateScan> scan_;
  const std::shared_ptr<MemoryQuota> quota_;
  const std::shared_ptr<transport::StreamSender> sender_;
  Mutex mutex_;
  QuotaCharge unsent_ GUARDED_BY(mutex_);
  bool awaits_drain_ GUARDED_BY(mutex_) = false;
  bool is_closed_ GUARDED_BY(mutex_) = false;
};

Status CheckDuplicateRequest(const DuplicateDetectRequest& request, const Served& served) {
  constexpr codec::KeyMode kMode = codec::KeyMode::kTransactional;
  const bool has_keyspaces = served.api == codec::ApiVersion::kV2;
  kvrpcpb::Context context = request.context();
  // TiDB leaves the API version of this call unset, even when its keys are in a keyspace.
  if (has_keyspaces && context.api_version() == kvrpcpb::V1) context.set_api_version(kvrpcpb::V2);
  if (const auto why = Unserved(context, served, kMode)) {
    return Status(Code::kInvalidArgument, *why);
  }
  return has_keyspaces ? CheckKeys(request, kMode) : Status();
}

class DuplicateStream final : public transport::TypedStreamHandler<DuplicateDetectRequest> {
 public:
  DuplicateStream(DuplicateStreamParts parts, std::shared_ptr<transport::StreamSender> sender)
      : parts_(std::move(parts)), sender_(std::move(sender)) {}

  void OnTyped(const DuplicateDetectRequest& request) override {
    if (std::exchange(has_request_, true)) return RejectRequestCount();
    if (Status status = CheckDuplicateRequest(request, parts_.served); !status.ok()) {
      return sender_->Finish(std::move(status));
    }
    auto scan = std::make_shared<kv::DuplicateScan>(
        parts_.store, ToHeader(request.context()),
        kv::DuplicateRequest{.range = {.lower = request.start_key(), .upper = request.end_key()},
                             .min_commit = mvcc::Timestamp(request.min_commit_ts()),
                             .key_only = request.key_only()},
        parts_.limits);
    pump_ = std::make_shared<DuplicatePump>(std::move(scan), parts_.unsent, sender_);
    pump_->ReadPage();
  }

  // Nothing is sent before `pump_` is set, so this cannot race with OnTyped's assignment.
  void OnDrained() override {
    if (pump_ != nullptr) pump_->OnDrained();
  }
  void OnHalfClosed() override {
    if (!has_request_) RejectRequestCount();
  }
  void OnClosed(const Status& /*status*/) override {
    if (pump_ != nullptr) pump_->Close();
  }

 private:
  void RejectRequestCount() {
    sender_->Finish(Status(Code::kInvalidArgument, "DuplicateDetect takes exactly one request"));
  }

  const DuplicateStreamParts parts_;
  const std::shared_ptr<transport::StreamSender> sender_;
  bool has_request_ = false;
  std::shared_ptr<DuplicatePump> pump_;
};

}  // namespace

std::unique_ptr<transport::StreamHandler> NewDuplicateStream(
    const DuplicateStreamParts& parts, std::shared_ptr<transport::StreamSender> sender) {
  return std::make_unique<DuplicateStream>(parts, std::move(sender));
}

}  // namespace rutile::rpc
