// Tests lock waits on simulated stores.

#include "kv/lock/pessimistic_locks.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "kv/lock/lock_handover.h"
#include "kv/testing/lock_clients.h"

namespace rutile::kv {
namespace {

using mvcc::Timestamp;
using ::testing::HasSubstr;

class PessimisticLocksTest : public testing::LockClients {
 protected:
  // Sends one lock request per transaction, and lets each arrive before the next.
  std::vector<PendingResponse> LockInOrder(const std::vector<Timestamp>& starts,
                                           const LockOptions& lock_options) {
    std::vector<PendingResponse> responses;
    for (const Timestamp start : starts) {
      responses.push_back(RequestLock(Key("a"), start, lock_options));
      world_.RunFor(Milliseconds(10));
    }
    return responses;
  }
};

TEST_F(PessimisticLocksTest, AFreeKeyIsLockedImmediatelyAndAHeldOneIsWaitedFor) {
  Write({Key("a")}, "1");
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, 1", Await(RequestLock(Key("a"), first)));
  const PendingResponse waits = RequestLock(Key("a"), second);
  EXPECT_EQ("waits", Await(waits, Milliseconds(500)));
  EXPECT_EQ(1u, kv().locks().waiting());
  ReleaseLock(Key("a"), first);
  EXPECT_EQ("retry", Await(waits, Milliseconds(100)));
  EXPECT_EQ(0u, kv().locks().waiting());
  EXPECT_THAT(Must(Await(&TxnKv::ScanLocks, mvcc::LockScan())), ::testing::IsEmpty());
  EXPECT_EQ("locked, 1", Await(RequestLock(Key("a"), second), Milliseconds(100)));
}

TEST_F(PessimisticLocksTest, AForUpdateTimestampBeforeTheStartIsCheckedForConflicts) {
  const Timestamp before_write = Now();
  Write({Key("a")}, "1");
  const Timestamp after_write = Now(), start = Now();
  EXPECT_EQ("retry", Await(RequestLock(Key("a"), start, {.for_update = before_write})));
  EXPECT_EQ("locked, 1", Await(RequestLock(Key("a"), start, {.for_update = after_write})));
  Commit(Key("a"), "2", start);
  EXPECT_EQ("2", Read(Key("a"), Now()));
}

TEST_F(PessimisticLocksTest, AfterACommitTheStatementIsRetried) {
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("a"), first)));
  const PendingResponse waits = RequestLock(Key("a"), second);
  Commit(Key("a"), "1", first);
  EXPECT_EQ("retry", Await(waits, Milliseconds(100)));
  EXPECT_EQ("locked, 1", Await(RequestLock(Key("a"), second), Milliseconds(100)));
}

TEST_F(PessimisticLocksTest, AfterACommitAWaiterMayLockWithConflict) {
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("a"), first)));
  const PendingResponse waits = RequestLock(Key("a"), second, {.with_conflict = true});
  Commit(Key("a"), "1", first);
  EXPECT_EQ("locked, 1, with conflict", Await(waits, Milliseconds(100)));
}

TEST_F(PessimisticLocksTest, EveryWayOfReleasingALockWakesItsWaiter) {
  const auto wakes = [&](const std::string& key, auto release) {
    const Timestamp first = Now(), second = Now();
    EXPECT_EQ("locked, absent", Await(RequestLock(key, first)));
    const PendingResponse waits = RequestLock(key, second);
    EXPECT_EQ("waits", Await(waits, Milliseconds(100)));
    release(first);
    EXPECT_EQ("retry", Await(waits, Milliseconds(100))) << key;
  };
  wakes(Key("rollback"), [&](Timestamp start) {
    Must(Await(&TxnKv::Rollback,
               txn::RollbackRequest{.keys = {Key("rollback")}, .start_ts = start}));
  });
  wakes(Key("resolve"), [&](Timestamp start) {
    Must(Await(&TxnKv::Resolve, txn::ResolveRequest{.keys = {Key("resolve")}, .start_ts = start}));
  });
  wakes(Key("status"), [&](Timestamp start) {
    Await(&TxnKv::CheckStatus,
          txn::StatusRequest{
              .primary = Key("status"), .start_ts = start, .current_ts = mvcc::kMaxTimestamp});
  });
}

TEST_F(PessimisticLocksTest, AWaiterGetsTheKeyWhenItsRangeIsDeleted) {
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("a"), first)));
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("x"), first)));
  const PendingResponse waits = RequestLock(Key("a"), second),
                        elsewhere = RequestLock(Key("x"), second);
  EXPECT_EQ("waits", Await(waits, Milliseconds(100)));
  kv().DeleteRange(Header(), Key("a"), Key("b"), false, [](const TxnReply<RangeRemoved>&) {});
  EXPECT_EQ("locked, absent", Await(waits, Milliseconds(100)));
  EXPECT_EQ("waits", Await(elsewhere, Milliseconds(100)));
  EXPECT_EQ(1u, kv().locks().waiting());
}

