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

// Returns what stands for a --cluster-token in messages.
std::uint64_t TokenDigest(const std::string& token);

// Asks nodes who they are. For a node of an earlier release, which lacks the call, it fills in the
// answer from that node's status.
//
// Not thread-safe. Calls block for a few seconds at most.
class IdentifyClient {
 public:
  explicit IdentifyClient(client::Connect connect) : connect_(std::move(connect)) {}

  // Asks all at the same time, and returns the answers by address.
  std::map<std::string, Result<IdentifyResponse>> Ask(const std::set<std::string>& addresses,
                                                      const IdentifyRequest& request);

 private:
  // Asks each node in the way that its release understands, as far as that is known.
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
