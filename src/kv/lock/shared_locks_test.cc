// Tests shared pessimistic locks on simulated stores.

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
  PendingResponse LockShared(const std::string& key, Timestamp start, std::int64_t wait_ms = 0) {
    return RequestLock(Key(key), start, {.wait_ms = wait_ms, .is_shared = true});
  }
  // Requests an exclusive lock without waiting.
  std::string TryLockExclusive(const std::string& key, Timestamp start) {
    return Await(RequestLock(Key(key), start, {.wait_ms = -1}));
  }
  std::string LockedByBoth(Timestamp one, Timestamp other) {
    return "locked by " + ToString(one) + " and " + ToString(other);
  }
  std::vector<mvcc::KeyIsLocked> Locks() {
    return Must(Await(&TxnKv::ScanLocks, mvcc::LockScan()));
  }
};

TEST_F(SharedLocksTest, AnExclusiveLockWaitsForAllSharedHolders) {
  Write({Key("a")}, "1");
  const Timestamp first = Now(), second = Now(), exclusive = Now(), late = Now();
  EXPECT_EQ("locked, 1", Await(LockShared("a", first)));
  EXPECT_EQ("locked, 1", Await(LockShared("a", second)));
  EXPECT_EQ(LockedByBoth(first, second), TryLockExclusive("a", exclusive));
  const PendingResponse waits = RequestLock(Key("a"), exclusive);
  EXPECT_EQ("waits", Await(waits, Milliseconds(100)));
  // From now on no holder may join, so that the wait ends eventually.
  EXPECT_EQ(LockedByBoth(first, second), Await(LockShared("a", late, -1)));
  ReleaseLock(Key("a"), first);
  EXPECT_EQ("waits", Await(waits, Milliseconds(100)));
  ReleaseLock(Key("a"), second);
  EXPECT_EQ("retry", Await(waits, Milliseconds(100)));
}

// The request fails immediately, for a reason other than the shared lock.
TEST_F(SharedLocksTest, ARequestThatDoesNotWaitDoesNotCloseTheLock) {
  const Timestamp first = Now(), exclusive = Now();
  EXPECT_EQ("locked, absent", Await(LockShared("a", first)));
  Write({Key("b")}, "1");
  const PendingResponse response = std::make_shared<std::optional<std::string>>();
  kv().PessimisticLock(
      Header(),
      {.lock = {.keys = {{.key = Key("b")}, {.key = Key("a")}},
                .primary = Key("b"),
                .start_ts = exclusive,
                .for_update_ts = exclusive,
                .ttl_ms = 1000}},
      [response](const PessimisticLocks::Reply& reply) { *response = Show(reply); });
  EXPECT_EQ("retry", Await(response));
  EXPECT_EQ("locked, absent", Await(LockShared("a", Now(), -1)));
}

TEST_F(SharedLocksTest, HundredsOfTransactionsHoldOneLock) {
  for (int i = 0; i < 300; ++i) ASSERT_EQ("locked, absent", Await(LockShared("a", Now())));
}

TEST_F(SharedLocksTest, ARequestWaitsAtTheSizeLimit) {
  const std::vector<Timestamp> starts = {Now(), Now()};
  const std::string primary(txn::kMaxSharedLockBytes / 2, 'p');
  for (const Timestamp start : starts) {
    ASSERT_EQ("locked, absent",
              Await(RequestLock(Key("a"), start, {.is_shared = true, .primary = primary})));
  }
  const PendingResponse next = LockShared("a", Now());
  EXPECT_EQ("waits", Await(next, Milliseconds(50)));
  ReleaseLock(Key("a"), starts.front());
  EXPECT_EQ("retry", Await(next, Milliseconds(100)));
}

TEST_F(SharedLocksTest, AllSharedWaitersAreWokenAndCanLock) {
  const Timestamp exclusive = Now(), first = Now(), second = Now(), third = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("a"), exclusive)));
  const std::vector<PendingResponse> responses = {LockShared("a", first), LockShared("a", second),
                                                  LockShared("a", third)};
  for (const PendingResponse& response : responses)
    EXPECT_EQ("waits", Await(response, Milliseconds(50)));
  ReleaseLock(Key("a"), exclusive);
  for (const PendingResponse& response : responses)
    EXPECT_EQ("retry", Await(response, Milliseconds(100)));
  for (const Timestamp start : {first, second, third}) {
    EXPECT_EQ("locked, absent", Await(LockShared("a", start, -1)));
  }
  EXPECT_THAT(Locks(), SizeIs(3));
}

