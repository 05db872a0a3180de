#pragma once

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "base/diagnostics/log.h"
#include "base/time.h"
#include "client/channel.h"
#include "env/env.h"
#include "env/posix/event_loop.h"
#include "node/bootstrap/identity.h"
#include "node/peer_router.h"
#include "placement/placement.h"
#include "rpc/dispatch/methods.h"
#include "rpc/peer/peer_transport.h"
#include "server/peers/identity_guard.h"
#include "server/peers/reconnect_check.h"
#include "store/liveness/lease_guard.h"
#include "transport/channel.h"

namespace rutile::server {

// Carries Raft messages and snapshots between this node and its peers.
//
// It connects the peer transport to two checks on what arrives. The identity guard rejects streams
// from other clusters and from stale copies of a store. The lease guard suspends lease reads while
// a peer has a shorter election timeout than this node. The router between them takes messages
// around a broken link, and applies both checks to their origin.
//
// Thread-safe. It must outlive the node.
class PeerNetwork {
 public:
  struct Options {
    node::Identity identity = {};
    Duration election_timeout = {};
    transport::ChannelOptions channel = {};
    std::uint64_t seed = 0;  // Seeds the jitter of reconnects, and identifies the process.
    bool has_large_rows = false;
    std::size_t queue_bytes = rpc::PeerTransportOptions().queue_bytes;
  };
  // All of these outlive the network.
  struct Deps {
    IdentityGuard& identity_guard;
    std::vector<posix::EventLoop*> region_loops;
    posix::EventLoop& snapshot_loop;
    const Clock& clock;
    Logger& logger;
  };
  PeerNetwork(const Options& options, const Deps& deps);
  PeerNetwork(const PeerNetwork&) = delete;
  PeerNetwork& operator=(const PeerNetwork&) = delete;

  // Returns the transport that the node must use.
  Transport& node_transport() { return *lease_guard_; }
  // Accepts streams from peers on the port that serves `methods`.
  void Register(rpc::Methods* methods) { transport_->Register(*methods); }
  // Adds or changes the addresses of `members`. Those of other stores are kept.
  void SetAddresses(const std::vector<placement::Member>& members);
  node::PeerRouter& router() { return *router_; }
  // Returns a factory of channels for calls to other nodes. While the link to a node is broken,
  // calls to it go through the router's proxy. No call may start after the network is destroyed.
  client::Connect RoutedChannels(posix::EventLoop& loop, transport::ChannelOptions options) const;
  Duration ReplicationTime() const { return transport_->ReplicationTime(); }
  bool has_large_rows() const { return transport_->has_large_rows(); }
  // Returns a line for each peer whose election timeout suspends lease reads.
  std::vector<std::string> Warnings() const { return lease_guard_->Warnings(); }
  // Reports the running nodes to which no new connection can be opened. Call it once a second, on
  // one thread.
  void CheckReconnects(const placement::Placement& placement, ProblemRegistry& problems);

 private:
  // These two outlive the transport, which calls them.
  std::unique_ptr<store::LeaseGuard> lease_guard_;
  ReconnectCheck reconnects_;
  std::unique_ptr<node::PeerRouter> router_;
  std::unique_ptr<rpc::PeerTransport> transport_;
};

}  // namespace rutile::server
