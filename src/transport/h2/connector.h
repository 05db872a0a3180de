#pragma once

#include <functional>
#include <string>
#include <vector>

#include "base/status.h"
#include "env/posix/event_loop.h"

namespace rutile::transport {

// A resolved address in the form that socket calls accept.
struct SocketAddress {
  int family = 0;
  std::string bytes = {};  // The bytes of a sockaddr.
};

// Resolves "host:port" and calls `done` on the owner of `loop`. A numeric address resolves
// immediately. A name is looked up on a resolver thread, and `done` is not called if the loop stops
// in the meantime. Errors are kInvalidArgument or kUnavailable, and name the address. Only the
// loop's owner may call this.
void Resolve(const std::string& address, posix::EventLoop& loop,
             std::function<void(Result<std::vector<SocketAddress>>)> done);

// Starts a non-blocking connect to `address` and returns the socket. Returns kUnavailable if that
// fails immediately.
Result<int> BeginConnect(const SocketAddress& address);

// Converts the errno of a call on a socket.
Status SocketError(int error);

}  // namespace rutile::transport
