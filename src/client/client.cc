#include "client/client.h"

#include <algorithm>
#include <utility>

#include "client/grpc/network.h"
#include "client/routing/placement_client.h"
#include "client/watch/new_watch.h"

namespace rutile::client {

struct Client::Impl {
  Impl(const ClientOptions& options, std::unique_ptr<Network> opened)
      : network(std::move(opened)),
        env(network->Environment(options.txn)),
        raw_options(Complete(options.raw)),
        raw(raw_options, env.connect, env.clock, env.executor),
        txn(env.cluster, env.connect, env.clock, env.random, env.executor),
        placement(std::make_shared<PlacementClient>(
            PlacementOptions{.endpoints = options.endpoints,
                             .hedge_delay = std::min(options.raw.timeout, Seconds(5)) / 10,
                             .known = env.cluster.known},
            env.connect, env.clock, env.executor)) {}

  RawClientOptions Complete(RawClientOptions options) const {
    options.endpoints = env.cluster.endpoints;
    options.known = env.cluster.known;
    return options;
  }

  const std::unique_ptr<Network> network;  // It comes first, so that it outlives the clients.
  const WatchEnvironment env;
  const RawClientOptions raw_options;
  // Each watch holds a reference until its last request has finished.
  struct WatchGuard {
    ~WatchGuard() {
      if (on_released) on_released();
    }
    std::function<void()> on_released = {};
  };
  std::shared_ptr<WatchGuard> watches = std::make_shared<WatchGuard>();
  RawClient raw;
  TxnClient txn;
  std::shared_ptr<PlacementClient> placement;
};

Result<std::unique_ptr<Client>> Client::Open(ClientOptions options) {
  RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<Network> network, Network::Open(options));
  return std::unique_ptr<Client>(new Client(std::make_unique<Impl>(options, std::move(network))));
}

Client::Client(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

Client::~Client() {
  struct Closed {};
  Await<Closed>([this](const auto& done) {
    impl_->watches->on_released = [done] { done({}); };
    impl_->watches = nullptr;
  });
  Await<Closed>([this](const auto& done) {
    impl_->placement->SetOnDestroyed([done] { done({}); });
    impl_->placement = nullptr;
  });
  AwaitClosed(impl_->txn);
  AwaitClosed(impl_->raw);
}

RawClient& Client::raw() { return impl_->raw; }
TxnClient& Client::txn() { return impl_->txn; }

std::unique_ptr<Watch> Client::StartWatch(WatchOptions options) {
  TxnClientOptions cluster = impl_->env.cluster;
  if (options.is_raw) {
    const RawClientOptions& raw = impl_->raw_options;
    cluster = {.timeout = raw.timeout,
               .attempt_timeout = raw.attempt_timeout,
               .backoff_min = raw.backoff_min,
               .backoff_max = raw.backoff_max,
               .api = raw.api,
               .keyspace = raw.keyspace};
  }
  WatchEnvironment environment = impl_->network->Environment(std::move(cluster));
  environment.on_closed = [guard = impl_->watches] {};
  return NewWatch(std::move(options), std::move(environment));
}

void Client::CallPlacement(PlacementCall call, std::function<void(Result<std::string>)> done) {
  impl_->placement->CallEncoded(std::move(call), std::move(done));
}

Connect Client::connect() {
  return [this](const std::string& address) {
    return impl_->network->NewChannel(address, /*names_cluster=*/false);
  };
}

}  // namespace rutile::client
