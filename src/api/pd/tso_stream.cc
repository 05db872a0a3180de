#include "api/pd/tso_stream.h"

#include <atomic>
#include <deque>
#include <string>
#include <utility>

#include "api/pd/placement_call.h"
#include "base/mutex.h"
#include "proto/pdpb.pb.h"

namespace rutile::rpc {
namespace {

// Clients have only a few requests in progress, so this many indicate a bug or an attack.
constexpr std::size_t kMaxQueuedTsoRequests = 10'000;

// The queued requests of one Tso stream. The request in progress shares ownership of it, because it
// may outlive the stream.
//
// The source gets one request at a time. Two concurrent requests could get their timestamps in
// either order, and a client fails permanently when it sees timestamps go backwards.
//
// Thread-safe.
class TsoRequestQueue : public std::enable_shared_from_this<TsoRequestQueue> {
 public:
  TsoRequestQueue(TimestampSource source, ClusterId cluster,
                  std::shared_ptr<transport::StreamSender> sender, TsoTimer timer)
      : source_(std::move(source)), cluster_(cluster), sender_(std::move(sender)), timer_(timer) {}

  void Push(std::uint32_t count) {
    bool full = false;
    {
      MutexLock lock(mutex_);
      full = waiting_.size() == kMaxQueuedTsoRequests;
      if (!full) waiting_.push_back(count);
      if (!full && std::exchange(pumping_, true)) return;
    }
    if (full)
      return Abort(
          Status(Code::kResourceExhausted, "too many TSO requests are queued on this stream"));
    Pump();
  }

  void OnHalfClosed() {
    {
      MutexLock lock(mutex_);
      half_closed_ = true;
      if (pumping_) return;
    }
    sender_->Finish(Status());
  }

  // Ends the stream and drops the queued requests without a response.
  void Abort(Status status) {
    {
      MutexLock lock(mutex_);
      ended_ = true;
      waiting_.clear();
    }
    sender_->Finish(std::move(status));
  }

 private:
  // Passes requests to the source until one does not complete immediately or the queue is empty.
  void Pump() {
    while (const std::optional<std::uint32_t> count = PopNext()) {
      // The callback may run during the call or later. Whichever of the callback and this loop
      // finishes second continues pumping.
      other_side_done_ = false;
      source_(*count, [self = shared_from_this(), count = *count,
                       began = timer_.Begin()](Result<placement::Timestamp> result) {
        self->timer_.End(began);
        self->Respond(count, std::move(result));
        if (self->other_side_done_.exchange(true)) self->Pump();
      });
      if (!other_side_done_.exchange(true)) return;
    }
  }

  // Returns the timestamp count of the next request, or nothing if pumping has to stop.
  std::optional<std::uint32_t> PopNext() {
    bool finish = false;
    {
      MutexLock lock(mutex_);
      if (!waiting_.empty() && !ended_) {
        const std::uint32_t count = waiting_.front();
        waiting_.pop_front();
        return count;
      }
      pumping_ = false;
      finish = half_closed_ && !ended_;
    }
    if (finish) sender_->Finish(Status());
    return std::nullopt;
  }

  void Respond(std::uint32_t count, Result<placement::Timestamp> result) {
    if (!result.ok()) return Abort(result.status());
    response_.mutable_header()->set_cluster_id(cluster_.value());
    response_.set_count(count);
    response_.mutable_timestamp()->set_physical(
        static_cast<std::int64_t>(result.value().physical_ms));
    response_.mutable_timestamp()->set_logical(static_cast<std::int64_t>(result.value().logical));
    sender_->Send(response_);
  }

  const TimestampSource source_;
  const ClusterId cluster_;
  const std::shared_ptr<transport::StreamSender> sender_;
  const TsoTimer timer_;
  // These two belong to the one request in progress.
  std::atomic<bool> other_side_done_ = false;
  pdpb::TsoResponse response_;
  Mutex mutex_;
  // The timestamp count of each queued request.
  std::deque<std::uint32_t> waiting_ GUARDED_BY(mutex_);
  // Whether Pump() is running or a pending callback will run it.
  bool pumping_ GUARDED_BY(mutex_) = false;
  bool half_closed_ GUARDED_BY(mutex_) = false;
  bool ended_ GUARDED_BY(mutex_) = false;
};

// The handler of one Tso stream.
class TsoStream final : public transport::TypedStreamHandler<pdpb::TsoRequest> {
 public:
  TsoStream(TimestampSource source, ClusterId cluster,
            std::shared_ptr<transport::StreamSender> sender, TsoTimer timer)
      : cluster_(cluster),
        requests_(std::make_shared<TsoRequestQueue>(std::move(source), cluster, std::move(sender),
                                                    timer)) {}

  void OnTyped(const pdpb::TsoRequest& request) override {
    if (Status status = CheckCluster(request.header().cluster_id(), cluster_); !status.ok()) {
      return requests_->Abort(std::move(status));
    }
    if (!request.dc_location().empty() && request.dc_location() != "global") {
      return requests_->Abort(Status(
          Code::kInvalidArgument, "local TSO for dc-location '" + request.dc_location() +
                                      "' is not supported; only global timestamps are available"));
    }
    requests_->Push(request.count());
  }
  void OnHalfClosed() override { requests_->OnHalfClosed(); }
  void OnClosed(const Status& status) override { requests_->Abort(status); }

 private:
  const ClusterId cluster_;
  const std::shared_ptr<TsoRequestQueue> requests_;
};

}  // namespace

std::unique_ptr<transport::StreamHandler> NewTsoStream(
    TimestampSource source, ClusterId cluster, std::shared_ptr<transport::StreamSender> sender,
    TsoTimer timer) {
  return std::make_unique<TsoStream>(std::move(source), cluster, std::move(sender), timer);
}

}  // namespace rutile::rpc
