#pragma once

#include <functional>
#include <memory>
#include <string>

#include "transport/unary_channel.h"

namespace rutile::client {

// The client's connection to one server. The client makes only unary calls.
using Channel = transport::UnaryChannel;

// Creates the channel to an address of the form "host:port". It must not block.
using Connect = std::function<std::unique_ptr<Channel>(const std::string& address)>;

}  // namespace rutile::client
