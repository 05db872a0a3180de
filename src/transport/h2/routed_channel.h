#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "env/posix/event_loop.h"
#include "transport/channel.h"

namespace rutile::transport {

// Returns a channel to `address`. If there is a `proxy`, that node forwards the calls.
std::unique_ptr<Channel> NewChannelVia(const std::optional<std::string>& proxy,
                                       const std::string& address, posix::EventLoop& loop,
                                       ChannelOptions options);

// The callbacks run on any thread, and must not block.
struct Routing {
  std::function<std::optional<std::string>()> find_proxy = {};
  std::function<void()> on_unreachable = [] {};  // A call has failed with kIoError.
};

// Returns a channel to `address` that asks `routing` for the path of each call.
std::unique_ptr<UnaryChannel> NewRoutedChannel(std::string address, Routing routing,
                                               posix::EventLoop& loop, ChannelOptions options);

}  // namespace rutile::transport
