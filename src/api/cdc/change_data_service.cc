#include "api/cdc/change_data_service.h"

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "api/cdc/feed_stream.h"
#include "base/mutex.h"

namespace rutile::rpc {
namespace {

// The streams that are open. Thread-safe.
class OpenFeedStreams {
 public:
  // Returns the id for Remove().
  std::uint64_t Add(std::shared_ptr<cdc::FeedStream> stream) {
    MutexLock lock(mutex_);
    streams_.emplace(++last_id_, std::move(stream));
    return last_id_;
  }
  void Remove(std::uint64_t id) {
    MutexLock lock(mutex_);
    streams_.erase(id);
  }
  std::vector<std::shared_ptr<cdc::FeedStream>> List() const {
    MutexLock lock(mutex_);
    std::vector<std::shared_ptr<cdc::FeedStream>> streams;
    streams.reserve(streams_.size());
    for (const auto& [id, stream] : streams_) streams.push_back(stream);
    return streams;
  }

 private:
  mutable Mutex mutex_;
  std::uint64_t last_id_ GUARDED_BY(mutex_) = 0;
  std::map<std::uint64_t, std::shared_ptr<cdc::FeedStream>> streams_ GUARDED_BY(mutex_);
};

// Passes the transport's events to a FeedStream, which feed::Feeds may hold for longer.
class FeedCallHandler final : public transport::TypedStreamHandler<cdcpb::ChangeDataRequest> {
 public:
  FeedCallHandler(std::shared_ptr<cdc::FeedStream> stream, std::shared_ptr<OpenFeedStreams> open)
      : stream_(std::move(stream)), open_(std::move(open)), id_(open_->Add(stream_)) {}
  ~FeedCallHandler() override { open_->Remove(id_); }
  FeedCallHandler(const FeedCallHandler&) = delete;
  FeedCallHandler& operator=(const FeedCallHandler&) = delete;

  void OnDrained() override { stream_->OnDrained(); }
  // As in TiKV, a client that stops sending has ended its feed.
  void OnHalfClosed() override { stream_->Close(Status()); }
  void OnClosed(const Status& status) override { stream_->Close(status); }

 private:
  void OnTyped(const cdcpb::ChangeDataRequest& request) override { stream_->OnRequest(request); }

  const std::shared_ptr<cdc::FeedStream> stream_;
  const std::shared_ptr<OpenFeedStreams> open_;
  const std::uint64_t id_;
};

}  // namespace

std::function<void()> RegisterChangeDataService(ChangeDataDeps deps, Methods* methods) {
  const auto context = std::make_shared<cdc::StreamContext>(std::move(deps));
  const auto open = std::make_shared<OpenFeedStreams>();
  for (const std::string_view method : {cdc::kEventFeed, cdc::kEventFeedV2}) {
    methods->HandleStream<cdcpb::ChangeDataRequest>(
        std::string(method),
        [context, open, method](const std::string& peer,
                                std::shared_ptr<transport::StreamSender> sender) {
          const Result<cdc::CallKind> call = method == cdc::kEventFeedV2
                                                 ? cdc::ParseFeatures(sender->features())
                                                 : Result<cdc::CallKind>(cdc::CallKind());
          auto stream = std::make_shared<cdc::FeedStream>(
              context, call.ok() ? call.value() : cdc::CallKind(), peer, std::move(sender));
          if (!call.ok()) stream->Close(call.status());
          return std::make_unique<FeedCallHandler>(std::move(stream), open);
        });
  }
  return [open] {
    for (const auto& stream : open->List()) stream->CheckAccess();
  };
}

}  // namespace rutile::rpc
