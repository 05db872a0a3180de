#include "client/client.h"

#include <algorithm>
#include <utility>

#include "client/routing/placement_client.h"
#include "env/posix/event_loop.h"
#include "env/posix/posix_clock.h"
#include "env/posix/thread_executor.h"
#include "transport/h2/h2_channel.h"
#include "transport/h2/listen_address.h"
#include "transport/h2/tls.h"

namespace rutile::client {

// The order of the members matters. The threads are destroyed after the clients, and the event loop
// before the executor, because objects that the loop destroys may post to the executor.
struct Client::Impl {
  Impl(const ClientOptions& options, std::shared_ptr<const transport::TlsContext> tls_context)
      : tls(std::move(tls_context)),
        token(options.token),
        raw(options.raw, NewConnect(), clock, executor),
        txn(options.txn, NewConnect(), clock, random, executor),
        placement(std::make_shared<PlacementClient>(
            PlacementOptions{.endpoints = options.endpoints,
                             .hedge_delay = std::min(options.raw.timeout, Seconds(5)) / 10},
            NewConnect(), clock, executor)) {}

  Connect NewConnect() {
    return [this](const std::string& address) {
      // Other gRPC servers treat more frequent pings as an attack.
      return transport::NewH2Channel(
          address, loop, {.keepalive_interval = Seconds(10), .tls = tls, .token = token});
    };
  }

  const std::shared_ptr<const transport::TlsContext> tls;
  const std::string token;
  const posix::BootClock clock = {};
  SeededRandom random{posix::RandomSeed()};
  posix::ThreadExecutor executor{"client"};
  posix::EventLoop loop{"connections"};
  RawClient raw;
  TxnClient txn;
  std::shared_ptr<PlacementClient> placement;
};

Result<std::unique_ptr<Client>> Client::Open(ClientOptions options) {
  if (options.endpoints.empty()) {
    return Status(Code::kInvalidArgument,
                  "no endpoint is given: list nodes of the cluster as host:port");
  }
  for (const std::string& endpoint : options.endpoints) {
    RUTILE_RETURN_IF_ERROR(transport::CheckListenAddress(endpoint).WithContext("endpoint"));
  }
  if (!std::ranges::all_of(options.token, [](char c) { return c > ' ' && c <= '~'; })) {
    return Status(Code::kInvalidArgument, "the token must be printable ASCII without spaces");
  }
  std::shared_ptr<const transport::TlsContext> tls;
  if (!options.tls.empty()) {
    RUTILE_ASSIGN_OR_RETURN(
        tls, transport::TlsContext::Load(options.tls, transport::TlsContext::Side::kClient));
  }
  options.raw.endpoints = options.endpoints;
  options.txn.endpoints = options.endpoints;
  return std::unique_ptr<Client>(new Client(std::make_unique<Impl>(options, std::move(tls))));
}

Client::Client(std::unique_ptr<Impl> impl) : impl_(std::move(impl)) {}

Client::~Client() {
  struct Closed {};
  Await<Closed>([this](const auto& done) {
    impl_->placement->SetOnDestroyed([done] { done({}); });
    impl_->placement = nullptr;
  });
  AwaitClosed(impl_->txn);
  AwaitClosed(impl_->raw);
}

RawClient& Client::raw() { return impl_->raw; }
TxnClient& Client::txn() { return impl_->txn; }

void Client::CallPlacement(PlacementCall call, std::function<void(Result<std::string>)> done) {
  impl_->placement->Submit(
      {.method = call.method,
       .what = "a response to " + call.method,
       .deadline = impl_->clock.Now() + call.timeout,
       .is_once = call.is_once,
       .encode = std::move(call.request),
       .on_response =
           [done](const std::string& bytes) {
             done(bytes);
             return Status();
           },
       .fail = [done = std::move(done)](Status status) { done(std::move(status)); }});
}

Connect Client::connect() { return impl_->NewConnect(); }

}  // namespace rutile::client
