#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "base/time.h"
#include "client/routing/connections.h"
#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"
#include "sim/cluster/cluster.h"

namespace rutile::sim {

// The simulated network between clients and nodes, which replaces gRPC. A call reaches the same
// services as on a real server, with the same serialized bytes.
//
// Requests and responses are delayed at random. A request to a node that is down is refused. If the
// process dies during a call, the call fails or is never answered. Clients run on their own
// executor, with a clock that shows the world's time.
//
// Not thread-safe: used on the simulation thread.
class ClientNetwork {
 public:
  // `world` and `cluster` must outlive it, and no event may run after it is destroyed.
  ClientNetwork(World& world, Cluster& cluster, Duration max_one_way);
  ClientNetwork(const ClientNetwork&) = delete;
  ClientNetwork& operator=(const ClientNetwork&) = delete;

  // Returns a connection factory for one client. `on_call` receives the target store of each call.
  client::Connect Connector(std::function<void(StoreId)> on_call);
  // Returns the addresses of all nodes, starting with node `first`.
  std::vector<std::string> Endpoints(std::size_t first) const;
  // Calls a method of one node. Only a client-streaming method takes more than one request.
  void Call(std::size_t node, std::string method, std::vector<std::string> requests,
            Duration timeout, client::Channel::Callback done);
  const Clock& clock() const { return clock_; }
  Executor& executor() { return executor_; }

 private:
  class NodeChannel;
  struct Link;
  using Send = std::function<void(Status, std::string)>;

  // Delivers a request to the node. `send` receives the response; only its first call has an
  // effect.
  void Deliver(std::size_t node, std::string method, std::vector<std::string> requests, Send send);

  Cluster& cluster_;
  const std::shared_ptr<Link> link_;
  SimClock clock_;
  SimExecutor executor_;
};

}  // namespace rutile::sim
