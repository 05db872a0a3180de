#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "base/time.h"
#include "transport/unary_channel.h"

namespace rutile::client {

// The client's connection to one server. The client makes only unary calls.
using Channel = transport::UnaryChannel;

// Creates the channel to an address of the form "host:port". It must not block.
using Connect = std::function<std::unique_ptr<Channel>(const std::string& address)>;

// An RPC to the placement leader, for methods that RawClient and TxnClient do not cover.
struct PlacementCall {
  std::string method = {};  // The form is "/package.Service/Call".
  // Serializes the request, whose header must carry the given cluster ID. It is called for each
  // attempt, and never after the call has completed.
  std::function<std::string(std::uint64_t cluster)> request = {};
  Duration timeout = Seconds(10);
  // Set this if the call is not idempotent. If an attempt may have been executed, the call then
  // fails with kDeadlineExceeded and is not retried.
  bool is_once = false;
};

}  // namespace rutile::client
