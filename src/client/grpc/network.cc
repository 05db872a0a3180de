#include "client/grpc/network.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "env/posix/descriptor.h"
#include "env/posix/read_file.h"
#include "transport/h2/h2_channel.h"
#include "transport/h2/listen_address.h"
#include "transport/h2/metadata.h"
#include "transport/h2/routed_channel.h"

namespace rutile::client {
namespace {

// Passes on the events of a client's stream, and calls `on_lost` if its connection may have failed.
class LossReporter final : public transport::StreamHandler {
 public:
  LossReporter(std::unique_ptr<StreamHandler> inner, std::function<void()> on_lost)
      : inner_(std::move(inner)), on_lost_(std::move(on_lost)) {}

  void OnMessage(const transport::Message& message) override { inner_->OnMessage(message); }
  bool wants_input() const override { return inner_->wants_input(); }
  void OnDrained() override { inner_->OnDrained(); }
  void OnTransfer(Duration time) override { inner_->OnTransfer(time); }
  void OnClosed(const Status& status) override {
    if (status.code() == Code::kIoError || status.code() == Code::kUnavailable) on_lost_();
    inner_->OnClosed(status);
  }

 private:
  const std::unique_ptr<StreamHandler> inner_;
  const std::function<void()> on_lost_;
};

class ClosedStream final : public transport::StreamSender {
 public:
  std::size_t Send(const transport::Message& /*message*/) override { return 0; }
  void Finish(Status /*status*/) override {}
};

}  // namespace

using transport::TlsContext;

Network::Network(const ClientOptions& options)
    : options_(options),
      token_(options.token),
      proxies_(*known_, clock_, [this](const auto& proxy, const std::string& address) {
        return transport::NewChannelVia(proxy, address, loop_,
                                        ChannelOptionsFor(/*names_cluster=*/true));
      }) {}

Result<std::unique_ptr<Network>> Network::Open(const ClientOptions& options) {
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
  std::unique_ptr<Network> network(new Network(options));
  if (!options.tls.empty()) {
    RUTILE_ASSIGN_OR_RETURN(network->tls_,
                            TlsContext::Load(options.tls, TlsContext::Side::kClient));
  }
  if (network->tls_ || options.reload_token) network->PollCredentials();
  return network;
}

WatchEnvironment Network::Environment(TxnClientOptions options) {
  options.endpoints = options_.endpoints;
  options.known = known_;
  const auto connect = [this](const std::string& address) {
    return transport::NewRoutedChannel(
        address,
        {.find_proxy = [this, address] { return proxies_.Find(address); },
         .on_unreachable = [this, address] { proxies_.Check(address); }},
        loop_, ChannelOptionsFor(/*names_cluster=*/true));
  };
  const auto create_file = []() -> Result<TemporaryFile> {
    std::uint64_t free_bytes = 0;
    RUTILE_ASSIGN_OR_RETURN(std::unique_ptr<File> file, posix::CreateUnnamedFile(&free_bytes));
    return TemporaryFile{.file = std::move(file), .max_bytes = free_bytes / 2};
  };
  return {.cluster = std::move(options),
          .connect = connect,
          .open_stream = std::bind_front(&Network::NewStream, this),
          .clock = clock_,
          .random = random_,
          .executor = executor_,
          .create_temporary_file = create_file};
}

std::shared_ptr<transport::StreamSender> Network::NewStream(
    const std::string& address, const std::string& method, const transport::Message& received,
    std::unique_ptr<transport::StreamHandler> handler) {
  // Another direct attempt would take longer to fail than the search for a proxy takes.
  if (proxies_.IsSearching(address)) {
    handler->OnClosed(Status(Code::kIoError, "the last connection to it has failed"));
    return std::make_shared<ClosedStream>();
  }
  const auto channel = transport::NewChannelVia(proxies_.Find(address), address, loop_,
                                                ChannelOptionsFor(/*names_cluster=*/true));
  const auto on_lost = [this, address] { proxies_.Check(address); };
  return channel->OpenStream(method, received,
                             std::make_unique<LossReporter>(std::move(handler), on_lost));
}

std::unique_ptr<transport::Channel> Network::NewChannel(const std::string& address,
                                                        bool names_cluster) {
  return transport::NewH2Channel(address, loop_, ChannelOptionsFor(names_cluster));
}

transport::ChannelOptions Network::ChannelOptionsFor(bool names_cluster) {
  const auto metadata = [this, names_cluster] {
    MutexLock lock(mutex_);
    transport::Metadata headers = transport::MakeAuthMetadata(token_);
    if (names_cluster && known_->id() != 0) {
      headers.emplace_back(transport::kClusterId, std::to_string(known_->id()));
    }
    return headers;
  };
  // Other gRPC servers treat more frequent pings as an attack.
  return {.keepalive_interval = Seconds(10), .tls = tls_, .metadata = metadata};
}

std::string Network::ReadTlsFiles() const {
  std::string contents;
  for (const std::string& path : {options_.tls.ca, options_.tls.cert, options_.tls.key}) {
    const Result<std::string> bytes =
        posix::IsRegularFile(path) ? posix::ReadFile(path) : std::string();
    if (bytes.ok()) contents += bytes.value();
  }
  return contents;
}

void Network::PollCredentials() {
  executor_.PostAfter(Seconds(1), [this] {
    PollCredentials();
    const Result<bool> reloaded = ReloadCredentials();
    const std::string error(reloaded.status().message());
    if (std::exchange(last_error_, error) != error && !reloaded.ok()) {
      options_.on_note(
          "warning: the certificate or token files have changed, but the old ones stay in use "
          "until the new ones are valid: " +
          error);
    } else if (reloaded.ok() && reloaded.value()) {
      options_.on_note("reloaded the certificate or token files");
    }
  });
}

// After an error the change stays pending, because a certificate and its key are not replaced in
// one step.
Result<bool> Network::ReloadCredentials() {
  const std::string files = ReadTlsFiles();
  const bool has_changed = files != tls_files_;
  if (has_changed) {
    RUTILE_ASSIGN_OR_RETURN(const auto loaded,
                            TlsContext::Load(options_.tls, TlsContext::Side::kClient));
    tls_->SwapWith(*loaded);
    tls_files_ = files;
  }
  if (!options_.reload_token) return has_changed;
  RUTILE_ASSIGN_OR_RETURN(const std::string token, options_.reload_token());
  MutexLock lock(mutex_);
  return std::exchange(token_, token) != token || has_changed;
}

}  // namespace rutile::client
