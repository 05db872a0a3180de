// Tests in-memory pessimistic locks and leader changes on simulated stores.

#include "kv/lock/lock_handover.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "codec/memcomparable.h"
#include "kv/testing/lock_clients.h"
#include "mvcc/keys.h"
#include "mvcc/records.h"

namespace rutile::kv {
namespace {

using mvcc::Timestamp;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

class MemoryLocksTest : public testing::LockClients {
 protected:
  TxnScheduler& scheduler() { return kv().scheduler(); }
  std::size_t held() { return scheduler().memory_locks().size(); }
  // Returns the last index of the region's log on the leader.
  Index LastIndex() {
    for (const store::ReplicaStatus& one : Replicas(leader_)) {
      if (one.region.id == kRegion) return one.last;
    }
    ADD_FAILURE() << "the leader has no replica";
    return {};
  }
  std::vector<std::string> LockedKeys(mvcc::LockScan scan = {}) {
    std::vector<std::string> keys;
    for (const auto& locked : Must(Await(&TxnKv::ScanLocks, std::move(scan)))) {
      keys.push_back(locked.key.substr(8));
    }
    return keys;
  }
  std::string TryLock(const std::string& key, Timestamp start) {
    return Await(RequestLock(Key(key), start, {.wait_ms = -1}));
  }
  // Transfers leadership without persisting the old leader's in-memory locks.
  void LoseLeader() { TransferLeader(/*persists_locks=*/false); }
  void TransferLeader(bool persists_locks) {
    const std::size_t old = leader_, next = (leader_ + 1) % kStores;
    const auto transfer = [this, old, next] {
      store(old).TransferLeadership(kRegion, PeerOf(0, next));
    };
    if (persists_locks) {
      PersistMemoryLocks(store(old), scheduler(), processes_[old].machine->NewExecutor("handover"),
                         kRegion, transfer);
    } else {
      transfer();
    }
    EXPECT_TRUE(world_.RunUntil(
        [&] {
          const auto lease_state = store(next).GetLeaseState(kRegion);
          return lease_state && lease_state->is_leader;
        },
        Seconds(10)));
    leader_ = AwaitLeaderOf(0);
    EXPECT_EQ(next, leader_);
  }
  // Splits the region without persisting its in-memory locks.
  void SplitAt(const std::string& key) {
    store(leader_).Split({.region = kRegion}, {.keys = {codec::EncodeMemcomparable(Key(key))},
                                               .first_id = 1000,
                                               .ids = 10,
                                               .done = [](const auto&...) {}});
    world_.RunFor(Seconds(1));
  }
  txn::PrewriteOutcome Prewrite(const std::string& key, Timestamp start) {
    txn::PrewriteRequest prewrite = Puts({Key(key)}, "new", start);
    prewrite.for_update_ts = start;
    prewrite.mutations.front().check = txn::Mutation::Check::kLocked;
    return Must(Await(&TxnKv::Prewrite, std::move(prewrite)));
  }
};

TEST_F(MemoryLocksTest, ASplitDropsOnlyTheLocksOfTheKeysThatLeave) {
  EXPECT_EQ("locked, absent", TryLock("a", Now()));
  EXPECT_EQ("locked, absent", TryLock("z", Now()));
  SplitAt("m");
  const Term term = store(leader_).GetLeaseState(kRegion)->term;
  EXPECT_THAT(scheduler().memory_locks().Scan(kRegion, term, {}),
              ElementsAre(::testing::Key(Key("z"))));
}

TEST_F(MemoryLocksTest, ALockIsDroppedIfTheRegionHasSplitSinceItsSnapshot) {
  Write({Key("z")}, "1");  // This renews the lease, so the action runs outside the world's events.
  const mvcc::Lock lock{.kind = mvcc::Lock::Kind::kPessimistic,
                        .primary = Key("a"),
                        .start_ts = Now(),
                        .for_update_ts = Now()};
  bool is_finished = false;
  scheduler().Run(
      {.region = kRegion}, {Key("a")},
      [&](mvcc::Reader&) -> Result<TxnScheduler::Plan> {
        SplitAt("m");
        TxnScheduler::Plan plan{.may_stay_in_memory = true};
        plan.changes.Put(engine::ColumnFamily::kLock, mvcc::LockKey(Key("a")),
                         mvcc::EncodeLock(lock));
        return plan;
      },
      [&](const TxnScheduler::Completion& completion) {
        is_finished = std::holds_alternative<TxnScheduler::Finished>(completion);
      });
  EXPECT_TRUE(is_finished);
  EXPECT_EQ(0U, held());
}

TEST_F(MemoryLocksTest, LockingAndUnlockingWriteNoLogEntry) {
  Write({Key("a")}, "1");
  const Index before = LastIndex();
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, 1", TryLock("a", first));
  EXPECT_EQ("locked by " + ToString(first), TryLock("a", second));
  ReleaseLock(Key("a"), first);
  EXPECT_EQ("locked, 1", TryLock("a", second));
  EXPECT_EQ(1u, held());
  EXPECT_EQ(before, LastIndex());
}

TEST_F(MemoryLocksTest, APrewriteMovesTheLockFromMemoryToTheLog) {
  const Timestamp first = Now();
  EXPECT_EQ("locked, absent", TryLock("a", first));
  EXPECT_THAT(Prewrite("a", first).outcome.errors, IsEmpty());
  EXPECT_EQ(0u, held());
  EXPECT_THAT(LockedKeys(), ElementsAre("a"));
  Must(Await(&TxnKv::Commit,
             txn::CommitRequest{.keys = {Key("a")}, .start_ts = first, .commit_ts = Now()}));
  EXPECT_EQ("new", Read(Key("a"), Now()));
}

TEST_F(MemoryLocksTest, ALockScanIncludesInMemoryLocks) {
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", TryLock("a", first));
  EXPECT_EQ("locked, absent", TryLock("c", second));
  Must(Await(&TxnKv::Prewrite, Puts({Key("b")}, "x", Now())));
  EXPECT_EQ(2u, held());
  EXPECT_THAT(LockedKeys(), ElementsAre("a", "b", "c"));
  EXPECT_THAT(LockedKeys({.limit = 2}), ElementsAre("a", "b"));
  EXPECT_THAT(LockedKeys({.starts = {second}}), ElementsAre("c"));
  EXPECT_THAT(LockedKeys({.latest = first}), ElementsAre("a"));
}

TEST_F(MemoryLocksTest, ALostLockIsHarmlessIfTheKeyIsUnchanged) {
  Write({Key("a")}, "1");
  const Timestamp first = Now();
  EXPECT_EQ("locked, 1", TryLock("a", first));
  LoseLeader();
  EXPECT_THAT(LockedKeys(), IsEmpty());
  EXPECT_THAT(Prewrite("a", first).outcome.errors, IsEmpty());
}

TEST_F(MemoryLocksTest, ALostLockFailsThePrewriteIfTheKeyWasWritten) {
  Write({Key("a")}, "1");
  const Timestamp first = Now();
  EXPECT_EQ("locked, 1", TryLock("a", first));
  LoseLeader();
  Write({Key("a")}, "2");
  const txn::PrewriteOutcome result = Prewrite("a", first);
  ASSERT_EQ(1u, result.outcome.errors.size());
  EXPECT_TRUE(std::holds_alternative<txn::PessimisticLockNotFound>(result.outcome.errors.front()));
}

TEST_F(MemoryLocksTest, AWaiterForALostLockRetriesOnTheNewLeader) {
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", TryLock("a", first));
  const PendingResponse waits = RequestLock(Key("a"), second);
  EXPECT_EQ("waits", Await(waits, Milliseconds(50)));
  LoseLeader();
  EXPECT_THAT(Await(waits), ::testing::HasSubstr("not the leader"));
  EXPECT_EQ("locked, absent", TryLock("a", second));
}

TEST_F(MemoryLocksTest, PersistedLocksSurviveALeaderTransfer) {
  const Timestamp first = Now(), second = Now();
  EXPECT_EQ("locked, absent", TryLock("a", first));
  EXPECT_EQ("locked, absent", TryLock("b", first));
  TransferLeader(/*persists_locks=*/true);
  EXPECT_THAT(LockedKeys(), ElementsAre("a", "b"));
  EXPECT_EQ("locked by " + ToString(first), TryLock("b", second));
  Commit(Key("a"), "1", first);
  ReleaseLock(Key("b"), first);
  EXPECT_EQ("locked, absent", TryLock("b", second));
}

TEST_F(MemoryLocksTest, LocksGoToTheLogDuringALeaderTransfer) {
  bool is_done = false;
  PersistMemoryLocks(store(leader_), scheduler(),
                     processes_[leader_].machine->NewExecutor("handover"), kRegion,
                     [&] { is_done = true; });
  EXPECT_TRUE(is_done) << "there are no locks to persist";
  const Timestamp first = Now();
  EXPECT_EQ("locked, absent", TryLock("a", first));
  EXPECT_EQ(0u, held());
  EXPECT_THAT(LockedKeys(), ElementsAre("a"));
  world_.RunFor(Seconds(7));
  EXPECT_EQ("locked, absent", TryLock("b", first));
  EXPECT_EQ(1u, held()) << "no transfer took place";
}

TEST_F(MemoryLocksTest, AHeartbeatPersistsTheLock) {
  const Timestamp first = Now();
  EXPECT_EQ("locked, absent", TryLock("a", first));
  Must(Await(&TxnKv::Heartbeat,
             txn::HeartbeatRequest{.primary = Key("a"), .start_ts = first, .ttl_ms = 60'000}));
  EXPECT_EQ(0u, held());
  LoseLeader();
  EXPECT_THAT(LockedKeys(), ElementsAre("a"));
}

TEST_F(MemoryLocksTest, ARequestThatTouchesAStoredLockGoesToTheLog) {
  const Timestamp first = Now();
  EXPECT_EQ("locked, absent", TryLock("a", first));
  TransferLeader(/*persists_locks=*/true);
  LockRequest request{.lock = {.keys = {{.key = Key("a")}, {.key = Key("b")}},
                               .primary = Key("a"),
                               .start_ts = first,
                               .for_update_ts = Now(),
                               .ttl_ms = 10'000}};
  EXPECT_THAT(Must(Await(&TxnKv::PessimisticLock, std::move(request))).outcome.errors, IsEmpty());
  EXPECT_EQ(0u, held());
  EXPECT_THAT(LockedKeys(), ElementsAre("a", "b"));
}

TEST_F(MemoryLocksTest, WithAZeroQuotaAllLocksGoToTheLog) {
  limits_.scheduler.memory_locks.max_region_bytes = 0;
  for (std::size_t i = 0; i < kStores; ++i) Serve(i);
  const Timestamp first = Now();
  EXPECT_EQ("locked, absent", TryLock("a", first));
  EXPECT_EQ(0u, held());
  LoseLeader();
  EXPECT_THAT(LockedKeys(), ElementsAre("a"));
}

// A new leader syncs max_ts before the first request needs it.
TEST_F(MemoryLocksTest, ANewLeaderChoosesCommitTimestampsFromTheStart) {
  world_.RunFor(Milliseconds(50));
  EXPECT_FALSE(Must(Await(&TxnKv::Prewrite, OnePhase({Key("a")}, "1"))).one_pc_commit_ts.IsZero());
  LoseLeader();
  world_.RunFor(Milliseconds(50));
  EXPECT_FALSE(Must(Await(&TxnKv::Prewrite, OnePhase({Key("a")}, "2"))).one_pc_commit_ts.IsZero());
}

}  // namespace
}  // namespace rutile::kv