TEST_F(SharedLocksTest, AHolderCanUpgradeWhenTheOthersAreGone) {
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", Await(LockShared("a", first)));
  EXPECT_EQ("locked, absent", Await(LockShared("a", second)));
  const PendingResponse waits = RequestLock(Key("a"), first);
  EXPECT_EQ("waits", Await(waits, Milliseconds(100)));
  EXPECT_EQ("second upgrader", Await(RequestLock(Key("a"), second)));
  ReleaseLock(Key("a"), second);
  EXPECT_EQ("retry", Await(waits, Milliseconds(100)));
  EXPECT_EQ("locked, absent", TryLockExclusive("a", first));
  EXPECT_EQ("locked by " + ToString(first), Await(LockShared("a", second, -1)));
}

TEST_F(SharedLocksTest, AnUpgraderThatLosesItsSharedLockGetsAnError) {
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", Await(LockShared("a", first)));
  EXPECT_EQ("locked, absent", Await(LockShared("a", second)));
  const PendingResponse waits = RequestLock(Key("a"), first);
  EXPECT_EQ("waits", Await(waits, Milliseconds(100)));
  ReleaseLock(Key("a"), first);
  ReleaseLock(Key("a"), second);
  EXPECT_EQ("share lost", Await(waits, Milliseconds(100)));
}

TEST_F(SharedLocksTest, ADeadlockCanInvolveAnyHolder) {
  for (const std::size_t in_cycle : {0u, 1u}) {
    const std::string key = "a" + std::to_string(in_cycle), other = "b" + std::to_string(in_cycle);
    const Timestamp sharing[] = {Now(), Now()};
    const Timestamp exclusive = Now();
    for (const Timestamp start : sharing)
      EXPECT_EQ("locked, absent", Await(LockShared(key, start)));
    EXPECT_EQ("locked, absent", Await(RequestLock(Key(other), exclusive)));
    const PendingResponse waits = RequestLock(Key(key), exclusive);
    EXPECT_EQ("waits", Await(waits, Milliseconds(50)));
    EXPECT_THAT(kv().locks().Waits(), SizeIs(2)) << "one wait per holder";
    EXPECT_EQ("deadlock of 2", Await(RequestLock(Key(other), sharing[in_cycle]), Milliseconds(50)));
    for (const Timestamp start : sharing) ReleaseLock(Key(key), start);
    EXPECT_EQ("retry", Await(waits, Milliseconds(50)));
  }
}

// Exclusive pessimistic locks, in contrast, are kept only in the leader's memory.
TEST_F(SharedLocksTest, SharedLocksArePersistedAndSurviveTheLeader) {
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", Await(LockShared("a", first)));
  EXPECT_EQ("locked, absent", Await(LockShared("a", second)));
  EXPECT_EQ(0u, kv().scheduler().memory_locks().size());
  Stop(leader_);
  const std::size_t old = leader_;
  leader_ = AwaitLeaderOf(0);
  EXPECT_EQ(LockedByBoth(first, second), TryLockExclusive("a", Now()));
  Restart(old);
  for (std::size_t i = 0; i < kStores; ++i) Stop(i);
  for (std::size_t i = 0; i < kStores; ++i) Restart(i);
  leader_ = AwaitLeaderOf(0);
  EXPECT_EQ(LockedByBoth(first, second), TryLockExclusive("a", Now()));

  txn::PrewriteRequest prewrite = Puts({Key("a")}, "", first);
  prewrite.for_update_ts = first;
  prewrite.mutations.front().kind = txn::Mutation::Kind::kSharedLock;
  EXPECT_THAT(Must(Await(&TxnKv::Prewrite, std::move(prewrite))).outcome.errors, IsEmpty());
  Must(Await(&TxnKv::Commit,
             txn::CommitRequest{.keys = {Key("a")}, .start_ts = first, .commit_ts = Now()}));
  EXPECT_EQ("locked by " + ToString(second), TryLockExclusive("a", Now()));
}

}  // namespace
}  // namespace rutile::kv
