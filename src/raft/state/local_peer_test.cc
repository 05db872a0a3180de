#include "raft/state/local_peer.h"

#include <gtest/gtest.h>

#include "raft/testing/peer_fixture.h"

namespace rutile::raft {
namespace {

using LocalPeerTest = testing::PeerFixture;

TEST_F(LocalPeerTest, FollowerAcknowledgesAndAppliesOnlyDurableEntries) {
  const Effects appended = Call([&] {
    self_.tail().AppendOwn(Term(1), EntryType::kEmpty, Bytes());
    self_.tail().CommitTo(Index(1));
    self_.Acknowledge(PeerId(2), Index(1));
  });
  EXPECT_TRUE(appended.messages.empty());
  EXPECT_TRUE(appended.committed.empty());

  const Effects durable = Call([&] { self_.OnDurable(appended.write->log.mark); });
  ASSERT_EQ(1u, durable.messages.size());
  EXPECT_EQ(Index(1), durable.messages[0].match);
  EXPECT_EQ(Index(1), durable.committed.last().index);
}

TEST_F(LocalPeerTest, NewTermDropsRepliesOfTheSameCall) {
  const Effects effects = Call([&] {
    self_.Acknowledge(PeerId(2), Index());
    self_.EnterTerm(Term(2), PeerId());
  });
  EXPECT_TRUE(effects.messages.empty());
  EXPECT_FALSE(self_.holds_messages());
}

}  // namespace
}  // namespace rutile::raft
