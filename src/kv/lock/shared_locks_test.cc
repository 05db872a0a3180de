// Keys that several transactions have at the same time, over stores of a simulated world.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstddef>
#include <vector>

#include "kv/testing/lock_clients.h"
#include "txn/actions/pessimistic_lock.h"

namespace rutile::kv {
namespace {

using mvcc::Timestamp;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class SharedLocksTest : public testing::LockClients {
 protected:
  Answer Share(const std::string& key, Timestamp start, std::int64_t wait_ms = 0) {
    return Ask(Key(key), start, {.wait_ms = wait_ms, .is_shared = true});
  }
  // Without waiting.
  std::string Want(const std::string& key, Timestamp start) {
    return Await(Ask(Key(key), start, {.wait_ms = -1}));
  }
  std::string Together(Timestamp one, Timestamp other) {
    return "locked by " + ToString(one) + " and " + ToString(other);
  }
  std::vector<mvcc::KeyIsLocked> Locks() {
    return Must(Await(&TxnKv::ScanLocks, mvcc::LockScan()));
  }
};

TEST_F(SharedLocksTest, WhoWantsAKeyAloneWaitsForAllWhoShareIt) {
  Write({Key("a")}, "1");
  const Timestamp first = Now(), second = Now(), alone = Now(), late = Now();
  EXPECT_EQ("locked, 1", Await(Share("a", first)));
  EXPECT_EQ("locked, 1", Await(Share("a", second)));
  EXPECT_EQ(Together(first, second), Want("a", alone));
  const Answer waits = Ask(Key("a"), alone);
  EXPECT_EQ("waits", Await(waits, Milliseconds(100)));
  // Nobody joins from then on, so that the wait has an end.
  EXPECT_EQ(Together(first, second), Await(Share("a", late, -1)));
  GiveUp(Key("a"), first);
  EXPECT_EQ("waits", Await(waits, Milliseconds(100)));
  GiveUp(Key("a"), second);
  EXPECT_EQ("retry", Await(waits, Milliseconds(100)));
}

// It fails at once, for another reason than the shared key.
TEST_F(SharedLocksTest, WhoDoesNotWaitKeepsNobodyFromJoining) {
  const Timestamp first = Now(), alone = Now();
  EXPECT_EQ("locked, absent", Await(Share("a", first)));
  Write({Key("b")}, "1");
  const Answer answer = std::make_shared<std::optional<std::string>>();
  kv().PessimisticLock(Header(),
                       {.lock = {.keys = {{.key = Key("b")}, {.key = Key("a")}},
                                 .primary = Key("b"),
                                 .start = alone,
                                 .for_update = alone,
                                 .ttl_ms = 1000}},
                       [answer](const PessimisticLocks::Reply& reply) { *answer = Show(reply); });
  EXPECT_EQ("retry", Await(answer));
  EXPECT_EQ("locked, absent", Await(Share("a", Now(), -1)));
}

TEST_F(SharedLocksTest, TheNextOneWaitsWhereAsManyShareAKeyAsMay) {
  std::vector<Timestamp> starts;
  for (std::size_t i = 0; i < txn::kMostSharers; ++i) {
    starts.push_back(Now());
    ASSERT_EQ("locked, absent", Await(Share("a", starts.back())));
  }
  const Answer next = Share("a", Now());
  EXPECT_EQ("waits", Await(next, Milliseconds(50)));
  GiveUp(Key("a"), starts.front());
  EXPECT_EQ("retry", Await(next, Milliseconds(100)));
}

TEST_F(SharedLocksTest, AllWhoWaitToShareAKeyAreWokenAndCanShareIt) {
  const Timestamp alone = Now(), first = Now(), second = Now(), third = Now();
  EXPECT_EQ("locked, absent", Await(Ask(Key("a"), alone)));
  const std::vector<Answer> answers = {Share("a", first), Share("a", second), Share("a", third)};
  for (const Answer& answer : answers) EXPECT_EQ("waits", Await(answer, Milliseconds(50)));
  GiveUp(Key("a"), alone);
  for (const Answer& answer : answers) EXPECT_EQ("retry", Await(answer, Milliseconds(100)));
  for (const Timestamp start : {first, second, third}) {
    EXPECT_EQ("locked, absent", Await(Share("a", start, -1)));
  }
  EXPECT_THAT(Locks(), SizeIs(3));
}

TEST_F(SharedLocksTest, WhoSharesAKeyHasItAloneWhenTheOthersHaveGone) {
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", Await(Share("a", first)));
  EXPECT_EQ("locked, absent", Await(Share("a", second)));
  const Answer waits = Ask(Key("a"), first);
  EXPECT_EQ("waits", Await(waits, Milliseconds(100)));
  EXPECT_EQ("second upgrader", Await(Ask(Key("a"), second)));
  GiveUp(Key("a"), second);
  EXPECT_EQ("retry", Await(waits, Milliseconds(100)));
  EXPECT_EQ("locked, absent", Want("a", first));
  EXPECT_EQ("locked by " + ToString(first), Await(Share("a", second, -1)));
}

TEST_F(SharedLocksTest, WhoLosesHisPartWhileHeWaitsIsToldSo) {
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", Await(Share("a", first)));
  EXPECT_EQ("locked, absent", Await(Share("a", second)));
  const Answer waits = Ask(Key("a"), first);
  EXPECT_EQ("waits", Await(waits, Milliseconds(100)));
  GiveUp(Key("a"), first);
  GiveUp(Key("a"), second);
  EXPECT_EQ("share lost", Await(waits, Milliseconds(100)));
}

TEST_F(SharedLocksTest, ACircleLeadsThroughAnyOfThoseWhoShareAKey) {
  for (const std::size_t in_circle : {0u, 1u}) {
    const std::string key = "a" + std::to_string(in_circle),
                      other = "b" + std::to_string(in_circle);
    const Timestamp sharing[] = {Now(), Now()};
    const Timestamp alone = Now();
    for (const Timestamp start : sharing) EXPECT_EQ("locked, absent", Await(Share(key, start)));
    EXPECT_EQ("locked, absent", Await(Ask(Key(other), alone)));
    const Answer waits = Ask(Key(key), alone);
    EXPECT_EQ("waits", Await(waits, Milliseconds(50)));
    EXPECT_THAT(kv().locks().Waits(), SizeIs(2)) << "for each of them";
    EXPECT_EQ("deadlock of 2", Await(Ask(Key(other), sharing[in_circle]), Milliseconds(50)));
    for (const Timestamp start : sharing) GiveUp(Key(key), start);
    EXPECT_EQ("retry", Await(waits, Milliseconds(50)));
  }
}

// Others stand in their leader's memory alone.
TEST_F(SharedLocksTest, TheyStandInTheLogAndOutliveTheirLeader) {
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", Await(Share("a", first)));
  EXPECT_EQ("locked, absent", Await(Share("a", second)));
  EXPECT_EQ(0u, kv().scheduler().memory_locks().size());
  Stop(leader_);
  const std::size_t old = leader_;
  leader_ = AwaitLeaderOf(0);
  EXPECT_EQ(Together(first, second), Want("a", Now()));
  Restart(old);
  for (std::size_t i = 0; i < kStores; ++i) Stop(i);
  for (std::size_t i = 0; i < kStores; ++i) Restart(i);
  leader_ = AwaitLeaderOf(0);
  EXPECT_EQ(Together(first, second), Want("a", Now()));

  txn::PrewriteRequest prewrite = Puts({Key("a")}, "", first);
  prewrite.for_update = first;
  prewrite.mutations.front().kind = txn::Mutation::Kind::kSharedLock;
  EXPECT_THAT(Must(Await(&TxnKv::Prewrite, std::move(prewrite))).outcome.errors, IsEmpty());
  Must(Await(&TxnKv::Commit,
             txn::CommitRequest{.keys = {Key("a")}, .start = first, .commit = Now()}));
  EXPECT_EQ("locked by " + ToString(second), Want("a", Now()));
}

}  // namespace
}  // namespace rutile::kv
