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

// The node that a client asks for, who cannot reach it himself: one of `nodes`, or nothing if this
// is the one that is asked. Clients name it as "host:port" or by a URL. kInvalidArgument when it is
// not one of the cluster: a node is nobody's way to other machines.
Result<std::optional<std::string>> FindForwarded(const ForwardOptions& options,
                                                 std::string_view asked);

// The other side of a call that is passed on. What the client sends goes there as it comes, and
// back what is answered; each side is read from only as fast as the other takes it.
class ForwardedCall final : public transport::H2Stream {
 public:
  // `client`: where the call came in.
  explicit ForwardedCall(std::weak_ptr<transport::H2Stream> client) : client_(std::move(client)) {}

  // What the client sends, in the frames of gRPC; and that there is no more.
  void Say(std::string_view bytes);
  void End();
  // The stream to the other node is open.
  void Begin();
  // There will be none.
  void GiveUp(const Status& why);

 private:
  bool TakeRaw(std::string_view bytes) override;
  void OnHeader(std::string_view name, std::string_view value) override;
  void OnHeaders() override;
  void OnMessage(std::string_view) override {}
  void OnBadMessage(Status) override {}
  void OnEnd() override {}
  void OnDrained() override;
  void OnClosed(const Status& lost) override;

  const std::weak_ptr<transport::H2Stream> client_;
  std::string early_;  // Said before there was a stream.
  bool ended_ = false;
  std::string code_;  // Of gRPC; empty until the call has ended.
  std::string message_;
};

// Passes calls on to other nodes, over one connection to each. Owner of its loop only.
class Forwarder {
 public:
  Forwarder(const ForwardOptions& options, posix::EventLoop& loop)
      : options_(options), loop_(loop) {}

  // Makes the call `path` at `node`.
  void Pass(const std::string& node, const std::string& path, Duration timeout,
            const transport::Metadata& metadata, const std::shared_ptr<ForwardedCall>& call);
  // Ends the connections, and refuses more.
  void Close();

 private:
  class Link;
  // To one node.
  struct Way {
    std::weak_ptr<Link> link = {};
    // Which of the addresses is tried first; the next one after an attempt in vain.
    std::shared_ptr<std::size_t> first = std::make_shared<std::size_t>(0);
  };

  // Null: none of the addresses can be dialled.
  std::shared_ptr<Link> Connect(const std::string& node,
                                const std::vector<transport::SocketAddress>& addresses);

  const ForwardOptions& options_;
  posix::EventLoop& loop_;
  std::map<std::string, Way> ways_;
  // False once it has closed; tasks look here first, as it may be gone by then.
  const std::shared_ptr<bool> open_ = std::make_shared<bool>(true);
};

}  // namespace rutile::rpc
