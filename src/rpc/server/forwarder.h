#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/status.h"
#include "base/time.h"
#include "env/posix/event_loop.h"
#include "rpc/server/server.h"
#include "transport/h2/connector.h"
#include "transport/h2/h2_connection.h"

namespace rutile::rpc {

// Resolves the node to which a client wants its call forwarded because it cannot reach that node
// directly. `requested` is "host:port" or a URL. Returns the node's address, or nullopt if it is
// this node. Returns kInvalidArgument if it is not a node of the cluster, so that a node cannot be
// used as a proxy to other machines.
Result<std::optional<std::string>> FindForwardTarget(const ForwardOptions& options,
                                                     std::string_view requested);

// The outgoing stream of a forwarded call. It relays the request bytes to the target node and the
// response bytes back, without decoding them. Each side is read only as fast as the other side
// accepts data.
//
// Not thread-safe: used only by the owner of the event loop.
class ForwardedCall final : public transport::H2Stream {
 public:
  // `client` is the stream on which the call arrived.
  explicit ForwardedCall(std::weak_ptr<transport::H2Stream> client) : client_(std::move(client)) {}

  // Relays request bytes from the client, in gRPC framing.
  void ForwardRequest(std::string_view bytes);
  // Called when the client has sent its whole request.
  void FinishRequest();
  // Called when the stream to the target node is open.
  void OnOpened();
  // Passes the progress of the connection to the target node on to the client.
  void OnTransfer(Duration time) {
    if (const auto client = client_.lock()) client->ReportProgress(time);
  }
  // Ends the client's call with an error, because the target node did not provide a status.
  void FailCall(const Status& why);

 private:
  bool ConsumeRaw(std::string_view bytes) override;
  void OnHeader(std::string_view name, std::string_view value) override;
  void OnHeaders() override;
  void OnMessage(std::string_view) override {}
  void OnBadMessage(Status) override {}
  void OnEnd() override {}
  void OnDrained() override;
  void OnClosed(const Status& lost) override;

  const std::weak_ptr<transport::H2Stream> client_;
  std::string buffered_request_;  // Received before the stream was open.
  bool is_request_finished_ = false;
  std::string code_;     // The target's grpc-status. It is empty until the call has ended.
  std::string message_;  // The target's grpc-message.
  Reason reason_ = Reason::kNone;
};

// Forwards calls to other nodes, over one connection to each.
//
// Not thread-safe: used only by the owner of its event loop.
class Forwarder {
 public:
  Forwarder(const ForwardOptions& options, posix::EventLoop& loop)
      : options_(options), loop_(loop) {}

  // Opens the stream of `call` to the method `path` on `node`, and connects first if necessary.
  void Forward(const std::string& node, const std::string& path, Duration timeout,
               const transport::Metadata& metadata, const std::shared_ptr<ForwardedCall>& call);
  // Closes the connections, and abandons the calls that wait for name resolution.
  void Close();

 private:
  class NodeConnection;
  // The connection state for one target node.
  struct Destination {
    std::weak_ptr<NodeConnection> connection = {};
    // The index of the resolved address to try first. It advances after each failed connection
    // attempt.
    std::shared_ptr<std::size_t> first_address = std::make_shared<std::size_t>(0);
  };

  // Starts to connect to one of `addresses`. Returns null if that fails for all of them.
  std::shared_ptr<NodeConnection> Connect(const std::string& node,
                                          const std::vector<transport::SocketAddress>& addresses);

  const ForwardOptions& options_;
  posix::EventLoop& loop_;
  std::map<std::string, Destination> destinations_;
  // False after Close(). Callbacks check it first, because the forwarder may have been destroyed.
  const std::shared_ptr<bool> open_ = std::make_shared<bool>(true);
};

}  // namespace rutile::rpc
