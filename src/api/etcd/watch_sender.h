#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <utility>

#include "base/mutex.h"
#include "base/status.h"
#include "placement/etcd/watchers.h"
#include "placement/placement.h"
#include "transport/stream.h"

namespace rutile::rpc {

// The base class of streams that send etcd watch events to a client, as fast as the client reads
// them. Unsent events stay in the etcd store's history and are not queued here, so a slow client
// costs no memory.
//
// Thread-safe. Its WatchStream adds it to Placement::watchers().
class WatchSender : public placement::EtcdWatcher {
 public:
  WatchSender(placement::Placement& placement, std::shared_ptr<transport::StreamSender> sender)
      : placement_(placement), sender_(std::move(sender)) {}

  void OnChange() final { Pump(); }
  void OnLeaderLost() final;
  // The stream's handler forwards its OnDrained() here.
  void OnDrained();
  // Stops sending messages.
  void Close();

 protected:
  // Returns the next message to send, or null if there is none now. `state` is never older than in
  // the previous call.
  virtual std::unique_ptr<transport::Message> NextMessage(const placement::State& state)
      REQUIRES(mutex_) = 0;
  // NextMessage() calls this to make its result the last message. The stream then ends with
  // `status`.
  void EndAfterThis(Status status) REQUIRES(mutex_) { final_status_ = std::move(status); }
  // Sends what NextMessage() returns until there is nothing left or the send queue is full. If
  // another thread is already pumping, this only makes that thread poll again.
  void Pump();

  placement::Placement& placement() const { return placement_; }
  transport::StreamSender& sender() const { return *sender_; }

  Mutex mutex_;

 private:
  // Sending pauses while more than this many bytes are queued for the client.
  static constexpr std::size_t kMaxQueuedBytes = 1u << 20;

  // Does the work of Pump(), which catches its exceptions.
  void SendPending();

  placement::Placement& placement_;
  const std::shared_ptr<transport::StreamSender> sender_;
  bool pumping_ GUARDED_BY(mutex_) = false;     // A thread is in SendPending().
  bool poll_again_ GUARDED_BY(mutex_) = false;  // NextMessage() may have something new.
  bool paused_ GUARDED_BY(mutex_) = false;      // Sending waits for OnDrained().
  bool closed_ GUARDED_BY(mutex_) = false;
  // The number of OnDrained() calls. It detects a drain that races with a send.
  std::uint64_t drain_count_ GUARDED_BY(mutex_) = 0;
  std::optional<Status> final_status_ GUARDED_BY(mutex_);  // EndAfterThis() sets it.
};

// The handler of a watch stream. `Watch` is a WatchSender that has a method OnRequest().
template <class Request, class Watch>
class WatchStream final : public transport::TypedStreamHandler<Request> {
 public:
  template <class... Args>
  explicit WatchStream(placement::Placement& placement, Args... args)
      : watch_(std::make_shared<Watch>(placement, std::move(args)...)) {
    placement.watchers().Add(watch_);
  }

  void OnTyped(const Request& request) override { watch_->OnRequest(request); }
  void OnDrained() override { watch_->OnDrained(); }
  void OnClosed(const Status& /*status*/) override { watch_->Close(); }

 private:
  const std::shared_ptr<Watch> watch_;
};

}  // namespace rutile::rpc
