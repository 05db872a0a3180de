#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>

#include "base/random.h"
#include "base/time.h"
#include "env/sim/world.h"
#include "sim/cluster/cluster.h"
#include "transport/stream.h"

namespace rutile::sim {

// Sees the messages of one stream at the node's end, in the order in which the node handles and
// sends them.
class StreamTap {
 public:
  virtual ~StreamTap() = default;
  virtual void OnRequest(const transport::Message& request) = 0;
  virtual void OnResponse(const transport::Message& response) = 0;
};

// The long-lived bidirectional streams of one simulated client. Like ClientNetwork, it replaces
// gRPC and carries serialized messages to the real services.
//
// Messages arrive in order after random delays. A node's output counts as written only when the
// client has received it, so a stalled client exerts backpressure. If a node's process ends, its
// clients notice that up to a few seconds later, as with keepalive pings. Clients
// cannot pause their streams with StreamHandler::wants_input().
//
// Not thread-safe: used on the simulation thread.
class ClientStreams {
 public:
  // `world` and `cluster` must outlive it, and no event may run after it is destroyed.
  ClientStreams(World& world, Cluster& cluster, Duration max_one_way);
  ~ClientStreams();
  ClientStreams(const ClientStreams&) = delete;
  ClientStreams& operator=(const ClientStreams&) = delete;

  // Opens a stream under the rules of transport::Channel::OpenStream().
  std::shared_ptr<transport::StreamSender> Open(const std::string& address,
                                                const std::string& method,
                                                const transport::Message& received,
                                                std::unique_ptr<transport::StreamHandler> handler,
                                                std::unique_ptr<StreamTap> tap);

  // These two faults hit a random open stream, if there is one. A reset loses the messages in
  // flight. During a stall, the client receives nothing.
  void ResetOne();
  void StallOne(Duration span);

 private:
  class Stream;
  class ClientSender;
  class ServerSender;
  struct ServerEnd;

  Stream* PickStream();

  World& world_;
  Cluster& cluster_;
  const Duration max_one_way_;
  SeededRandom random_;
  std::map<std::uint64_t, std::shared_ptr<Stream>> open_;  // By the order of opening.
  std::uint64_t opened_ = 0;
};

}  // namespace rutile::sim
