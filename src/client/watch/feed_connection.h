#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "base/status.h"
#include "client/watch/new_watch.h"
#include "env/env.h"
#include "proto/cdcpb.pb.h"
#include "transport/stream.h"

namespace rutile::client {

// One change feed stream. It passes messages from the transport's thread to the executor through a
// small queue, and stops reading while that is full.
//
// It is used on the executor. Destroying it cancels the stream.
class FeedConnection {
 public:
  struct Input {
    std::vector<cdcpb::ChangeDataEvent> messages = {};
    std::optional<Status> end = {};  // It is set if the stream has ended after these messages.
    Duration transfer_time = {};     // See StreamHandler::OnTransfer().
  };

  // `on_input` is posted to `executor` when there is input, and not again before Take().
  FeedConnection(const OpenStream& open_stream, const std::string& address,
                 const std::string& method, Executor& executor, std::function<void()> on_input);
  ~FeedConnection();
  FeedConnection(const FeedConnection&) = delete;
  FeedConnection& operator=(const FeedConnection&) = delete;

  void Send(const cdcpb::ChangeDataRequest& request) { sender_->Send(request); }
  // Ends the stream. Take() reports that end later.
  void Cancel();
  Input Take();

 private:
  struct Inbox;
  class Handler;

  const std::shared_ptr<Inbox> inbox_;
  const std::shared_ptr<transport::StreamSender> sender_;
};

}  // namespace rutile::client