// Whenever the deletion happens relative to the start of the wait, the request must not wait until
// its timeout.
TEST_F(PessimisticLocksTest, ARangeDeletionThatRacesWithANewWaiterWakesIt) {
  for (int delay = 0; delay < 20; ++delay) {
    const std::string key = Key("k" + std::to_string(delay));
    const Timestamp first = Now(), second = Now();
    EXPECT_EQ("locked, absent", Await(RequestLock(key, first)));
    kv().DeleteRange(Header(), key, key + "~", false, [](const TxnReply<RangeRemoved>&) {});
    world_.RunFor(Microseconds(100) * delay);
    EXPECT_EQ("locked, absent", Await(RequestLock(key, second), Milliseconds(500))) << delay;
  }
}

TEST_F(PessimisticLocksTest, AWaiterThatTimesOutGetsKeyIsLocked) {
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("a"), first)));
  const std::string locked = "locked by " + ToString(first);
  EXPECT_EQ(locked, Await(RequestLock(Key("a"), second, {.wait_ms = -1}), Milliseconds(50)));
  const PendingResponse soon = RequestLock(Key("a"), second, {.wait_ms = 300});
  const PendingResponse by_default = RequestLock(Key("a"), second);
  const PendingResponse capped = RequestLock(Key("a"), second, {.wait_ms = 60'000});
  EXPECT_EQ("waits", Await(soon, Milliseconds(290)));
  EXPECT_EQ(locked, Await(soon, Milliseconds(50)));
  EXPECT_EQ("waits", Await(by_default, Milliseconds(600)));
  EXPECT_EQ(locked, Await(by_default, Milliseconds(150)));
  EXPECT_EQ(locked, Await(capped, Milliseconds(50)));
  EXPECT_EQ(0u, kv().locks().waiting());
}

TEST_F(PessimisticLocksTest, AnUnlimitedWaitLastsAsLongAsTheLongest) {
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("a"), first)));
  for (const std::int64_t wait_ms : {INT64_MAX, INT64_MAX - 5, INT64_MAX / 1'000'000 + 1}) {
    const PendingResponse waits = RequestLock(Key("a"), second, {.wait_ms = wait_ms});
    EXPECT_EQ("waits", Await(waits, Milliseconds(950)));
    EXPECT_EQ("locked by " + ToString(first), Await(waits, Milliseconds(100)));
  }
}

TEST_F(PessimisticLocksTest, TheOldestTransactionIsFirstAndTheOthersWaitForIt) {
  const Timestamp holder = Now(), old = Now(), middle = Now(), young = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("a"), holder)));
  const std::vector<PendingResponse> responses =
      LockInOrder({young, old, middle}, {.with_conflict = true});
  ReleaseLock(Key("a"), holder);
  EXPECT_EQ("locked, absent", Await(responses[1], Milliseconds(50)));
  EXPECT_EQ("waits", Await(responses[2], Milliseconds(200)));
  ReleaseLock(Key("a"), old);
  EXPECT_EQ("locked, absent", Await(responses[2], Milliseconds(50)));
  EXPECT_EQ("waits", Await(responses[0], Milliseconds(200)));
  ReleaseLock(Key("a"), middle);
  EXPECT_EQ("locked, absent", Await(responses[0], Milliseconds(50)));
}

// The first waiter's client may come back for the key. If it does not, the next waiter is woken.
TEST_F(PessimisticLocksTest, AfterACommitTheOthersAreWokenOneByOne) {
  const Timestamp holder = Now(), old = Now(), young = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("a"), holder)));
  const std::vector<PendingResponse> responses = LockInOrder({young, old}, {});
  Commit(Key("a"), "1", holder);
  EXPECT_EQ("retry", Await(responses[1], Milliseconds(50)));
  EXPECT_FALSE(responses[0]->has_value());
  EXPECT_EQ("retry", Await(responses[0], Milliseconds(50)));
}

TEST_F(PessimisticLocksTest, TheOthersKeepWaitingIfTheWokenClientReturns) {
  const Timestamp holder = Now(), old = Now(), young = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("a"), holder)));
  const std::vector<PendingResponse> responses = LockInOrder({young, old}, {});
  Commit(Key("a"), "1", holder);
  EXPECT_EQ("retry", Await(responses[1], Milliseconds(50)));
  EXPECT_EQ("locked, 1", Await(RequestLock(Key("a"), old), Milliseconds(50)));
  EXPECT_EQ("waits", Await(responses[0], Milliseconds(300)));
  Commit(Key("a"), "2", old);
  EXPECT_EQ("retry", Await(responses[0], Milliseconds(50)));
}

