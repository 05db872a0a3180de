#include "rpc/services/rejected_calls.h"

#include <memory>
#include <string>
#include <utility>

#include "proto/brpb.pb.h"
#include "proto/cdcpb.pb.h"

namespace rutile::rpc {
namespace {

// BR, which also runs TiDB's BACKUP statement, tolerates ten unclassified errors from one store in
// one round, and gives up with the text of the next. Its count starts again with each round, so
// one stream must carry them all. The errors on which it stops at once would make it report a
// wrong cause, such as a cluster id mismatch.
class BackupRefusal final : public transport::TypedStreamHandler<::backup::BackupRequest> {
 public:
  explicit BackupRefusal(std::shared_ptr<transport::StreamSender> sender)
      : sender_(std::move(sender)) {}

  void OnClosed(const Status& /*status*/) override {}

 private:
  static constexpr int kErrorsToSend = 32;

  void OnTyped(const ::backup::BackupRequest& /*request*/) override {
    ::backup::BackupResponse response;
    response.mutable_error()->set_msg(
        "Rutile does not support BR or the BACKUP statement; use `rutile backup` or Dumpling");
    for (int i = 0; i < kErrorsToSend; ++i) sender_->Send(response);
    sender_->Finish(Status());
  }
  void OnHalfClosed() override { sender_->Finish(Status()); }

  const std::shared_ptr<transport::StreamSender> sender_;
};

// TiCDC reconnects after any error of the stream. A compatibility error for a region is the one
// error that stops it and shows a text. The stream stays open, so that TiCDC does not mistake the
// refusal for a lost store.
class ChangeFeedRefusal final : public transport::TypedStreamHandler<cdcpb::ChangeDataRequest> {
 public:
  explicit ChangeFeedRefusal(std::shared_ptr<transport::StreamSender> sender)
      : sender_(std::move(sender)) {}

  void OnClosed(const Status& /*status*/) override {}

 private:
  void OnTyped(const cdcpb::ChangeDataRequest& request) override {
    if (request.has_deregister()) return;
    cdcpb::ChangeDataEvent response;
    cdcpb::Event& event = *response.add_events();
    event.set_region_id(request.region_id());
    event.set_request_id(request.request_id());
    event.mutable_error()->mutable_compatibility()->set_required_version(
        "none: Rutile does not support change feeds (TiCDC)");
    sender_->Send(response);
  }
  void OnHalfClosed() override { sender_->Finish(Status()); }

  const std::shared_ptr<transport::StreamSender> sender_;
};

template <class Request, class Refusal>
void RegisterRefusal(const char* method, UnsupportedCalls& unsupported, Methods* methods) {
  methods->HandleStream<Request>(
      method, [method, &unsupported](const std::string& /*peer*/,
                                     std::shared_ptr<transport::StreamSender> sender) {
        unsupported.Record(UnsupportedCalls::Protocol::kGrpc, method);
        return std::make_unique<Refusal>(std::move(sender));
      });
}

}  // namespace

void RegisterRefusedCalls(UnsupportedCalls& unsupported, Methods* methods) {
  RegisterRefusal<::backup::BackupRequest, BackupRefusal>("/backup.Backup/backup", unsupported,
                                                          methods);
  RegisterRefusal<cdcpb::ChangeDataRequest, ChangeFeedRefusal>("/cdcpb.ChangeData/EventFeedV2",
                                                               unsupported, methods);
}

}  // namespace rutile::rpc
