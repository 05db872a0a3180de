#include "rpc/services/rejected_calls.h"

#include <memory>
#include <string>
#include <utility>

#include "proto/cdcpb.pb.h"

namespace rutile::rpc {
namespace {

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
  RegisterRejector<cdcpb::ChangeDataRequest, ChangeFeedRejector>("/cdcpb.ChangeData/EventFeedV2",
                                                                 unsupported, methods);
}

}  // namespace rutile::rpc
