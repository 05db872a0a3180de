#include "raft/leader/progress_tracker.h"

#include <gtest/gtest.h>

#include "raft/testing/peer_fixture.h"

namespace rutile::raft {
namespace {

using ProgressTrackerTest = testing::PeerFixture;

TEST_F(ProgressTrackerTest, LeaderCountsOnlyItsDurableEntries) {
  ProgressTracker followers;
  followers.Sync(self_);
  const Effects effects =
      Call([&] { self_.tail().AppendOwn(Term(1), EntryType::kEmpty, Bytes()); });
  followers.Find(PeerId(2))->OnAccepted(Index(1), Index());
  EXPECT_EQ(Index(), followers.QuorumMatch(self_));
  Call([&] { self_.OnDurable(effects.write->log.mark); });
  EXPECT_EQ(Index(1), followers.QuorumMatch(self_));
}

TEST_F(ProgressTrackerTest, QuorumMustReplyAgainInEachCheckInterval) {
  ProgressTracker followers;
  followers.Sync(self_);
  followers.Find(PeerId(3))->set_active(true);
  EXPECT_TRUE(followers.HasActiveQuorum(self_));
  followers.BeginCheckInterval(self_.tail());
  EXPECT_FALSE(followers.HasActiveQuorum(self_));
}

}  // namespace
}  // namespace rutile::raft
