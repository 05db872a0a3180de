#include "server/peers/peer_network.h"

#include <string_view>
#include <utility>

#include "base/random.h"
#include "transport/h2/h2_channel.h"

namespace rutile::server {
namespace {

// Connections between nodes are never idle, so silence means a failure. After a partition TCP
// retransmits with a growing backoff, and a new connection recovers sooner.
rpc::PeerTransport::ChannelFactory PeerChannelsOn(posix::EventLoop& loop,
                                                  transport::ChannelOptions options) {
  options.keepalive_interval = Seconds(1);
  options.keepalive_timeout = Seconds(2);
  return [&loop, options = std::move(options)](const std::string& address) {
    return transport::NewH2Channel(address, loop, options);
  };
}

}  // namespace

PeerNetwork::PeerNetwork(const Options& options, const Deps& deps) {
  rpc::PeerTransportOptions peer;
  peer.cluster = options.identity.cluster;
  peer.self = options.identity.store;
  peer.log = [&logger = deps.logger](std::string_view line) { RUTILE_LOG(logger, kWarn, line); };
  peer.election_timeout = options.election_timeout;
  peer.on_election_timeout = [this](StoreId from, Duration timeout) {
    lease_guard_->ObservePeer(from, timeout);
  };
  deps.identity_guard.Configure(&peer);
  transport_ = std::make_unique<rpc::PeerTransport>(
      std::move(peer), deps.clock, deps.raft_loop, std::make_unique<SeededRandom>(options.seed),
      PeerChannelsOn(deps.raft_loop, options.channel));
  lease_guard_ = std::make_unique<store::LeaseGuard>(*transport_, options.election_timeout,
                                                     deps.clock, deps.logger);
  transport_->SetBulkLane(deps.snapshot_loop, PeerChannelsOn(deps.snapshot_loop, options.channel));
}

void PeerNetwork::SetAddresses(const std::vector<placement::Member>& members) {
  for (const placement::Member& member : members) {
    transport_->SetAddress(member.store, member.address);
  }
}

}  // namespace rutile::server
