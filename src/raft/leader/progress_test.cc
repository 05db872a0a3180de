#include "raft/leader/progress.h"

#include <gtest/gtest.h>

#include "base/random.h"

namespace rutile::raft {
namespace {

constexpr Progress::Window kWindow{.messages = 3, .bytes = 100};

Progress Replicating(Index match) {
  Progress peer(match.Next());
  peer.OnAccepted(match, Index());
  EXPECT_EQ(Progress::State::kReplicate, peer.state());
  return peer;
}

TEST(Progress, SendsOneProbeAtATimeUntilResumed) {
  Progress peer(Index(5));
  EXPECT_TRUE(peer.CanSend(kWindow));
  peer.OnSent(Index(7), 10);
  EXPECT_EQ(Index(5), peer.next()) << "a probe is not optimistic";
  EXPECT_FALSE(peer.CanSend(kWindow));
  peer.ResumeProbing();
  EXPECT_TRUE(peer.CanSend(kWindow));
}

TEST(Progress, WindowIsLimitedByCountAndByBytes) {
  Progress peer = Replicating(Index(1));
  for (std::uint64_t i = 2; i <= 4; ++i) {
    EXPECT_TRUE(peer.CanSend(kWindow));
    peer.OnSent(Index(i), 10);
  }
  EXPECT_FALSE(peer.CanSend(kWindow)) << "by count";
  peer.OnAccepted(Index(3), Index());
  EXPECT_EQ(1u, peer.inflight());
  EXPECT_TRUE(peer.CanSend(kWindow));
  peer.OnSent(Index(5), 95);
  EXPECT_FALSE(peer.CanSend(kWindow)) << "by bytes";
  peer.OnAccepted(Index(5), Index());
  EXPECT_EQ(0u, peer.inflight_bytes());
  EXPECT_TRUE(peer.CanSend(kWindow));
}

TEST(Progress, MatchFallsWhenTheFollowerLosesEntries) {
  Progress peer = Replicating(Index(8));
  peer.OnSent(Index(9), 10);
  peer.OnEntriesLost(Index(5));
  EXPECT_EQ(Index(5), peer.match());
  EXPECT_TRUE(peer.OnRejected(Index(9), Index(5)));
  EXPECT_EQ(Progress::State::kProbe, peer.state());
  EXPECT_EQ(Index(6), peer.next());
  peer.OnEntriesLost(Index(7));
  EXPECT_EQ(Index(5), peer.match()) << "a reported loss never raises the match index";
  // An acknowledgement from before the loss arrives late. The next rejection corrects the match
  // index.
  peer.OnAccepted(Index(8), Index());
  peer.OnEntriesLost(Index(5));
  EXPECT_TRUE(peer.OnRejected(Index(8), Index(5)));
  EXPECT_EQ(Index(6), peer.next());
}

// etcd once had a bug that kept the byte count when the window was reset.
TEST(Progress, LeavingReplicateStateEmptiesTheWindow) {
  Progress peer = Replicating(Index(1));
  peer.OnSent(Index(9), 99);
  EXPECT_TRUE(peer.OnRejected(Index(9), Index(4)));
  EXPECT_EQ(Progress::State::kProbe, peer.state());
  EXPECT_EQ(Index(5), peer.next());
  EXPECT_EQ(0u, peer.inflight_bytes());
  EXPECT_TRUE(peer.CanSend(kWindow));
}

TEST(Progress, StaleRejectionsAreIgnored) {
  Progress peer = Replicating(Index(20));
  EXPECT_FALSE(peer.OnRejected(Index(15), Index(5))) << "it has acknowledged more since";
  EXPECT_EQ(Index(21), peer.next());
  Progress probe(Index(10));
  EXPECT_FALSE(probe.OnRejected(Index(12), Index(3))) << "this rejects an earlier probe";
  EXPECT_TRUE(probe.OnRejected(Index(9), Index(3)));
  EXPECT_EQ(Index(4), probe.next());
}

TEST(Progress, StaleAcknowledgementsChangeNothing) {
  Progress peer = Replicating(Index(20));
  peer.OnSent(Index(25), 10);
  peer.OnAccepted(Index(7), Index());
  EXPECT_EQ(Index(20), peer.match());
  EXPECT_EQ(Index(26), peer.next());
  EXPECT_EQ(1u, peer.inflight());
}

TEST(Progress, RejectionLowersNextByAtLeastOne) {
  Progress probe(Index(10));
  EXPECT_TRUE(probe.OnRejected(Index(9), Index(30)));
  EXPECT_EQ(Index(9), probe.next());
}

TEST(Progress, SnapshotStateEndsOnSendResultOrAcknowledgement) {
  Progress lost(Index(5));
  lost.BecomeSnapshot(Index(3));
  EXPECT_FALSE(lost.CanSend(kWindow));
  EXPECT_FALSE(lost.OnRejected(Index(4), Index(0)));
  lost.OnSnapshotSent(Index());
  EXPECT_EQ(Progress::State::kProbe, lost.state());
  lost.ResumeProbing();
  EXPECT_TRUE(lost.CanSend(kWindow));

  Progress sent(Index(5));
  sent.BecomeSnapshot(Index(3));
  sent.OnSnapshotSent(Index(30));
  EXPECT_EQ(Index(31), sent.next());

  Progress arrived(Index(5));
  arrived.BecomeSnapshot(Index(3));
  arrived.OnAccepted(Index(10), Index(20));
  EXPECT_EQ(Progress::State::kSnapshot, arrived.state())
      << "the follower is still behind the log base";
  arrived.OnAccepted(Index(20), Index(20));
  EXPECT_EQ(Progress::State::kReplicate, arrived.state());
  EXPECT_EQ(Index(21), arrived.next());
}

TEST(Progress, UnreachablePausesReplicationUntilResumed) {
  Progress peer = Replicating(Index(3));
  peer.OnSent(Index(8), 10);
  peer.OnUnreachable();
  EXPECT_EQ(Progress::State::kProbe, peer.state());
  EXPECT_EQ(Index(4), peer.next());
  EXPECT_FALSE(peer.CanSend(kWindow));
  peer.ResumeProbing();
  EXPECT_TRUE(peer.CanSend(kWindow));
}

TEST(Progress, LogIsRetainedUntilTheSnapshotReceiverCatchesUp) {
  Progress peer(Index(3));
  EXPECT_EQ(Index(), peer.kept_from());
  peer.BecomeSnapshot(Index(20));
  EXPECT_EQ(Index(20), peer.kept_from());
  peer.OnSnapshotSent(Index());
  EXPECT_EQ(Index(), peer.kept_from()) << "the next snapshot will be at a later index";
  peer.BecomeSnapshot(Index(30));
  peer.OnSnapshotSent(Index(32));
  EXPECT_EQ(Index(32), peer.kept_from());
  peer.OnAccepted(Index(32), Index(25));
  peer.RecordReportedState(Index(32), kUnlimitedCapacity);
  EXPECT_FALSE(peer.HasCaughtUp(Index(32), Index(32))) << "it may still be installing it";
  peer.OnAccepted(Index(40), Index(25));
  EXPECT_EQ(Index(40), peer.kept_from());
  peer.RecordReportedState(Index(40), kUnlimitedCapacity);
  EXPECT_FALSE(peer.HasCaughtUp(Index(40), Index(41)));
  EXPECT_TRUE(peer.HasCaughtUp(Index(40), Index(40)));
}

// A former leader may still be sending a snapshot, in which case the follower rejects ours.
TEST(Progress, InheritedRetentionSurvivesFailedSnapshots) {
  Progress peer(Index(50));
  peer.InheritKeptFrom(Index(20));
  peer.BecomeSnapshot(Index(40));
  peer.OnSnapshotSent(Index());
  EXPECT_EQ(Index(20), peer.kept_from());
  peer.BecomeSnapshot(Index(45));
  peer.OnSnapshotSent(Index(46));
  EXPECT_EQ(Index(46), peer.kept_from());
}

// For any sequence of inputs, match < next holds and match never decreases. A follower that replies
// and has no outstanding work is never paused.
TEST(Progress, InvariantsHoldUnderRandomInput) {
  SeededRandom random(3);
  Progress peer(Index(10));
  for (int i = 0; i < 100'000; ++i) {
    const Index before = peer.match();
    const Index index(random.Below(40));
    switch (random.Below(8)) {
      case 0:
        if (peer.CanSend(kWindow)) peer.OnSent(peer.next().Plus(random.Below(3)), random.Below(60));
        break;
      case 1:
        if (index < peer.next()) peer.OnAccepted(index, Index(random.Below(40)));
        break;
      case 2: peer.OnRejected(index, Index(random.Below(40))); break;
      case 3: peer.ResumeProbing(); break;
      case 4: peer.OnUnreachable(); break;
      case 5:
        if (random.OneIn(4)) peer.BecomeSnapshot(Index(random.Below(40)));
        break;
      case 6: peer.OnSnapshotSent(random.OneIn(2) ? index : Index()); break;
      default: peer.set_cold_read_pending(random.OneIn(2)); break;
    }
    peer.CheckInvariants();
    ASSERT_LE(before, peer.match());
    if (random.OneIn(50)) {
      peer.set_cold_read_pending(false);
      peer.OnSnapshotSent(Index());
      peer.OnAccepted(peer.next().Prev(), Index());
      peer.ResumeProbing();
      ASSERT_TRUE(peer.CanSend(kWindow));
      peer = Progress(Index(10));
    }
  }
}

}  // namespace
}  // namespace rutile::raft
