#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "base/backoff.h"
#include "base/diagnostics/log.h"
#include "base/ids.h"
#include "base/time.h"
#include "client/channel.h"
#include "env/env.h"
#include "placement/placement.h"
#include "proto/rutile/node.pb.h"

namespace rutile::server {

// Finds nodes that have changed their addresses, without needing a quorum.
//
// While a node is disconnected, the finder sends a member query to the addresses from the command
// line, to those of disconnected nodes, and to a few live nodes. A node is trusted only about its
// own address. What it reports about others is a hint, which is queried in the next round. So it is
// enough that the nodes can be connected through the addresses that any of them were given.
//
// It also finds nodes that have joined since this one last heard from placement. One of them may
// now lead placement, and cannot send the new list of members until this node can reply.
//
// Not thread-safe: after Start() it runs on the executor.
class PeerFinder {
 public:
  struct Deps {
    placement::Placement& placement;
    JoinRequest query;  // See NewMemberQuery().
    std::set<std::string> seeds;
    client::Connect connect;
    std::function<void()> on_removed;  // Runs at most once, if a peer says this node was removed.
    // Receives, repeatedly, each node that sends heartbeats but is not a known member yet.
    std::function<void(const placement::Member&)> on_unlisted;
    Executor& executor;
    const Clock& clock;
    Logger& logger;
  };
  // The references outlive the finder, and the executor stops before it is destroyed.
  explicit PeerFinder(Deps deps);

  void Start();

 private:
  struct Inbox;

  void Poll();
  void StartRound(const std::vector<placement::StoreStatus>& stores);
  void HandleResponse(const JoinResponse& response,
                      const std::vector<placement::StoreStatus>& stores);

  const Deps deps_;
  std::shared_ptr<Inbox> inbox_;  // Holds the responses of the current round.
  std::vector<std::unique_ptr<client::Channel>> channels_;
  std::set<std::string> asked_;  // The addresses of the current round.
  std::set<std::string> hints_;  // Addresses for the next round.
  Instant next_round_ = {};
  static constexpr Duration kMinBackoff = Milliseconds(500);
  Backoff backoff_{kMinBackoff, Seconds(8)};
  std::size_t rounds_ = 0;
  bool is_removed_ = false;
};

}  // namespace rutile::server
