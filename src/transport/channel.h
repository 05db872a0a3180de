#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/entry_limits.h"
#include "base/status.h"
#include "base/time.h"
#include "transport/stream.h"
#include "transport/unary_channel.h"

namespace rutile::transport {

class TlsContext;

// The limits, keepalive and credentials of a channel.
struct ChannelOptions {
  // The largest message that is accepted from the server. A change feed sends the largest row
  // together with its old value.
  std::size_t max_receive_bytes = 2 * kMessageCeilingBytes;
  // A stream is canceled if more than this many bytes are waiting to be sent to the server.
  std::size_t stream_limit_bytes = 64u << 20;
  // A connection that receives nothing for the interval is pinged. It is closed if nothing arrives
  // within the timeout. Shorter limits apply while calls to a Rutile node are open.
  Duration keepalive_interval = Seconds(5);
  Duration keepalive_timeout = Seconds(3);
  // A client-side context (transport/h2/tls.h). If it is null, the connection is not encrypted.
  std::shared_ptr<const TlsContext> tls = {};
  std::string token = {};  // The bearer token that is sent with every call, if not empty.
  // If set, this returns the custom headers of each call, in place of the one for `token`.
  std::function<std::vector<std::pair<std::string, std::string>>()> metadata = {};
  // Asks a Rutile node to serve the connection on a thread that requests cannot block. It may then
  // carry only the stream between peers.
  bool carries_heartbeats = false;
};

// A connection to one server. It connects on first use and reconnects when the connection is lost.
// If the server is unreachable, calls fail immediately with kIoError instead of waiting for it.
//
// Thread-safe.
class Channel : public UnaryChannel {
 public:
  // Calls `method`, which has the form "/package.Service/Call", with serialized messages.
  void Call(std::string method, std::string request, Duration timeout, Callback done) override = 0;

  // Like Call(), with protobuf messages. `request` is serialized before this returns. `response` is
  // filled if the status is OK, and must stay valid until `done` has run on a thread of the
  // channel.
  virtual void CallMessage(const std::string& method, const Message& request, Message* response,
                           Duration timeout, std::function<void(Status)> done) = 0;

  // Opens a bidirectional stream. `received` is the prototype of incoming messages and must never
  // be destroyed. This does not block, and `handler` may be called before it returns. The stream
  // and its handler live until the stream is finished or lost, even if the channel and the sender
  // are destroyed.
  virtual std::shared_ptr<StreamSender> OpenStream(const std::string& method,
                                                   const Message& received,
                                                   std::unique_ptr<StreamHandler> handler) = 0;
};

}  // namespace rutile::transport
