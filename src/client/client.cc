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

// The threads go last, and that of the connections first: what it destroys may post to the other.
struct Client::Parts {
  Parts(const ClientOptions& options, std::shared_ptr<const transport::TlsContext> tls_context)
      : tls(std::move(tls_context)),
        token(options.token),
        raw(options.raw, NewConnect(), clock, executor),
        txn(options.txn, NewConnect(), clock, random, executor),
        placement(std::make_shared<PlacementCalls>(
            PlacementOptions{.endpoints = options.endpoints,
                             .patience = std::min(options.raw.timeout, Seconds(5)) / 10},
            NewConnect(), clock, executor)) {}

  Connect NewConnect() {
    return [this](const std::string& address) {
      // More often servers of others take for an attack.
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
  std::shared_ptr<PlacementCalls> placement;
};

Result<std::unique_ptr<Client>> Client::Open(ClientOptions options) {
  if (options.endpoints.empty()) {
    return Status(Code::kInvalidArgument,
                  "no endpoint is given: name nodes of the cluster, as host:port");
  }
  for (const std::string& endpoint : options.endpoints) {
    RUTILE_RETURN_IF_ERROR(transport::CheckListenAddress(endpoint).WithContext("endpoint"));
  }
  if (!std::ranges::all_of(options.token, [](char c) { return c > ' ' && c <= '~'; })) {
    return Status(Code::kInvalidArgument, "a token is one word of printable ASCII");
  }
  std::shared_ptr<const transport::TlsContext> tls;
  if (!options.tls.empty()) {
    RUTILE_ASSIGN_OR_RETURN(
        tls, transport::TlsContext::Load(options.tls, transport::TlsContext::Side::kClient));
  }
  options.raw.endpoints = options.endpoints;
  options.txn.endpoints = options.endpoints;
  return std::unique_ptr<Client>(new Client(std::make_unique<Parts>(options, std::move(tls))));
}

Client::Client(std::unique_ptr<Parts> parts) : parts_(std::move(parts)) {}

Client::~Client() {
  struct Closed {};
  Await<Closed>([this](const auto& done) {
    parts_->placement->SetOnEnd([done] { done({}); });
    parts_->placement = nullptr;
  });
  AwaitClosed(parts_->txn);
  AwaitClosed(parts_->raw);
}

RawClient& Client::raw() { return parts_->raw; }
TxnClient& Client::txn() { return parts_->txn; }

void Client::CallPlacement(PlacementCall call, std::function<void(Result<std::string>)> done) {
  parts_->placement->Ask(
      {.method = call.method,
       .what = "an answer to " + call.method,
       .deadline = parts_->clock.Now() + call.timeout,
       .is_once = call.is_once,
       .encode = std::move(call.request),
       .take =
           [done](const std::string& bytes) {
             done(bytes);
             return Status();
           },
       .fail = [done = std::move(done)](Status status) { done(std::move(status)); }});
}

Connect Client::connect() { return parts_->NewConnect(); }

}  // namespace rutile::client
