#include "server/peers/peer_network.h"

#include <string_view>
#include <utility>

#include "base/random.h"
#include "store/message_lane.h"
#include "store/store_deps.h"
#include "transport/h2/h2_channel.h"
#include "transport/h2/routed_channel.h"

namespace rutile::server {
namespace {

// Connections between nodes are never idle, so silence means a failure. After a partition TCP
// retransmits with a growing backoff, and a new connection recovers sooner.
rpc::PeerTransport::ChannelFactory PeerChannelsOn(posix::EventLoop& loop,
                                                  transport::ChannelOptions options) {
  options.keepalive_interval = Seconds(1);
  options.keepalive_timeout = Seconds(2);
  return [&loop, options = std::move(options)](const std::string& address) {
    return transport::NewH2Channel(address, loop, options, transport::HandshakeWait::kLong);
  };
}

node::PeerRouter::Options RouterOptionsOf(const rpc::PeerTransportOptions& peer,
                                          std::uint64_t process) {
  const auto introduction = [get = peer.introduction] {
    const std::shared_ptr<const std::string> bytes = get();
    return bytes != nullptr ? *bytes : std::string();
  };
  const auto admit = [check = peer.admit](StoreId from, std::string_view bytes) {
    return bytes.empty() || check(from, bytes).ok();
  };
  return {.self = peer.self,
          .process = process,
          .election_timeout = peer.election_timeout,
          .on_election_timeout = peer.on_election_timeout,
          .introduction = introduction,
          .admit = admit};
}

}  // namespace

PeerNetwork::PeerNetwork(const Options& options, const Deps& deps)
    : reconnects_(options.identity.name, [&loop = deps.snapshot_loop,
                                          channel = options.channel](const std::string& address) {
        return transport::NewH2Channel(address, loop, channel);
      }) {
  posix::EventLoop& first_loop = *deps.region_loops.front();
  rpc::PeerTransportOptions peer;
  peer.cluster = options.identity.cluster;
  peer.self = options.identity.store;
  peer.log = [&logger = deps.logger](std::string_view line) { RUTILE_LOG(logger, kWarn, line); };
  peer.has_large_rows = options.has_large_rows;
  peer.queue_bytes = options.queue_bytes;
  peer.lane_of = node::PeerRouter::LaneOf;
  peer.shard_of = [shards = deps.region_loops.size()](std::string_view message) {
    const RegionId region = store::RegionOfMessage(message);
    return region < store::kFirstUserRegion ? 0 : store::ExecutorIndexOf(region, shards);
  };
  peer.election_timeout = options.election_timeout;
  peer.on_election_timeout = [this](StoreId from, Duration timeout) {
    lease_guard_->ObservePeer(from, timeout);
  };
  deps.identity_guard.Configure(&peer);
  transport_ = std::make_unique<rpc::PeerTransport>(peer, deps.clock, first_loop,
                                                    std::make_unique<SeededRandom>(options.seed),
                                                    PeerChannelsOn(first_loop, options.channel));
  router_ = std::make_unique<node::PeerRouter>(RouterOptionsOf(peer, options.seed), *transport_,
                                               first_loop);
  lease_guard_ = std::make_unique<store::LeaseGuard>(*router_, options.election_timeout, deps.clock,
                                                     deps.logger);
  for (posix::EventLoop* loop : deps.region_loops) {
    if (loop != &first_loop) transport_->AddShard(*loop, PeerChannelsOn(*loop, options.channel));
  }
  transport_->SetBulkLane(deps.snapshot_loop, PeerChannelsOn(deps.snapshot_loop, options.channel));
  transport::ChannelOptions heartbeats = options.channel;
  heartbeats.carries_heartbeats = true;
  transport_->SetHeartbeatLane(PeerChannelsOn(first_loop, std::move(heartbeats)));
}

void PeerNetwork::SetAddresses(const std::vector<placement::Member>& members) {
  for (const placement::Member& member : members) {
    transport_->SetAddress(member.store, member.address);
  }
}

void PeerNetwork::CheckReconnects(const placement::Placement& placement,
                                  ProblemRegistry& problems) {
  std::vector<placement::StoreStatus> peers = placement.Stores();
  // The others are reported as down, or as having a broken link.
  std::erase_if(peers, [&](const placement::StoreStatus& peer) {
    const bool is_running =
        peer.heartbeat_age && *peer.heartbeat_age < Seconds(2) && !peer.heartbeat.is_stopping;
    return peer.info.id == placement.self() || !is_running || router_->FindProxy(peer.info.address);
  });
  reconnects_.Tick(peers, problems);
}

client::Connect PeerNetwork::RoutedChannels(posix::EventLoop& loop,
                                            transport::ChannelOptions options) const {
  return [this, &loop, options = std::move(options)](const std::string& address) {
    const auto find_proxy = [this, address] { return router_->FindProxy(address); };
    return transport::NewRoutedChannel(address, {.find_proxy = find_proxy}, loop, options);
  };
}

}  // namespace rutile::server
