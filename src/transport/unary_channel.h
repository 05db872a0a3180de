#pragma once

#include <functional>
#include <string>

#include "base/status.h"
#include "base/time.h"

namespace rutile::transport {

// Makes unary calls to one server, by method name and with serialized messages. This is all that
// the client library needs from a network. It is implemented over gRPC and by the simulator.
//
// Thread-safe.
class UnaryChannel {
 public:
  // Receives the serialized response if the status is OK. It runs exactly once, on a thread of the
  // channel or inside Call, and must not block.
  using Callback = std::function<void(Status, std::string response)>;

  // The former name of this class, which subclasses of client::Channel may use without a namespace.
  using Channel = UnaryChannel;

  virtual ~UnaryChannel() = default;

  // Calls `method`, which has the form "/package.Service/Call".
  //
  // kIoError means that the server was unreachable or did not accept the call, so the call had no
  // effect. The outcome is unknown after kDeadlineExceeded (`timeout` has passed) and after
  // kUnavailable (the connection was lost).
  virtual void Call(std::string method, std::string request, Duration timeout, Callback done) = 0;

  // Returns the total time that the channel has spent on large transfers that made progress. Such
  // time does not count toward the timeout of a call that takes part in them or waits for them.
  virtual Duration transfer_time() const { return {}; }
};

}  // namespace rutile::transport
