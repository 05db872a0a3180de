#pragma once

#include <memory>
#include <string>

#include "transport/channel.h"

namespace rutile::rpc {

// A channel of its own connection to `address`, "host:port", over gRPC. Does not connect yet.
std::unique_ptr<transport::Channel> NewGrpcChannel(const std::string& address,
                                                   const transport::ChannelOptions& options = {});

}  // namespace rutile::rpc