TEST_F(PessimisticLocksTest, AStoreWithTooManyWaitersIsBusy) {
  limits_.locks.max_waiters = 1;
  Serve(leader_);
  const Timestamp first = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("a"), first)));
  const PendingResponse waits = RequestLock(Key("a"), Now());
  EXPECT_THAT(Await(RequestLock(Key("a"), Now()), Milliseconds(50)),
              HasSubstr("too many requests wait"));
  EXPECT_EQ("waits", Await(waits, Milliseconds(50)));
  ReleaseLock(Key("a"), first);
  EXPECT_EQ("retry", Await(waits, Milliseconds(50)));
}

TEST_F(PessimisticLocksTest, AWaiterGetsNotLeaderAfterALeaderTransfer) {
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("a"), first)));
  const PendingResponse waits = RequestLock(Key("a"), second);
  EXPECT_EQ("waits", Await(waits, Milliseconds(100)));
  const std::size_t next = (leader_ + 1) % kStores;
  PersistMemoryLocks(
      store(leader_), kv().scheduler(), processes_[leader_].machine->NewExecutor("hand"), kRegion,
      [this, next, old = leader_] { store(old).TransferLeadership(kRegion, PeerOf(0, next)); });
  EXPECT_THAT(Await(waits, Milliseconds(500)), HasSubstr("not the leader"));
  EXPECT_EQ(0u, kv().locks().waiting());
  // The lock has survived the transfer.
  world_.RunFor(Seconds(1));
  leader_ = next;
  const PendingResponse again = RequestLock(Key("a"), second);
  EXPECT_EQ("waits", Await(again, Milliseconds(100)));
  ReleaseLock(Key("a"), first);
  EXPECT_EQ("retry", Await(again, Milliseconds(50)));
}

TEST_F(PessimisticLocksTest, AMultiKeyRequestWaitsForItsFirstLockedKey) {
  const Timestamp first = Now(), second = Now(), third = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("b"), first)));
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("c"), second)));
  PendingResponse response = std::make_shared<std::optional<std::string>>();
  kv().PessimisticLock(Header(),
                       {.lock = {.keys = {{.key = Key("a")}, {.key = Key("b")}, {.key = Key("c")}},
                                 .primary = Key("a"),
                                 .start_ts = third,
                                 .for_update_ts = third,
                                 .ttl_ms = 1000}},
                       [response](PessimisticLocks::Reply reply) { *response = Show(reply); });
  EXPECT_EQ("waits", Await(response, Milliseconds(100)));
  ReleaseLock(Key("b"), first);
  EXPECT_EQ("waits", Await(response, Milliseconds(100)));
  // A waiting request holds none of its keys, so others can lock them.
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("b"), first), Milliseconds(50)));
  ReleaseLock(Key("b"), first);
  ReleaseLock(Key("c"), second);
  EXPECT_EQ("retry", Await(response, Milliseconds(100)));
}

TEST_F(PessimisticLocksTest, AFirstLockWaitsWithoutDeadlockDetection) {
  const Timestamp one = Now(), other = Now();
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("a"), one)));
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("b"), other)));
  const PendingResponse waits = RequestLock(Key("b"), one);
  EXPECT_EQ("waits", Await(waits, Milliseconds(50)));
  EXPECT_EQ("deadlock of 2", Await(RequestLock(Key("a"), other)));
  EXPECT_EQ("locked by " + ToString(one), Await(RequestLock(Key("a"), other, {.is_first = true})));
}

TEST_F(PessimisticLocksTest, ATimedOutWaitReportsWhenTheLockChangedHands) {
  const Timestamp holder = Now(), next = Now(), last = Now();
  std::optional<std::uint64_t> age_ms;
  const auto wait_as_last = [&] {
    age_ms.reset();
    kv().PessimisticLock(Header(),
                         {.lock = {.keys = {{.key = Key("a")}},
                                   .primary = "p",
                                   .start_ts = last,
                                   .for_update_ts = last}},
                         [&](const PessimisticLocks::Reply& reply) {
                           age_ms =
                               std::get<txn::PessimisticLockOutcome>(reply).since_holder_changed_ms;
                         });
  };
  const auto has_timed_out = [&] { return age_ms.has_value(); };
  EXPECT_EQ("locked, absent", Await(RequestLock(Key("a"), holder)));
  wait_as_last();
  world_.RunUntil(has_timed_out, Seconds(2));
  EXPECT_EQ(age_ms, 0u);

  wait_as_last();
  const PendingResponse takes_over = RequestLock(Key("a"), next, {.with_conflict = true});
  EXPECT_EQ("waits", Await(takes_over, Milliseconds(800)));
  ReleaseLock(Key("a"), holder);
  world_.RunUntil(has_timed_out, Seconds(2));
  EXPECT_GT(age_ms, 100u);
  EXPECT_LT(age_ms, 300u);
}

}  // namespace
}  // namespace rutile::kv
