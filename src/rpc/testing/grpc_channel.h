#pragma once

#include <memory>
#include <string>

#include "transport/channel.h"

namespace rutile::rpc {

// Returns a channel to `address` ("host:port") that is implemented with the gRPC library, for
// interoperability tests. It has its own connection, which it opens on first use.
std::unique_ptr<transport::Channel> NewGrpcChannel(const std::string& address,
                                                   const transport::ChannelOptions& options = {});

}  // namespace rutile::rpc
