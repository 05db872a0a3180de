#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "base/diagnostics/problem.h"
#include "client/channel.h"
#include "placement/placement.h"

namespace rutile::server {

// Finds the peers that this node reaches only over old connections.
//
// An open connection survives a change of certificates, secrets, DNS or firewalls, so the cluster
// would fail only at the next restart. This check therefore keeps opening a new connection to one
// running peer after another, and makes a call on it that only nodes may make.
//
// Not thread-safe: used on the operations executor. It does not block.
class ReconnectCheck {
 public:
  // `connect` must open a direct connection, with the node's current credentials.
  ReconnectCheck(std::string self, client::Connect connect)
      : self_(std::move(self)), connect_(std::move(connect)) {}

  // Call it once a second, with the other nodes that are running and have no detour.
  void Tick(const std::vector<placement::StoreStatus>& peers, ProblemRegistry& problems);

 private:
  struct Answer;
  struct Peer {
    std::uint64_t process = 0;  // The failures concern this process of the peer.
    int failures = 0;           // The number of consecutive failures.
    std::unique_ptr<client::Channel> channel = {};  // It is set while a call is outstanding.
    std::shared_ptr<Answer> answer = {};
  };

  void Call(const std::string& address, Peer& peer);
  void Collect(const placement::StoreInfo& info, Peer& peer, ProblemRegistry& problems) const;

  const std::string self_;
  const client::Connect connect_;
  std::map<StoreId, Peer> peers_;
  std::size_t ticks_ = 0;
};

}  // namespace rutile::server
