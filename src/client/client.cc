#include "client/client.h"

#include <algorithm>
#include <utility>

#include "client/routing/placement_client.h"
#include "client/watch/new_watch.h"
#include "env/posix/descriptor.h"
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
        txn_options(options.txn),
        raw_options(options.raw),
        raw(options.raw, NewConnect(), clock, executor),
        txn(options.txn, NewConnect(), clock, random, executor),
        placement(std::make_shared<PlacementClient>(
            PlacementOptions{.endpoints = options.endpoints,
                             .hedge_delay = std::min(options.raw.timeout, Seconds(5)) / 10},
            NewConnect(), clock, executor)) {}

  Connect NewConnect() {
    return [this](const std::string& address) { return NewChannel(address); };
  }
  std::unique_ptr<transport::Channel> NewChannel(const std::string& address) {
    // Other gRPC servers treat more frequent pings as an attack.
    return transport::NewH2Channel(address, loop,
                                   {.keepalive_interval = Seconds(10), .tls = tls, .token = token});
  }

  const std::shared_ptr<const transport::TlsContext> tls;
  const std::string token;
  const TxnClientOptions txn_options;
  const RawClientOptions raw_options;
  // Each watch holds a reference until its last request has finished.
  struct WatchGuard {
    ~WatchGuard() {
      if (on_released) on_released();
    }
    std::function<void()> on_released = {};
  };
  std::shared_ptr<WatchGuard> watches = std::make_shared<WatchGuard>();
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
  TxnClientOptions cluster = impl_->txn_options;
  if (options.is_raw) {
    const RawClientOptions& raw = impl_->raw_options;
    cluster = {.endpoints = raw.endpoints,
               .timeout = raw.timeout,
               .attempt_timeout = raw.attempt_timeout,
               .backoff_min = raw.backoff_min,
               .backoff_max = raw.backoff_max,
               .api = raw.api,
               .keyspace = raw.keyspace};
  }
  // Each stream has its own connection, which closes when the stream ends.
  const auto open_stream = [impl = impl_.get()](const std::string& address,
                                                const std::string& method,
                                                const transport::Message& received,
                                                std::unique_ptr<transport::StreamHandler> handler) {
    return impl->NewChannel(address)->OpenStream(method, received, std::move(handler));
  };
  const auto create_file = []() -> Result<TemporaryFile> {
    std::uint64_t free_bytes = 0;
    RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<File> file, posix::CreateUnnamedFile(&free_bytes));
    return TemporaryFile{.file = std::move(file), .max_bytes = free_bytes / 2};
  };
  return NewWatch(std::move(options), {.cluster = std::move(cluster),
                                       .connect = impl_->NewConnect(),
                                       .open_stream = open_stream,
                                       .clock = impl_->clock,
                                       .random = impl_->random,
                                       .executor = impl_->executor,
                                       .on_closed = [guard = impl_->watches] {},
                                       .create_temporary_file = create_file});
}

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
