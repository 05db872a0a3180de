#pragma once

#include <gtest/gtest.h>

#include <cstdint>
#include <utility>

#include "raft/leader/leadership.h"
#include "raft/state/local_peer.h"

namespace rutile::raft::testing {

// A fixture for the components of the core. It holds peer 1 of the voters {1, 2, 3}, in term 1 and
// with an empty log.
class PeerFixture : public ::testing::Test {
 protected:
  explicit PeerFixture(const Options& options = {.id = PeerId(1)})
      : self_(options,
              {.hard_state = {.term = Term(1)},
               .configuration = {.voters = {PeerId(1), PeerId(2), PeerId(3)}}},
              Instant()) {}

  // Runs `work` as one call of the core and returns its effects.
  template <class Work>
  Effects Call(Work work) {
    Effects effects;
    LocalPeer::Output output(effects);
    self_.BeginCall(Instant(), output);
    work();
    self_.Flush();
    self_.EndCall();
    return effects;
  }

  // Makes the peer the leader. Its first entry is durable, but no follower has replied.
  void Elect() {
    const Effects effects = Call([&] {
      self_.SetRole(Role::kLeader, self_.id());
      leadership_.Begin(self_, Index());
    });
    Call([&] { self_.OnDurable(effects.write->log.mark); });
  }

  // Delivers a reply in which `from` reports that it has persisted and applied the log up to
  // `match`.
  Effects Accept(std::uint64_t from, std::uint64_t match) {
    return Call([&] {
      leadership_.HandleAppendReply(self_, {.type = MessageType::kAppendReply,
                                            .from = PeerId(from),
                                            .applied = Index(match),
                                            .match = Index(match)});
    });
  }

  LocalPeer self_;
  Leadership leadership_;
};

}  // namespace rutile::raft::testing
