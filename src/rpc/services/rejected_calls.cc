#include "rpc/services/rejected_calls.h"

#include <memory>
#include <string>
#include <utility>

#include "proto/brpb.pb.h"
#include "proto/cdcpb.pb.h"

namespace rutile::rpc {
namespace {

// Rejects a backup stream so that BR stops and shows the reason.
//
// BR, which also runs TiDB's BACKUP statement, tolerates ten unclassified errors from one store in
// one round, and gives up with the message of the next. Its count restarts with each round, so one
// stream must carry them all. The errors on which it stops immediately would make it report a wrong
// cause, such as a cluster id mismatch.
class BackupRejector final : public transport::TypedStreamHandler<::backup::BackupRequest> {
 public:
  explicit BackupRejector(std::shared_ptr<transport::StreamSender> sender)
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

// Rejects a change feed so that TiCDC stops and shows the reason.
//
// TiCDC reconnects after any error of the stream. A compatibility error for a region is the only
// error that stops it and shows a message. The stream stays open, so that TiCDC does not mistake
// the rejection for a lost store.
class ChangeFeedRejector final : public transport::TypedStreamHandler<cdcpb::ChangeDataRequest> {
 public:
  explicit ChangeFeedRejector(std::shared_ptr<transport::StreamSender> sender)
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

template <class Request, class Rejector>
void RegisterRejector(const char* method, UnsupportedCalls& unsupported, Methods* methods) {
  methods->HandleStream<Request>(
      method, [method, &unsupported](const std::string& /*peer*/,
                                     std::shared_ptr<transport::StreamSender> sender) {
        unsupported.Record(UnsupportedCalls::Protocol::kGrpc, method);
        return std::make_unique<Rejector>(std::move(sender));
      });
}

}  // namespace

void RegisterRejectedCalls(UnsupportedCalls& unsupported, Methods* methods) {
  RegisterRejector<::backup::BackupRequest, BackupRejector>("/backup.Backup/backup", unsupported,
                                                            methods);
  RegisterRejector<cdcpb::ChangeDataRequest, ChangeFeedRejector>("/cdcpb.ChangeData/EventFeedV2",
                                                                 unsupported, methods);
}

}  // namespace rutile::rpc
