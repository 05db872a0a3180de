#include "transport/h2/routed_channel.h"

#include <map>
#include <utility>

#include "base/mutex.h"
#include "transport/h2/h2_channel.h"
#include "transport/h2/metadata.h"

namespace rutile::transport {
namespace {

class RoutedChannel final : public UnaryChannel {
 public:
  RoutedChannel(std::string address, Routing routing, posix::EventLoop& loop,
                ChannelOptions options)
      : address_(std::move(address)),
        routing_(std::make_shared<Routing>(std::move(routing))),
        loop_(loop),
        options_(std::move(options)) {}

  void Call(std::string method, std::string request, Duration timeout, Callback done) override {
    Via(routing_->find_proxy())
        .Call(std::move(method), std::move(request), timeout,
              [routing = routing_, done = std::move(done)](Status status, std::string response) {
                if (status.code() == Code::kIoError) routing->on_unreachable();
                done(std::move(status), std::move(response));
              });
  }

  Duration transfer_time() const override {
    MutexLock lock(mutex_);
    Duration total = {};
    for (const auto& [proxy, channel] : channels_) total += channel->transfer_time();
    return total;
  }

 private:
  UnaryChannel& Via(const std::optional<std::string>& proxy) {
    MutexLock lock(mutex_);
    std::unique_ptr<UnaryChannel>& channel = channels_[proxy.value_or("")];
    if (channel == nullptr) channel = NewChannelVia(proxy, address_, loop_, options_);
    return *channel;
  }

  const std::string address_;
  const std::shared_ptr<const Routing> routing_;  // A call can outlive the channel.
  posix::EventLoop& loop_;
  const ChannelOptions options_;
  mutable Mutex mutex_;
  std::map<std::string, std::unique_ptr<UnaryChannel>> channels_ GUARDED_BY(mutex_);
};

}  // namespace

std::unique_ptr<Channel> NewChannelVia(const std::optional<std::string>& proxy,
                                       const std::string& address, posix::EventLoop& loop,
                                       ChannelOptions options) {
  if (!proxy) return NewH2Channel(address, loop, options);
  options.metadata = [address, own = options.metadata, token = options.token] {
    Metadata headers = own ? own() : MakeAuthMetadata(token);
    headers.emplace_back("tikv-forwarded-host", address);
    return headers;
  };
  return NewH2Channel(*proxy, loop, options);
}

std::unique_ptr<UnaryChannel> NewRoutedChannel(std::string address, Routing routing,
                                               posix::EventLoop& loop, ChannelOptions options) {
  return std::make_unique<RoutedChannel>(std::move(address), std::move(routing), loop,
                                         std::move(options));
}

}  // namespace rutile::transport
