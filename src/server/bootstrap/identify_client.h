#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "base/status.h"
#include "client/channel.h"
#include "node/bootstrap/founder.h"
#include "proto/rutile/node.pb.h"

namespace rutile::server {

inline constexpr char kIdentifyMethod[] = "/rutile.Node/Identify";

void ToProto(const node::Founding& founding, FoundingDecree* out);
// Returns nothing for an empty message.
std::optional<node::Founding> FromProto(const FoundingDecree& decree);

// Returns the digest that represents a --cluster-token in messages.
std::uint64_t TokenDigest(const std::string& token);

// Sends Identify requests to other nodes. For a node of an earlier release, which lacks that call,
// it derives the response from the node's status.
//
// Not thread-safe. Calls block for a few seconds at most.
class IdentifyClient {
 public:
  explicit IdentifyClient(client::Connect connect) : connect_(std::move(connect)) {}

  // Sends `request` to all `addresses` concurrently, and returns the responses by address.
  std::map<std::string, Result<IdentifyResponse>> Ask(const std::set<std::string>& addresses,
                                                      const IdentifyRequest& request);

 private:
  // Sends each node the call that its release supports, as far as that is known.
  std::map<std::string, Result<IdentifyResponse>> AskOnce(const std::set<std::string>& addresses,
                                                          const IdentifyRequest& request);

  struct Connection {
    std::unique_ptr<client::Channel> channel = {};
    bool is_earlier_release = false;
  };

  const client::Connect connect_;
  // A connection is dropped after a failure, because its channel would delay the next attempt.
  std::map<std::string, Connection> connections_;
};

}  // namespace rutile::server
