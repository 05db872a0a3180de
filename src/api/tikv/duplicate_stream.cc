#include "api/tikv/duplicate_stream.h"

#include <fmt/core.h>

#include <optional>
#include <string>
#include <utility>
#include <variant>

#include "api/common/convert.h"
#include "api/common/request_exit.h"
#include "api/common/rounded_regions.h"
#include "base/mutex.h"
#include "proto/import_sstpb.pb.h"
#include "rpc/dispatch/methods.h"
#include "store/busy_backoff.h"

namespace rutile::rpc {
namespace {

using import_sstpb::DuplicateDetectRequest;
using import_sstpb::DuplicateDetectResponse;

// Sends the pages of a scan to the client, one at a time. It outlives the stream's handler while a
// page is being read. Thread-safe.
class DuplicatePump : public std::enable_shared_from_this<DuplicatePump> {
 public:
  DuplicatePump(std::shared_ptr<kv::DuplicateScan> scan, const RequestExit& exit,
                std::shared_ptr<MemoryQuota> quota, std::shared_ptr<transport::StreamSender> sender)
      : scan_(std::move(scan)), exit_(exit), quota_(std::move(quota)), sender_(std::move(sender)) {}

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
      pair->set_commit_ts(duplicate.commit_ts.value());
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
    ToRoundedProto(error, response.mutable_region_error());
    exit_.Apply(&response);
    SendLast(response);
  }

  void SendLast(const DuplicateDetectResponse& response) {
    sender_->Send(response);
    sender_->Finish(Status());
  }

  const std::shared_ptr<kv::DuplicateScan> scan_;
  const RequestExit exit_;
  const std::shared_ptr<MemoryQuota> quota_;
  const std::shared_ptr<transport::StreamSender> sender_;
  Mutex mutex_;
  QuotaCharge unsent_ GUARDED_BY(mutex_);  // The charge for the page that is being sent.
  bool awaits_drain_ GUARDED_BY(mutex_) = false;
  bool is_closed_ GUARDED_BY(mutex_) = false;
};

Status CheckDuplicateRequest(const DuplicateDetectRequest& request, const ServingConfig& config) {
  constexpr codec::KeyMode kMode = codec::KeyMode::kTransactional;
  const bool has_keyspaces = config.api == codec::ApiVersion::kV2;
  kvrpcpb::Context context = request.context();
  // TiDB leaves the API version of this call unset, even when its keys are in a keyspace.
  if (has_keyspaces && context.api_version() == kvrpcpb::V1) context.set_api_version(kvrpcpb::V2);
  if (const auto why = ValidateRequest(context, config, kMode)) {
    return Status(Code::kInvalidArgument, *why);
  }
  return has_keyspaces ? CheckKeys(request, kMode) : Status();
}

// The handler of one DuplicateDetect stream. It validates the request and starts a DuplicatePump.
class DuplicateStream final : public SingleRequestStream<DuplicateDetectRequest> {
 public:
  DuplicateStream(DuplicateStreamDeps deps, std::shared_ptr<transport::StreamSender> sender)
      : deps_(std::move(deps)), sender_(std::move(sender)) {}

  void OnRequest(const DuplicateDetectRequest& request) override {
    if (Status status = CheckDuplicateRequest(request, deps_.config); !status.ok()) {
      return sender_->Finish(std::move(status));
    }
    auto scan = std::make_shared<kv::DuplicateScan>(
        deps_.store, ToHeader(request.context(), deps_.store.clock()),
        kv::DuplicateRequest{.range = {.lower = request.start_key(), .upper = request.end_key()},
                             .min_commit = mvcc::Timestamp(request.min_commit_ts()),
                             .key_only = request.key_only()},
        deps_.limits);
    pump_ = std::make_shared<DuplicatePump>(
        std::move(scan), RequestExit(deps_.store, request.context(), /*is_read=*/true),
        deps_.unsent, sender_);
    pump_->ReadPage();
  }

  // Nothing is sent before `pump_` is set, so this cannot race with OnRequest's assignment.
  void OnDrained() override {
    if (pump_ != nullptr) pump_->OnDrained();
  }
  void OnClosed(const Status& /*status*/) override {
    if (pump_ != nullptr) pump_->Close();
  }

 private:
  void RejectRequestCount() override {
    sender_->Finish(Status(Code::kInvalidArgument, "DuplicateDetect takes exactly one request"));
  }

  const DuplicateStreamDeps deps_;
  const std::shared_ptr<transport::StreamSender> sender_;
  std::shared_ptr<DuplicatePump> pump_;
};

}  // namespace

std::unique_ptr<transport::StreamHandler> NewDuplicateStream(
    const DuplicateStreamDeps& deps, std::shared_ptr<transport::StreamSender> sender) {
  return std::make_unique<DuplicateStream>(deps, std::move(sender));
}

}  // namespace rutile::rpc
