#include "raft/leader/replicator.h"

#include <gtest/gtest.h>

#include "raft/testing/peer_fixture.h"

namespace rutile::raft {
namespace {

using ReplicatorTest = testing::PeerFixture;

TEST_F(ReplicatorTest, ProbeIsRepeatedOnlyByARetransmission) {
  Replicator replicator;
  replicator.followers().Sync(self_);
  self_.tail().AppendOwn(Term(1), EntryType::kEmpty, Bytes());
  EXPECT_EQ(2u, Call([&] { replicator.BroadcastAppends(self_); }).messages.size());
  EXPECT_TRUE(Call([&] { replicator.BroadcastAppends(self_); }).messages.empty());
  Progress& peer = *replicator.followers().Find(PeerId(2));
  EXPECT_EQ(1u,
            Call([&] { replicator.Retransmit(self_, PeerId(2), peer, false); }).messages.size());
}

TEST_F(ReplicatorTest, AppendEndsARequestToHibernate) {
  Replicator replicator;
  replicator.followers().Sync(self_);
  const PeerIds live = {PeerId(2)};
  const Effects effects =
      Call([&] { replicator.BroadcastHeartbeat(self_, {.round = Round(1), .hibernate = &live}); });
  EXPECT_TRUE(effects.messages[0].quiet);
  EXPECT_FALSE(effects.messages[1].quiet);
  EXPECT_TRUE(replicator.hibernation_requested());
  self_.tail().AppendOwn(Term(1), EntryType::kEmpty, Bytes());
  Call([&] { replicator.BroadcastAppends(self_); });
  EXPECT_FALSE(replicator.hibernation_requested());
}

}  // namespace
}  // namespace rutile::raft
