#include "server/peers/peer_network.h"

#include <map>
#include <string_view>
#include <utility>

#include "base/mutex.h"
#include "base/random.h"
#include "transport/h2/h2_channel.h"
#include "transport/h2/metadata.h"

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

// Calls one node, directly or through the rpc::Forwarder of a proxy. Thread-safe.
class RoutedChannel final : public client::Channel {
 public:
  RoutedChannel(std::string address, const node::PeerRouter& router, posix::EventLoop& loop,
                transport::ChannelOptions options)
      : address_(std::move(address)), router_(router), loop_(loop), options_(std::move(options)) {}

  void Call(std::string method, std::string request, Duration timeout, Callback done) override {
    ChannelTo(router_.FindProxy(address_).value_or(address_))
        .Call(std::move(method), std::move(request), timeout, std::move(done));
  }

 private:
  client::Channel& ChannelTo(const std::string& hop) {
    MutexLock lock(mutex_);
    std::unique_ptr<client::Channel>& channel = channels_[hop];
    if (channel != nullptr) return *channel;
    transport::ChannelOptions options = options_;
    if (hop != address_) {
      transport::Metadata metadata = transport::MakeAuthMetadata(options.token);
      metadata.emplace_back("tikv-forwarded-host", address_);
      options.metadata = [metadata] { return metadata; };
    }
    channel = transport::NewH2Channel(hop, loop_, options);
    return *channel;
  }

  const std::string address_;
  const node::PeerRouter& router_;
  posix::EventLoop& loop_;
  const transport::ChannelOptions options_;
  Mutex mutex_;
  std::map<std::string, std::unique_ptr<client::Channel>> channels_ GUARDED_BY(mutex_);
};

}  // namespace

PeerNetwork::PeerNetwork(const Options& options, const Deps& deps) {
  rpc::PeerTransportOptions peer;
  peer.cluster = options.identity.cluster;
  peer.self = options.identity.store;
  peer.log = [&logger = deps.logger](std::string_view line) { RUTILE_LOG(logger, kWarn, line); };
  peer.is_urgent = node::PeerRouter::IsUrgent;
  peer.election_timeout = options.election_timeout;
  peer.on_election_timeout = [this](StoreId from, Duration timeout) {
    lease_guard_->ObservePeer(from, timeout);
  };
  deps.identity_guard.Configure(&peer);
  transport_ = std::make_unique<rpc::PeerTransport>(
      peer, deps.clock, deps.raft_loop, std::make_unique<SeededRandom>(options.seed),
      PeerChannelsOn(deps.raft_loop, options.channel));
  router_ = std::make_unique<node::PeerRouter>(RouterOptionsOf(peer, options.seed), *transport_,
                                               deps.raft_loop);
  lease_guard_ = std::make_unique<store::LeaseGuard>(*router_, options.election_timeout, deps.clock,
                                                     deps.logger);
  transport_->SetBulkLane(deps.snapshot_loop, PeerChannelsOn(deps.snapshot_loop, options.channel));
}

void PeerNetwork::SetAddresses(const std::vector<placement::Member>& members) {
  for (const placement::Member& member : members) {
    transport_->SetAddress(member.store, member.address);
  }
}

client::Connect PeerNetwork::RoutedChannels(posix::EventLoop& loop,
                                            transport::ChannelOptions options) const {
  return [this, &loop, options = std::move(options)](const std::string& address) {
    return std::make_unique<RoutedChannel>(address, *router_, loop, options);
  };
}

}  // namespace rutile::server
