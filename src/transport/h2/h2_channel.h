#pragma once

#include <memory>
#include <string>

#include "env/posix/event_loop.h"
#include "transport/channel.h"

namespace rutile::transport {

// Says how long calls wait for a server that has accepted the connection to answer a TLS handshake.
enum class HandshakeWait {
  kShort,  // The caller can turn to another server.
  kLong,
};

// Creates a channel with its own HTTP/2 connection to `address` ("host:port"), using TLS if the
// options say so. It connects on first use. Its callbacks run on the owner of `loop`, which must
// outlive the channel and its streams.
std::unique_ptr<Channel> NewH2Channel(const std::string& address, posix::EventLoop& loop,
                                      const ChannelOptions& options = {},
                                      HandshakeWait wait = HandshakeWait::kShort);

// Returns a process-wide event loop for clients that have none of their own. It is never destroyed.
posix::EventLoop& SharedClientLoop();

}  // namespace rutile::transport
