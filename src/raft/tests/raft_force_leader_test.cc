// A group whose majority is lost for good goes on with one member.

#include <gtest/gtest.h>

#include "raft/testing/test_cluster.h"

namespace rutile::raft {
namespace {

using testing::TestCluster;

// Long enough for everybody to notice that nobody leads.
constexpr int kForgotten = 100;

class TakeOver : public ::testing::Test {
 protected:
  TakeOver() {
    cluster_.Elect(1);
    cluster_.Propose(1, "a");
    cluster_.TickAll(3);
  }
  TestCluster cluster_{{.voters = 3, .begins = {Term(1), Index(1)}}};
};

TEST_F(TakeOver, TheLastOneServesOnWithAllThatItHas) {
  cluster_.Crash(1);
  cluster_.Crash(2);
  cluster_.TickAll(kForgotten);
  const LogId last = cluster_.raft(3).tail().last();
  cluster_.TakeOver(3);
  cluster_.TickAll(3);
  EXPECT_TRUE(cluster_.raft(3).is_leader());
  EXPECT_EQ(ToString(cluster_.raft(3).configuration()), "voters (3)");
  EXPECT_TRUE(cluster_.raft(3).tail().Contains(last));
  ASSERT_TRUE(cluster_.Propose(3, "b"));
  cluster_.TickAll(3);
  EXPECT_EQ(cluster_.raft(3).tail().committed(), cluster_.raft(3).tail().last().index);
  // The disk knows it, too.
  cluster_.Crash(3);
  cluster_.Restart(3);
  cluster_.TickAll(kForgotten);
  EXPECT_TRUE(cluster_.raft(3).is_leader());
}

TEST_F(TakeOver, TheGivenEntriesAreTheFirstOfTheNewTerm) {
  cluster_.Crash(1);
  cluster_.Crash(2);
  cluster_.TickAll(kForgotten);
  const LogTail& tail = cluster_.raft(3).tail();
  const Index before = tail.last().index;
  cluster_.TakeOver(3, {Bytes(std::string("first"))});
  cluster_.TickAll(3);
  ASSERT_TRUE(cluster_.raft(3).is_leader());
  const Entry entry = tail.Read(before, before.Next(), SIZE_MAX)->entries.front();
  EXPECT_EQ(entry.id.term, cluster_.raft(3).term());
  EXPECT_EQ(entry.payload.view(), "first");
  EXPECT_EQ(tail.committed(), tail.last().index);
}

TEST_F(TakeOver, APeerThatHasLostEntriesCanTakeOver) {
  cluster_.PauseApply(3);
  ASSERT_TRUE(cluster_.Propose(1, "b"));
  cluster_.TickAll(3);
  const Index last = cluster_.raft(3).tail().last().index;
  for (const std::size_t id : {1U, 2U, 3U}) cluster_.Crash(id);
  cluster_.LoseEntries(3, last.value());
  cluster_.Restart(3);
  cluster_.PauseApply(3, false);
  ASSERT_TRUE(cluster_.raft(3).hard_state().impaired_until);
  cluster_.TakeOver(3);
  cluster_.TickAll(3);
  EXPECT_TRUE(cluster_.raft(3).is_leader());
}

TEST_F(TakeOver, NothingHappensWhileSomebodyLeads) {
  const Term term = cluster_.raft(1).term();
  cluster_.TakeOver(3);
  cluster_.TickAll(3);
  EXPECT_TRUE(cluster_.raft(1).is_leader());
  EXPECT_EQ(cluster_.raft(3).term(), term);
  EXPECT_EQ(cluster_.violation(), "");
}

}  // namespace
}  // namespace rutile::raft
