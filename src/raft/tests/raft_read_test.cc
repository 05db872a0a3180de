// Tests linearizable reads and leases (Raft 6.4), and leader transfer (Raft 3.10). Codes such as G1
// identify known bugs; see "Kinds of bugs" in docs/internals/scenarios.md.

#include <gtest/gtest.h>

#include <cstdint>
#include <deque>
#include <memory>
#include <set>
#include <utility>
#include <vector>

#include "base/random.h"
#include "raft/testing/test_cluster.h"

namespace rutile::raft {
namespace {

using testing::kTick;
using testing::SmallOptions;
using testing::TestCluster;

Options WithoutLease() {
  Options options = SmallOptions();
  options.lease = Duration::zero();
  return options;
}

TEST(RaftRead, ConfirmedByAQuorum) {
  TestCluster cluster({.options = WithoutLease()});
  cluster.Elect(1);
  cluster.ReadIndex(1);
  EXPECT_TRUE(cluster.reads(1).empty());
  EXPECT_TRUE(cluster.InNetwork(MessageType::kHeartbeat, 1, 2)) << "the round starts immediately";
  cluster.Settle();
  ASSERT_EQ(1u, cluster.reads(1).size());
  EXPECT_EQ(Index(1), cluster.reads(1)[0].index);
}

TEST(RaftRead, SteadyReadsDoNotPreventRetransmission) {
  Options options = WithoutLease();
  options.heartbeat_ticks = 2;
  TestCluster cluster({.options = options});
  cluster.Elect(1);
  cluster.CutLink(1, 3);
  ASSERT_TRUE(cluster.Propose(1, "lost on its way to 3"));
  cluster.Settle();
  cluster.Heal();
  ASSERT_NE(cluster.Log(1), cluster.Log(3));
  for (int tick = 0; tick < 2 * options.heartbeat_ticks; ++tick) {
    cluster.ReadIndex(1);
    cluster.TickAll();
  }
  EXPECT_EQ(cluster.Log(1), cluster.Log(3));
}

TEST(RaftRead, SoleVoterConfirmsImmediately) {
  TestCluster cluster({.voters = 1, .options = WithoutLease()});
  cluster.TickAll(1);
  cluster.ReadIndex(1);
  ASSERT_EQ(1u, cluster.reads(1).size());
  EXPECT_EQ(Index(1), cluster.reads(1)[0].index);
}

// Until it has committed an entry of its term, a leader may not know the latest commit index (known
// bug G1).
TEST(RaftRead, WaitsForAnEntryOfTheOwnTerm) {
  TestCluster cluster({.options = WithoutLease()});
  cluster.hold = [](const Message& m) { return m.type == MessageType::kAppend; };
  cluster.Elect(1);
  ASSERT_TRUE(cluster.raft(1).is_leader());
  EXPECT_FALSE(cluster.raft(1).HasCommittedInTerm());
  cluster.ReadIndex(1);
  cluster.TickAll(4);
  EXPECT_TRUE(cluster.reads(1).empty());
  cluster.hold = nullptr;
  cluster.Settle();
  EXPECT_TRUE(cluster.raft(1).HasCommittedInTerm());
  ASSERT_EQ(1u, cluster.reads(1).size());
  EXPECT_EQ(Index(1), cluster.reads(1)[0].index);
}

// A delayed reply to an earlier round must not confirm a later read (known bug G2).
TEST(RaftRead, LateReplyToAnEarlierRoundConfirmsNothing) {
  TestCluster cluster({.options = WithoutLease()});
  cluster.Elect(1);
  cluster.hold = [](const Message& m) {
    return m.type == MessageType::kHeartbeatReply && m.from == PeerId(3);
  };
  cluster.ReadIndex(1);
  cluster.Settle();
  ASSERT_EQ(1u, cluster.reads(1).size()) << "2 was enough";
  ASSERT_TRUE(cluster.InNetwork(MessageType::kHeartbeatReply, 3, 1));
  cluster.CutLink(1, 2);
  cluster.CutLink(1, 3);
  cluster.Elect(2);
  ASSERT_TRUE(cluster.Propose(2, "newer"));
  cluster.CutLink(2, 1);
  cluster.Settle();
  cluster.ReadIndex(1);
  cluster.hold = nullptr;
  cluster.Settle();
  EXPECT_EQ(1u, cluster.reads(1).size()) << "the old reply must not release the new read";
  cluster.TickAll(12);
  ASSERT_EQ(2u, cluster.reads(1).size());
  EXPECT_EQ(Index(0), cluster.reads(1)[1].index) << "the read fails when the leader steps down";
  EXPECT_EQ("", cluster.violation());
}

TEST(RaftRead, FollowerAsksTheLeader) {
  TestCluster cluster({.options = WithoutLease()});
  cluster.ReadIndex(2);
  ASSERT_EQ(1u, cluster.reads(2).size());
  EXPECT_EQ(Index(0), cluster.reads(2)[0].index) << "there is no leader to ask";
  cluster.Elect(1);
  ASSERT_TRUE(cluster.Propose(1, "x"));
  cluster.Settle();
  cluster.ReadIndex(2);
  cluster.Settle();
  ASSERT_EQ(2u, cluster.reads(2).size());
  EXPECT_EQ(Index(2), cluster.reads(2)[1].index);
  EXPECT_EQ(Index(2), cluster.raft(2).tail().committed())
      << "the same round carries the commit index";
}

TEST(RaftRead, OnlyAMemberGetsAReadIndex) {
  TestCluster cluster({.spares = 1});
  cluster.Elect(1);
  const Message read{.type = MessageType::kReadIndex,
                     .from = PeerId(4),
                     .to = PeerId(1),
                     .term = cluster.raft(1).term(),
                     .read = ReadId(7)};
  const Effects effects = cluster.raft(1).Step(cluster.now(), Message(read));
  ASSERT_EQ(1u, effects.messages.size());
  EXPECT_EQ(MessageType::kReadIndexReply, effects.messages[0].type);
  EXPECT_EQ(Index(0), effects.messages[0].read_index);
}

// All reads that arrive while a round is in flight share the next round.
TEST(RaftRead, ReadsAreBatchedInRounds) {
  TestCluster cluster({.options = WithoutLease()});
  cluster.Elect(1);
  std::set<Round> rounds;
  cluster.hold = [&rounds](const Message& m) {
    if (m.type == MessageType::kHeartbeat) rounds.insert(m.round);
    return m.type == MessageType::kHeartbeatReply;
  };
  for (int i = 0; i < 20; ++i) cluster.ReadIndex(1);
  cluster.ReadIndex(2);
  cluster.Settle();
  EXPECT_EQ(1u, rounds.size()) << "the second waits for the first";
  EXPECT_TRUE(cluster.reads(1).empty());
  rounds.clear();
  while (!cluster.network().empty()) {
    if (cluster.network().front().type == MessageType::kHeartbeat) {
      rounds.insert(cluster.network().front().round);
    }
    cluster.Deliver(0);
    while (cluster.writes_in_flight(1) > 0) cluster.CompleteWrite(1);
  }
  EXPECT_EQ(1u, rounds.size()) << "twenty reads, two rounds";
  EXPECT_EQ(20u, cluster.reads(1).size());
  EXPECT_EQ(1u, cluster.reads(2).size());
  EXPECT_EQ("", cluster.violation());
}

// If the replies to a round are lost, the next periodic heartbeat confirms its reads.
TEST(RaftRead, NextHeartbeatConfirmsReadsIfRepliesAreLost) {
  TestCluster cluster({.options = WithoutLease()});
  cluster.Elect(1);
  cluster.hold = [](const Message& m) { return m.type == MessageType::kHeartbeatReply; };
  cluster.ReadIndex(1);
  cluster.Settle();
  cluster.network().clear();
  cluster.hold = nullptr;
  EXPECT_TRUE(cluster.reads(1).empty());
  cluster.TickAll(SmallOptions().heartbeat_ticks);
  ASSERT_EQ(1u, cluster.reads(1).size());
  EXPECT_EQ(Index(1), cluster.reads(1)[0].index);
}

// The leader's replies may be reordered, duplicated or lost. Each must complete only its own read,
// and only once (known bugs G3 and G4).
TEST(RaftRead, LostAndReorderedRepliesCompleteOnlyTheirOwnReads) {
  TestCluster cluster({.options = WithoutLease()});
  cluster.Elect(1);
  cluster.TickAll(3);
  cluster.hold = [](const Message& m) { return m.type == MessageType::kReadIndexReply; };
  std::vector<ReadId> ids;
  for (int i = 0; i < 3; ++i) {
    ids.push_back(cluster.ReadIndex(2));
    cluster.Settle();
    ASSERT_TRUE(cluster.Propose(1, "x"));
    cluster.Settle();
  }
  ASSERT_EQ(3u, cluster.network().size());
  // The first reply is lost. The third arrives twice, and then the second arrives.
  cluster.network().pop_front();
  cluster.Deliver(1, true);
  cluster.Deliver(1);
  cluster.Deliver(0);
  ASSERT_EQ(2u, cluster.reads(2).size());
  EXPECT_EQ(ids[2], cluster.reads(2)[0].id);
  EXPECT_EQ(Index(3), cluster.reads(2)[0].index);
  EXPECT_EQ(ids[1], cluster.reads(2)[1].id);
  EXPECT_EQ(Index(2), cluster.reads(2)[1].index);
  cluster.TickAll(SmallOptions().election_ticks);
  ASSERT_EQ(3u, cluster.reads(2).size()) << "the read with the lost reply times out";
  EXPECT_EQ(ids[0], cluster.reads(2)[2].id);
  EXPECT_EQ(Index(0), cluster.reads(2)[2].index);
  EXPECT_EQ("", cluster.violation());
}

// The leader may have committed entries that the follower does not have yet. The read must wait for
// them.
TEST(RaftRead, FollowerReadUsesTheLeadersCommitIndex) {
  TestCluster cluster({.options = WithoutLease()});
  cluster.Elect(1);
  cluster.TickAll(3);
  cluster.PauseApply(3);
  cluster.hold = [](const Message& m) { return m.to == PeerId(3) && !m.slice.empty(); };
  ASSERT_TRUE(cluster.Propose(1, "x"));
  cluster.Settle();
  cluster.ReadIndex(3);
  cluster.Settle();
  ASSERT_EQ(1u, cluster.reads(3).size());
  EXPECT_EQ(Index(2), cluster.reads(3)[0].index);
  EXPECT_EQ(Index(1), cluster.raft(3).tail().last().index)
      << "the follower does not have the entry yet";
  cluster.hold = nullptr;
  cluster.PauseApply(3, false);
  cluster.TickAll(3);
  EXPECT_EQ(Index(2), cluster.machine(3).applied.index);
}

TEST(RaftRead, FollowerReadFailsOnTimeoutOrLeaderChange) {
  TestCluster cluster({});
  cluster.Elect(1);
  cluster.hold = [](const Message& m) { return m.type == MessageType::kReadIndex; };
  cluster.ReadIndex(2);
  cluster.TickAll(SmallOptions().election_ticks);
  ASSERT_EQ(1u, cluster.reads(2).size()) << "the request was lost";
  EXPECT_EQ(Index(0), cluster.reads(2)[0].index);
  cluster.ReadIndex(2);
  cluster.Elect(3);
  EXPECT_EQ(2u, cluster.reads(2).size()) << "the leader has changed";
}

// --- The lease.

// The lease counts from when the round was sent, and not from when its replies arrived (known bug
// G9).
TEST(RaftRead, LeaseStartsWhenTheRoundIsSent) {
  TestCluster cluster({});
  cluster.Elect(1);
  EXPECT_FALSE(cluster.raft(1).LeaseUntil().has_value()) << "no round is confirmed yet";
  cluster.hold = [](const Message& m) { return m.type == MessageType::kHeartbeatReply; };
  cluster.TickAll(SmallOptions().heartbeat_ticks);
  const Instant sent = cluster.now();
  cluster.Elapse(Milliseconds(300));
  cluster.hold = nullptr;
  cluster.Settle();
  ASSERT_TRUE(cluster.raft(1).LeaseUntil().has_value());
  EXPECT_EQ(sent + SmallOptions().lease, *cluster.raft(1).LeaseUntil());
  cluster.ReadIndex(1);
  EXPECT_EQ(1u, cluster.reads(1).size()) << "no round needed";
  cluster.Elapse(Milliseconds(500));
  cluster.ReadIndex(1);
  EXPECT_EQ(1u, cluster.reads(1).size()) << "the lease has expired";
}

TEST(RaftRead, NoLeaseBeforeTheTermsFirstCommit) {
  TestCluster cluster({});
  cluster.hold = [](const Message& m) { return m.type == MessageType::kAppend; };
  cluster.Elect(1);
  cluster.TickAll(2 * SmallOptions().heartbeat_ticks);
  ASSERT_TRUE(cluster.raft(1).is_leader());
  EXPECT_FALSE(cluster.raft(1).LeaseUntil().has_value()) << "although rounds are confirmed";
  cluster.ReadIndex(2);
  cluster.Settle();
  EXPECT_TRUE(cluster.reads(2).empty()) << "a follower's read must wait too";
  cluster.hold = nullptr;
  cluster.Settle();
  EXPECT_TRUE(cluster.raft(1).LeaseUntil().has_value());
  ASSERT_EQ(1u, cluster.reads(2).size());
  EXPECT_EQ(Index(1), cluster.reads(2)[0].index);
}

// Simulates a leader whose clock is slow by the fraction `drift`, and a follower whose clock is
// fast by the same fraction. Returns the real time by which the lease outlasts the follower's first
// vote for another candidate. A positive result is unsafe.
Duration LeaseAfterTheVote(double drift) {
  const auto at = [](double true_ms, double rate) {
    return Instant() + Seconds(100) +
           Microseconds(static_cast<std::int64_t>(true_ms * 1000 * rate));
  };
  const Configuration three{.voters = {PeerId(1), PeerId(2), PeerId(3)}};
  SeededRandom random(1);
  Options options = SmallOptions();
  const auto start = [&](std::uint64_t id) {
    options.id = PeerId(id);
    return std::make_unique<Raft>(options, Raft::Start{.configuration = three, .fresh = true},
                                  random, Instant());
  };
  const auto leader = start(1);
  const auto follower = start(2);
  const double slow = 1 - drift;
  const double fast = 1 + drift;
  // Messages between the two peers are delivered without delay, at real time zero.
  std::deque<Message> network;
  const auto handle_effects = [&](Raft& raft, double rate, Effects effects) {
    for (bool more = true; more;) {
      for (Message& message : effects.messages) network.push_back(std::move(message));
      more = effects.write.has_value();
      if (more) effects = raft.OnDurable(at(0, rate), effects.write->log.mark);
    }
  };
  handle_effects(*leader, slow, leader->Campaign(at(0, slow)));
  const auto deliver = [&] {
    while (!network.empty()) {
      const Message message = std::move(network.front());
      network.pop_front();
      if (message.to == PeerId(1))
        handle_effects(*leader, slow, leader->Step(at(0, slow), message));
      if (message.to == PeerId(2))
        handle_effects(*follower, fast, follower->Step(at(0, fast), message));
    }
  };
  deliver();
  for (int i = 0; i < options.heartbeat_ticks; ++i)
    handle_effects(*leader, slow, leader->Tick(at(0, slow)));
  deliver();
  EXPECT_TRUE(leader->LeaseUntil().has_value());
  // Finds the first real millisecond at which the follower votes for peer 3.
  double voted = 0;
  for (; follower->term() == leader->term(); voted += 1) {
    const Message request{.type = MessageType::kVote,
                          .from = PeerId(3),
                          .to = PeerId(2),
                          .term = leader->term().Next(),
                          .last_log = follower->tail().last()};
    follower->Step(at(voted, fast), request);
  }
  double until = 0;
  while (at(until, slow) < *leader->LeaseUntil()) until += 1;
  return Milliseconds(static_cast<std::int64_t>(until - voted));
}

// With a lease of 800 ms and a vote refusal of 900 ms, each clock may drift by up to 100 / 1700.
TEST(RaftRead, LeaseExpiresBeforeTheVoteDespiteClockDrift) {
  for (const double drift : {0.0, 0.01, 0.03, 0.055}) {
    EXPECT_LE(LeaseAfterTheVote(drift), Duration::zero()) << drift;
  }
  EXPECT_GT(LeaseAfterTheVote(0.07), Duration::zero()) << "a drift beyond the bound is unsafe";
}

// After every step, the checker compares each lease with the highest commit index of any node.
TEST(RaftRead, LeaseExpiresBeforeAnotherPeerLeads) {
  for (std::uint64_t seed = 1; seed <= 30; ++seed) {
    TestCluster cluster({.seed = seed});
    cluster.Elect(1);
    cluster.TickAll(4);
    ASSERT_TRUE(cluster.raft(1).LeaseUntil().has_value());
    cluster.Isolate(1);
    bool proposed = false;
    for (int i = 0; i < 400 && !proposed; ++i) {
      cluster.Elapse(kTick / 2);
      for (const std::size_t id : {2u, 3u}) cluster.Tick(id);  // The old leader gets no ticks.
      cluster.Settle();
      if (cluster.Leader() != 1) proposed = cluster.Propose(cluster.Leader(), "new");
    }
    cluster.Settle();
    cluster.TickAll(1);
    ASSERT_TRUE(proposed);
    EXPECT_EQ("", cluster.violation()) << seed;
  }
}

TEST(RaftRead, LearnersGiveNoLease) {
  TestCluster cluster({.voters = 3, .learners = 2});
  cluster.Elect(1);
  cluster.Isolate(2);
  cluster.Isolate(3);
  cluster.TickAll(4);
  EXPECT_FALSE(cluster.raft(1).LeaseUntil().has_value());
}

// --- Transfer.

TEST(RaftTransfer, GoesToACaughtUpPeerDespiteLeaderStickiness) {
  TestCluster cluster({});
  cluster.Elect(1);
  cluster.TickAll(4);
  ASSERT_TRUE(cluster.raft(1).LeaseUntil().has_value());
  cluster.Transfer(1, 3);
  EXPECT_TRUE(cluster.InNetwork(MessageType::kTimeoutNow, 1, 3));
  EXPECT_FALSE(cluster.raft(1).LeaseUntil().has_value())
      << "the lease ends before TimeoutNow is sent";
  EXPECT_EQ(ProposeError::kTransferring,
            std::get<ProposeError>(cluster.ProposeBatch(1, {Bytes("x")})));
  cluster.Settle();
  EXPECT_EQ(3u, cluster.Leader());
  EXPECT_EQ("", cluster.violation());
}

// The lease ends when the transfer is requested, and not only with TimeoutNow, which waits for the
// target's log (known bug G8).
TEST(RaftTransfer, LeaseEndsWhenTheTransferIsRequested) {
  TestCluster cluster({});
  cluster.Elect(1);
  cluster.PauseWriter(3);
  ASSERT_TRUE(cluster.Propose(1, "x"));
  cluster.TickAll(4);
  ASSERT_TRUE(cluster.raft(1).LeaseUntil().has_value());
  cluster.hold = [](const Message&) { return true; };
  cluster.Transfer(1, 3);
  EXPECT_FALSE(cluster.InNetwork(MessageType::kTimeoutNow, 1, 3))
      << "3 has not persisted the whole log";
  EXPECT_FALSE(cluster.raft(1).LeaseUntil().has_value());
  cluster.ReadIndex(1);
  EXPECT_TRUE(cluster.reads(1).empty());
  EXPECT_TRUE(cluster.InNetwork(MessageType::kHeartbeat, 1, 2))
      << "the read needs a heartbeat round";
  EXPECT_EQ("", cluster.violation());
}

TEST(RaftTransfer, WaitsUntilTheTargetHasPersistedTheLog) {
  TestCluster cluster({});
  cluster.Elect(1);
  cluster.PauseWriter(3);
  ASSERT_TRUE(cluster.Propose(1, "x"));
  cluster.Transfer(1, 3);
  cluster.Settle();
  EXPECT_TRUE(cluster.raft(1).is_leader()) << "received, not durable";
  cluster.PauseWriter(3, false);
  cluster.Settle();
  EXPECT_EQ(3u, cluster.Leader());
}

TEST(RaftTransfer, IsAbandonedAfterAnElectionTimeout) {
  TestCluster cluster({});
  cluster.Elect(1);
  cluster.Isolate(3);
  ASSERT_TRUE(cluster.Propose(1, "x"));
  cluster.Transfer(1, 3);
  cluster.TickAll(SmallOptions().election_ticks - 1);
  EXPECT_FALSE(cluster.Propose(1, "x"));
  cluster.TickAll(1);
  EXPECT_TRUE(cluster.Propose(1, "x"));
  cluster.TickAll(3);
  EXPECT_TRUE(cluster.raft(1).LeaseUntil().has_value()) << "TimeoutNow was never sent";
}

// TimeoutNow may arrive arbitrarily late, and the election that it starts disregards the lease
// (known bug G8).
TEST(RaftTransfer, NoLeaseInThisTermAfterTimeoutNowWasSent) {
  TestCluster cluster({});
  cluster.Elect(1);
  cluster.TickAll(4);
  cluster.hold = [](const Message& m) { return m.type == MessageType::kTimeoutNow; };
  cluster.Transfer(1, 3);
  cluster.TickAll(2 * SmallOptions().election_ticks);
  ASSERT_TRUE(cluster.Propose(1, "given up"));
  EXPECT_FALSE(cluster.raft(1).LeaseUntil().has_value());
  cluster.Settle();
  cluster.hold = nullptr;
  cluster.CutLink(3, 1);
  cluster.Settle();
  EXPECT_EQ(3u, cluster.Leader());
  EXPECT_EQ("", cluster.violation());
}

TEST(RaftTransfer, OnlyToAnotherVoter) {
  TestCluster cluster({.voters = 3, .learners = 1});
  cluster.Elect(1);
  for (const std::size_t to : {1u, 4u, 9u}) {
    cluster.Transfer(1, to);
    EXPECT_TRUE(cluster.Propose(1, "x")) << to;
  }
  cluster.Transfer(2, 3);
  cluster.Settle();
  EXPECT_EQ(1u, cluster.Leader());
}

}  // namespace
}  // namespace rutile::raft
