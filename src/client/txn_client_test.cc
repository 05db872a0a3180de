#include "client/txn_client.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <deque>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include "client/testing/txn_client_testing.h"
#include "proto/errorpb.pb.h"
#include "proto/kvrpcpb.pb.h"
#include "proto/pdpb.pb.h"

namespace rutile::client {
namespace {

using ::testing::Contains;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Not;

TEST_F(TxnClientTest, LocksAllKeysAndDecidesAtThePrimary) {
  auto transaction = BeginWriting({"z", "a", "b"});
  EXPECT_EQ("committed", Commit(*transaction));
  EXPECT_GT(commit_, transaction->start());
  Settle();
  // The regions are not cached yet when the keys are grouped.
  EXPECT_THAT(stores_.calls, ElementsAre("KvPrewrite a b", "KvPrewrite z", "ts", "KvCommit a",
                                         "KvCommit b", "KvCommit z"));
  const auto prewrite = Last<kvrpcpb::PrewriteRequest>("KvPrewrite");
  EXPECT_EQ("a", prewrite.primary_lock());
  EXPECT_EQ(transaction->start().value(), prewrite.start_version());
  EXPECT_EQ(3u, prewrite.txn_size());
  EXPECT_EQ(commit_.value(), Last<kvrpcpb::CommitRequest>("KvCommit").commit_version());
}

TEST_F(TxnClientTest, CachedRegionsArePrewrittenConcurrentlyInBatches) {
  Connect({.batch_keys = 2});
  EXPECT_EQ("committed", Commit(*BeginWriting({"a", "z"})));
  Settle();
  EXPECT_EQ("committed", Commit(*BeginWriting({"a", "b", "c", "y", "z"})));
  EXPECT_THAT(Strings(stores_.calls.begin(), stores_.calls.begin() + 3),
              ElementsAre("KvPrewrite a b", "KvPrewrite c", "KvPrewrite y z"));
}

TEST_F(TxnClientTest, ABatchRespectsTheByteLimit) {
  Connect({.batch_bytes = 10});
  EXPECT_EQ("committed", Commit(*BeginWriting({"a"})));
  auto transaction = Begin();
  for (const char* key : {"a", "b", "c"}) transaction->Put(key, "1234");
  stores_.calls.clear();
  EXPECT_EQ("committed", Commit(*transaction));
  EXPECT_THAT(stores_.calls, Contains("KvPrewrite a b"));
  EXPECT_THAT(stores_.calls, Contains("KvPrewrite c"));
}

TEST_F(TxnClientTest, KeysAreRegroupedAfterASplit) {
  stores_.one_region = true;
  EXPECT_EQ("committed", Commit(*BeginWriting({"a"})));
  stores_.one_region = false;
  errorpb::Error split;
  *split.mutable_epoch_not_match()->add_current_regions() = stores_.Region(1);
  *split.mutable_epoch_not_match()->add_current_regions() = stores_.Region(2);
  stores_.replies["KvPrewrite"] = {split};
  EXPECT_EQ("committed", Commit(*BeginWriting({"a", "z"})));
  EXPECT_THAT(Strings(stores_.calls.begin(), stores_.calls.begin() + 3),
              ElementsAre("KvPrewrite a z", "KvPrewrite a", "KvPrewrite z"));
}

TEST_F(TxnClientTest, WithoutWritesNothingIsSent) {
  auto transaction = BeginWriting({});
  EXPECT_EQ("committed", Commit(*transaction));
  EXPECT_EQ(transaction->start(), commit_);
  EXPECT_THAT(stores_.calls, IsEmpty());
}

TEST_F(TxnClientTest, ReadsItsOwnWritesOverWhatIsStored) {
  stores_.data = {{"a", "old"}, {"b", "old"}, {"n", "old"}};
  auto transaction = BeginWriting({"b", "o"});
  transaction->Delete("n");
  EXPECT_EQ("old", Get(*transaction, "a"));
  EXPECT_EQ("1", Get(*transaction, "b"));
  EXPECT_EQ("absent", Get(*transaction, "n"));
  EXPECT_EQ("absent", Get(*transaction, "q"));
  EXPECT_THAT(stores_.calls, ElementsAre("KvBatchGet a", "KvBatchGet q"));
  EXPECT_EQ(transaction->start().value(), Last<kvrpcpb::BatchGetRequest>("KvBatchGet").version());
}

TEST_F(TxnClientTest, AScanCrossesRegionsAndMergesItsOwnWrites) {
  stores_.data = {{"a", "old"}, {"b", "old"}, {"n", "old"}, {"o", "old"}, {"p", "old"}};
  auto transaction = BeginWriting({"b", "c", "q"});
  transaction->Delete("n");
  const auto scan = [&](const char* from, const char* to, std::size_t limit) {
    return Scanned(*transaction, &Transaction::Scan, from, to, limit);
  };
  EXPECT_EQ("a=old b=1 c=1 o=old p=old q=1 ", scan("", "", 100));
  EXPECT_EQ("b=1 c=1 o=old ", scan("b", "", 3));
  EXPECT_EQ("b=1 c=1 ", scan("b", "o", 3));
  EXPECT_EQ("", scan("d", "o", 3));
  EXPECT_EQ("", scan("d", "c", 3));
}

TEST_F(TxnClientTest, AScanIsClippedToItsRegion) {
  stores_.data = {{"a", "1"}, {"n", "2"}};
  auto transaction = Begin();
  // With a limit of one pair, each scan sends only one request.
  const auto end_key = [&](auto scan, const char* from, const char* to) {
    Scanned(*transaction, scan, from, to, 1);
    return Last<kvrpcpb::ScanRequest>("KvScan").end_key();
  };
  EXPECT_EQ("m", end_key(&Transaction::Scan, "", "z"));
  EXPECT_EQ("m", end_key(&Transaction::Scan, "", ""));
  EXPECT_EQ("c", end_key(&Transaction::Scan, "", "c"));
  EXPECT_EQ("", end_key(&Transaction::Scan, "n", ""));
  EXPECT_EQ("m", end_key(&Transaction::ReverseScan, "b", "z"));
  EXPECT_EQ("n", end_key(&Transaction::ReverseScan, "n", "z"));
  EXPECT_EQ("", end_key(&Transaction::ReverseScan, "", "c"));
}

TEST_F(TxnClientTest, APrewriteCarriesTheTxnSource) {
  options_.source = 1;
  EXPECT_EQ("committed", Commit(*BeginWriting({"a"})));
  EXPECT_EQ(1U, Last<kvrpcpb::PrewriteRequest>("KvPrewrite").context().txn_source());
}

TEST_F(TxnClientTest, TheKeyspacePrefixIsAddedAndStripped) {
  Connect({.api = codec::ApiVersion::kV2, .keyspace = 0x616263});
  stores_.data = {{"xabba", "other"}, {"xabca", "old"}, {"xabcb", "old"}, {"xabda", "other"}};
  auto transaction = BeginWriting({"b", "c"});
  EXPECT_EQ("old", Get(*transaction, "a"));
  EXPECT_EQ("1", Get(*transaction, "c"));
  EXPECT_EQ("a=old b=1 c=1 ", Scanned(*transaction, &Transaction::Scan, "", "", 100));
  EXPECT_EQ("c=1 b=1 a=old ", Scanned(*transaction, &Transaction::ReverseScan, "", "", 100));
  const auto scan = Last<kvrpcpb::ScanRequest>("KvScan");
  EXPECT_EQ("xabd", scan.start_key());
  EXPECT_EQ("xabc", scan.end_key());
  EXPECT_EQ(kvrpcpb::V2, scan.context().api_version());
  EXPECT_EQ("committed", Commit(*transaction));
  EXPECT_THAT(stores_.calls, Contains("KvPrewrite xabcb xabcc"));
}

TEST_F(TxnClientTest, InAKeyspaceAnErrorNamesTheUsersKey) {
  Connect({.api = codec::ApiVersion::kV2, .keyspace = 0x616263});
  kvrpcpb::KeyError exists;
  exists.mutable_already_exist()->set_key("xabca");
  stores_.replies["KvPrewrite"] = {PrewriteError(exists)};
  auto transaction = BeginWriting({"a"});
  const auto result = Await<Timestamp>([&](auto done) { transaction->Commit(std::move(done)); });
  EXPECT_EQ("a", std::get<TxnError>(result).key);
}

TEST_F(TxnClientTest, AReverseScanCrossesRegionsAndMergesItsOwnWrites) {
  stores_.data = {{"a", "old"}, {"b", "old"}, {"n", "old"}, {"o", "old"}, {"p", "old"}};
  auto transaction = BeginWriting({"b", "c", "q"});
  transaction->Delete("n");
  const auto scan = [&](const char* from, const char* to, std::size_t limit) {
    return Scanned(*transaction, &Transaction::ReverseScan, from, to, limit);
  };
  EXPECT_EQ("q=1 p=old o=old c=1 b=1 a=old ", scan("", "", 100));
  EXPECT_EQ("o=old c=1 b=1 ", scan("b", "p", 3));
  EXPECT_EQ("c=1 b=1 ", scan("b", "o", 3));
  EXPECT_EQ("c=1 b=1 a=old ", scan("", "m", 100));  // "m" is the region boundary.
  EXPECT_EQ("", scan("d", "m", 3));
  EXPECT_EQ("", scan("d", "c", 3));
}

TEST_F(TxnClientTest, AReverseScanRejectsAPreviousRegionThatIsNotAdjacent) {
  stores_.data = {{"a", "old"}, {"c", "old"}, {"n", "old"}};
  stores_.stale_prev_regions = 1;
  auto transaction = Begin();
  EXPECT_EQ("n=old c=old a=old ", Scanned(*transaction, &Transaction::ReverseScan, "", "z", 100));
  EXPECT_EQ(stores_.stale_prev_regions, 0);
}

TEST_F(TxnClientTest, ReadsOfLargeValuesAreSplit) {
  std::string expected;
  Strings keys;
  for (char c = 'a'; c <= 'z'; ++c) {
    keys.emplace_back(1, c);
    stores_.data[keys.back()] = std::string(100'000, c);
    expected += keys.back() + "=" + stores_.data[keys.back()] + " ";
  }
  stores_.max_response_bytes = 300'000;
  auto transaction = Begin();
  // A caller that wants everything passes the largest possible limit.
  EXPECT_EQ(expected, Scanned(*transaction, &Transaction::Scan, "", "", std::string::npos));
  const auto found = Await<Transaction::Pairs>(
      [&](TxnDone<Transaction::Pairs> done) { transaction->BatchGet(keys, std::move(done)); });
  ASSERT_EQ(found.index(), 0u) << ToString(std::get<TxnError>(found));
  EXPECT_EQ(std::get<0>(found), stores_.data);
}

TEST_F(TxnClientTest, AScanAdaptsToTheScanLimitOfAStore) {
  stores_.data = {{"a", "1"}, {"b", "2"}};
  kvrpcpb::ScanResponse refused;
  refused.mutable_error()->set_abort("a scan of too many keys");
  *refused.add_pairs()->mutable_error() = refused.error();
  stores_.replies["KvScan"] = {refused.SerializeAsString()};
  auto transaction = Begin();
  EXPECT_EQ("a=1 b=2 ", Scanned(*transaction, &Transaction::Scan, "", "", 100));
}

TEST_F(TxnClientTest, APrewriteThatIsTooLargeIsSplit) {
  stores_.max_request_bytes = 330;
  auto transaction = BeginWriting({});
  for (const char* key : {"a", "b", "c", "d"}) transaction->Put(key, std::string(100, 'x'));
  EXPECT_EQ("committed", Commit(*transaction));
  Settle();
  EXPECT_THAT(stores_.calls, ElementsAre("KvPrewrite a b c d", "KvPrewrite a b", "KvPrewrite c d",
                                         "ts", "KvCommit a", "KvCommit b c d"));
  // A single pair that is too large can never be written.
  transaction = BeginWriting({"a"});
  transaction->Put("b", std::string(300, 'x'));
  EXPECT_EQ("refused", Commit(*transaction));
}

TEST_F(TxnClientTest, AConflictIsReportedAndAllKeysAreRolledBack) {
  auto transaction = BeginWriting({"a", "z"});
  kvrpcpb::KeyError error;
  error.mutable_conflict()->set_key("a");
  error.mutable_conflict()->set_conflict_ts(7);
  error.mutable_conflict()->set_conflict_commit_ts(8);
  stores_.replies["KvPrewrite"] = {PrewriteError(error)};
  EXPECT_EQ("write-conflict", Commit(*transaction));
  EXPECT_EQ("a", error_.key);
  EXPECT_EQ(Timestamp(7), error_.conflict_start);
  EXPECT_EQ(Timestamp(8), error_.conflict_commit);
  Settle();
  EXPECT_THAT(stores_.calls, Contains("KvBatchRollback a"));
  EXPECT_THAT(stores_.calls, Contains("KvBatchRollback z"));
  EXPECT_THAT(stores_.calls, Not(Contains(HasSubstr("KvCommit"))));
}

TEST_F(TxnClientTest, OtherPrewriteErrorsHaveTheirOwnCodes) {
  kvrpcpb::KeyError exists, rolled_back, refused;
  exists.mutable_already_exist()->set_key("a");
  rolled_back.mutable_conflict()->set_reason(kvrpcpb::WriteConflict::SelfRolledBack);
  refused.set_abort("the value is too long");
  stores_.replies["KvPrewrite"] = {PrewriteError(exists), PrewriteError(rolled_back),
                                   PrewriteError(refused)};
  auto transaction = BeginWriting({});
  transaction->Insert("a", "1");
  EXPECT_EQ("already-exists", Commit(*transaction));
  EXPECT_EQ("a", error_.key);
  EXPECT_EQ(kvrpcpb::Insert, Last<kvrpcpb::PrewriteRequest>("KvPrewrite").mutations(0).op());
  EXPECT_EQ("rolled-back", Commit(*BeginWriting({"a"})));
  EXPECT_EQ("refused", Commit(*BeginWriting({"a"})));
}

// A check-only mutation leaves no lock, so it cannot be the primary and needs no commit.
TEST_F(TxnClientTest, ACheckOnlyKeyIsNotCommitted) {
  auto transaction = BeginWriting({"b"});
  transaction->Insert("a", "1");
  transaction->Delete("a");
  EXPECT_EQ("committed", Commit(*transaction));
  EXPECT_EQ("b", Last<kvrpcpb::PrewriteRequest>("KvPrewrite").primary_lock());
  Settle();
  EXPECT_THAT(stores_.calls, ElementsAre("KvPrewrite a b", "ts", "KvCommit b"));
}

TEST_F(TxnClientTest, AReaderResolvesTheLocksOfACommittedTransaction) {
  auto transaction = Begin();
  stores_.calls.clear();
  stores_.data = {{"a", "new"}};
  stores_.replies["KvBatchGet"] = {ReadLocked(LockOf("a", 5, 3000))};
  stores_.replies["KvCheckTxnStatus"] = {CommittedAt(9)};
  EXPECT_EQ("new", Get(*transaction, "a"));
  EXPECT_THAT(stores_.calls, ElementsAre("KvBatchGet a", "ts", "KvCheckTxnStatus p",
                                         "KvResolveLock a", "KvBatchGet a"));
  const auto resolve = Last<kvrpcpb::ResolveLockRequest>("KvResolveLock");
  EXPECT_EQ(5u, resolve.start_version());
  EXPECT_EQ(9u, resolve.commit_version());
}

// Until the lock expires, the prewrite of its primary may still be in flight.
TEST_F(TxnClientTest, OnlyAnExpiredLockMayBeRolledBackWithoutItsPrimary) {
  auto transaction = Begin();
  kvrpcpb::CheckTxnStatusResponse nothing;
  nothing.mutable_error()->mutable_txn_not_found()->set_start_ts(5);
  const kvrpcpb::LockInfo lock = LockOf("a", stores_.Now(), 3000);
  stores_.replies["KvBatchGet"] = {ReadLocked(lock)};
  stores_.replies["KvCheckTxnStatus"] = {nothing.SerializeAsString()};
  EXPECT_EQ("absent", Get(*transaction, "a"));
  EXPECT_FALSE(Last<kvrpcpb::CheckTxnStatusRequest>("KvCheckTxnStatus").rollback_if_not_exist());
  EXPECT_THAT(stores_.calls, Not(Contains(HasSubstr("KvResolveLock"))));

  stores_.clock_ms += 3001;
  stores_.replies["KvBatchGet"] = {ReadLocked(lock)};
  EXPECT_EQ("absent", Get(*transaction, "a"));
  EXPECT_TRUE(Last<kvrpcpb::CheckTxnStatusRequest>("KvCheckTxnStatus").rollback_if_not_exist());
  EXPECT_EQ(0u, Last<kvrpcpb::ResolveLockRequest>("KvResolveLock").commit_version());
}

TEST_F(TxnClientTest, AReaderWaitsForALiveLockUntilItTimesOut) {
  Connect({.timeout = Seconds(2)});
  auto transaction = Begin();
  stores_.replies["KvBatchGet"] =
      std::deque<FakeStores::Reply>(1000, ReadLocked(LockOf("a", 5, 1)));
  stores_.replies["KvCheckTxnStatus"] = std::deque<FakeStores::Reply>(1000, TxnAlive());
  const Duration began = world_.Now();
  EXPECT_THAT(Get(*transaction, "a"), HasSubstr("locked"));
  EXPECT_LT(world_.Now() - began, Seconds(2));
  EXPECT_GT(world_.Now() - began, Seconds(1));
}

// The transaction may be alive and may only have abandoned this key as its primary. A rollback
// record would keep it from locking the key again.
TEST_F(TxnClientTest, AbandonedPessimisticLocksAreRemovedWithoutARecord) {
  kvrpcpb::LockInfo lock = LockOf("a", 5, 1);
  lock.set_lock_type(kvrpcpb::PessimisticLock);
  lock.set_lock_for_update_ts(9);
  kvrpcpb::CheckTxnStatusResponse absent;
  absent.set_action(kvrpcpb::LockNotExistDoNothing);
  stores_.replies["KvPrewrite"] = {PrewriteLocked(lock)};
  stores_.replies["KvCheckTxnStatus"] = {absent.SerializeAsString()};
  EXPECT_EQ("committed", Commit(*BeginWriting({"a"})));
  EXPECT_TRUE(
      Last<kvrpcpb::CheckTxnStatusRequest>("KvCheckTxnStatus").resolving_pessimistic_lock());
  const auto rollback = Last<kvrpcpb::PessimisticRollbackRequest>("KVPessimisticRollback");
  EXPECT_EQ(5u, rollback.start_version());
  EXPECT_EQ(9u, rollback.for_update_ts());
  EXPECT_THAT(stores_.calls, Contains("KVPessimisticRollback a"));
  EXPECT_THAT(stores_.calls, Not(Contains(HasSubstr("KvResolveLock"))));
}

// Tests the resolution of another client's async commit locks. This client uses two-phase commit.
class AsyncLocks : public TxnClientTest {
 protected:
  // Reads "a" and encounters its lock. The primary "p" is locked too, and lists "a" and "z" as
  // secondaries.
  std::string Get() {
    auto transaction = Begin();
    stores_.calls.clear();
    stores_.replies["KvBatchGet"] = {ReadLocked(LockOf("a", 5, 3000))};
    kvrpcpb::CheckTxnStatusResponse status;
    status.set_lock_ttl(100);
    *status.mutable_lock_info() = AsyncLock("p", 11);
    status.mutable_lock_info()->add_secondaries("a");
    status.mutable_lock_info()->add_secondaries("z");
    stores_.replies["KvCheckTxnStatus"].push_front(status.SerializeAsString());
    return TxnClientTest::Get(*transaction, "a");
  }
  static kvrpcpb::LockInfo AsyncLock(const std::string& key, std::uint64_t min_commit) {
    kvrpcpb::LockInfo lock = LockOf(key, 5, 100);
    lock.set_use_async_commit(true);
    lock.set_min_commit_ts(min_commit);
    return lock;
  }
  static std::string Locks(const std::vector<kvrpcpb::LockInfo>& locks, std::uint64_t commit) {
    kvrpcpb::CheckSecondaryLocksResponse response;
    for (const kvrpcpb::LockInfo& lock : locks) *response.add_locks() = lock;
    response.set_commit_ts(commit);
    return response.SerializeAsString();
  }
  std::uint64_t ResolvedAt() {
    return Last<kvrpcpb::ResolveLockRequest>("KvResolveLock").commit_version();
  }
};

TEST_F(AsyncLocks, AreCommittedIfAllKeysAreLocked) {
  stores_.replies["KvCheckSecondaryLocks"] = {Locks({AsyncLock("a", 13)}, 0),
                                              Locks({AsyncLock("z", 12)}, 0)};
  EXPECT_EQ("absent", Get());
  EXPECT_EQ(13u, ResolvedAt());
  EXPECT_THAT(stores_.calls, Contains("KvResolveLock a"));
  EXPECT_THAT(stores_.calls, Contains("KvResolveLock p z"));
}

TEST_F(AsyncLocks, AreDecidedByAKeyWithoutALock) {
  stores_.replies["KvCheckSecondaryLocks"] = {Locks({AsyncLock("a", 13)}, 0), Locks({}, 0)};
  EXPECT_EQ("absent", Get());
  EXPECT_EQ(0u, ResolvedAt());
  stores_.replies["KvCheckSecondaryLocks"] = {Locks({}, 17), Locks({AsyncLock("z", 12)}, 0)};
  EXPECT_EQ("absent", Get());
  EXPECT_EQ(17u, ResolvedAt());
}

TEST_F(AsyncLocks, AreDecidedByThePrimaryIfOneIsTwoPhase) {
  kvrpcpb::LockInfo plain = AsyncLock("z", 0);
  plain.set_use_async_commit(false);
  stores_.replies["KvCheckSecondaryLocks"] = {Locks({AsyncLock("a", 13)}, 0), Locks({plain}, 0)};
  EXPECT_EQ("absent", Get());
  EXPECT_TRUE(Last<kvrpcpb::CheckTxnStatusRequest>("KvCheckTxnStatus").force_sync_commit());
  EXPECT_EQ(0u, ResolvedAt());
}

TEST_F(TxnClientTest, AReaderBypassesALockWhoseMinCommitTsWasPushed) {
  auto transaction = Begin();
  stores_.data = {{"a", "old"}};
  stores_.replies["KvBatchGet"] = {ReadLocked(LockOf("a", 5, 3000))};
  stores_.replies["KvCheckTxnStatus"] = {TxnAlive(kvrpcpb::MinCommitTSPushed)};
  EXPECT_EQ("old", Get(*transaction, "a"));
  const auto again = Last<kvrpcpb::BatchGetRequest>("KvBatchGet");
  EXPECT_THAT(again.context().resolved_locks(), ElementsAre(5u));
  EXPECT_EQ(transaction->start().value(),
            Last<kvrpcpb::CheckTxnStatusRequest>("KvCheckTxnStatus").caller_start_ts());
}

TEST_F(TxnClientTest, AReadWaitsOnlyForTheKeysThatAreLocked) {
  auto transaction = Begin();
  stores_.data = {{"a", "1"}, {"b", "2"}};
  kvrpcpb::BatchGetResponse half;
  half.add_pairs()->set_key("a");
  half.mutable_pairs(0)->set_value("1");
  *half.add_pairs()->mutable_error()->mutable_locked() = LockOf("b", 5, 3000);
  stores_.replies["KvBatchGet"] = {half.SerializeAsString()};
  stores_.replies["KvCheckTxnStatus"] = {CommittedAt(9)};
  const auto found = Await<Transaction::Pairs>([&](TxnDone<Transaction::Pairs> done) {
    transaction->BatchGet({"b", "a", "c"}, std::move(done));
  });
  EXPECT_THAT(std::get<Transaction::Pairs>(found),
              ElementsAre(::testing::Pair("a", "1"), ::testing::Pair("b", "2")));
  EXPECT_EQ("KvBatchGet b", stores_.calls.back());
}

// This is how TiKV reports an in-memory lock.
TEST_F(TxnClientTest, ARequestLevelLockErrorRereadsAllKeys) {
  auto transaction = Begin();
  stores_.data = {{"a", "1"}, {"b", "2"}};
  kvrpcpb::BatchGetResponse none;
  *none.mutable_error()->mutable_locked() = LockOf("b", 5, 3000);
  *none.add_pairs()->mutable_error() = none.error();
  stores_.replies["KvBatchGet"] = {none.SerializeAsString()};
  stores_.replies["KvCheckTxnStatus"] = {CommittedAt(9)};
  const auto found = Await<Transaction::Pairs>([&](TxnDone<Transaction::Pairs> done) {
    transaction->BatchGet({"a", "b"}, std::move(done));
  });
  EXPECT_THAT(std::get<Transaction::Pairs>(found),
              ElementsAre(::testing::Pair("a", "1"), ::testing::Pair("b", "2")));
}

TEST_F(TxnClientTest, AWriterWaitsForAnEarlierTransaction) {
  auto transaction = BeginWriting({"a"});
  stores_.replies["KvPrewrite"] = {PrewriteLocked(LockOf("a", 5, 3000)),
                                   PrewriteLocked(LockOf("a", 5, 3000))};
  stores_.replies["KvCheckTxnStatus"] = {TxnAlive()};
  EXPECT_EQ("committed", Commit(*transaction));
  EXPECT_THAT(stores_.calls, ElementsAre("KvPrewrite a", "ts", "KvCheckTxnStatus p", "KvPrewrite a",
                                         "ts", "KvCheckTxnStatus p", "KvResolveLock a",
                                         "KvPrewrite a", "ts", "KvCommit a"));
}

// Two transactions that wait for each other's keys would deadlock, and the later one commits later
// anyway.
TEST_F(TxnClientTest, AWriterDoesNotWaitForALaterTransaction) {
  auto transaction = BeginWriting({"a"});
  stores_.replies["KvPrewrite"] = {PrewriteLocked(LockOf("a", stores_.Now(), 3000))};
  EXPECT_EQ("write-conflict", Commit(*transaction));
  EXPECT_THAT(stores_.calls, Not(Contains(HasSubstr("KvCheckTxnStatus"))));
}

TEST_F(TxnClientTest, ASlowCommitSendsHeartbeats) {
  EXPECT_EQ("committed", Commit(*BeginWriting({"a", "z"})));  // This fills the region cache.
  Settle();
  auto transaction = BeginWriting({"a", "z"});
  stores_.replies["KvPrewrite"] =
      std::deque<FakeStores::Reply>(20, PrewriteLocked(LockOf("z", 5, 3000)));
  stores_.replies["KvPrewrite"].push_front(kvrpcpb::PrewriteResponse().SerializeAsString());
  stores_.replies["KvCheckTxnStatus"] = std::deque<FakeStores::Reply>(20, TxnAlive());
  EXPECT_EQ("committed", Commit(*transaction));
  EXPECT_THAT(stores_.calls, Contains("KvTxnHeartBeat a"));
  // A lock's TTL counts from start_ts.
  EXPECT_GT(Last<kvrpcpb::TxnHeartBeatRequest>("KvTxnHeartBeat").advise_lock_ttl(), 4000u);
  Settle();
  stores_.calls.clear();
  Settle();
  EXPECT_THAT(stores_.calls, IsEmpty());
}

TEST_F(TxnClientTest, LocksOfALargeTransactionHaveALongerTtl) {
  auto transaction = Begin();
  transaction->Put("a", std::string(5 << 20, 'x'));
  EXPECT_EQ("committed", Commit(*transaction));
  const std::uint64_t ttl = Last<kvrpcpb::PrewriteRequest>("KvPrewrite").lock_ttl();
  EXPECT_GE(ttl, 8000u);
  EXPECT_LT(ttl, 8100u);
}

TEST_F(TxnClientTest, ALargeTransactionLocksItsPrimaryKeyFirst) {
  auto transaction = BeginWriting({"a", "b"});
  transaction->Put("c", std::string(2 << 20, 'x'));
  stores_.replies["KvPrewrite"] = {ConnectionLost()};
  EXPECT_EQ("committed", Commit(*transaction));
  std::erase_if(stores_.calls,
                [](const std::string& call) { return !call.starts_with("KvPrewrite"); });
  EXPECT_THAT(stores_.calls,
              ElementsAre("KvPrewrite a", "KvPrewrite a", "KvPrewrite b", "KvPrewrite c"));
}

TEST_F(TxnClientTest, ALostCommitIsRepeated) {
  stores_.replies["KvCommit"] = {ConnectionLost(), ConnectionLost()};
  EXPECT_EQ("committed", Commit(*BeginWriting({"a"})));
}

TEST_F(TxnClientTest, ACommitWithoutAResponseIsUndeterminedAndNotRolledBack) {
  Connect({.timeout = Seconds(2)});
  stores_.replies["KvCommit"] = std::deque<FakeStores::Reply>(1000, ConnectionLost());
  EXPECT_EQ("undetermined", Commit(*BeginWriting({"a", "z"})));
  Settle();
  EXPECT_THAT(stores_.calls, Not(Contains(HasSubstr("KvBatchRollback"))));
}

// The first attempt may still be executed.
TEST_F(TxnClientTest, ACommitThatIsRejectedAfterALostResponseIsUndetermined) {
  Connect({.timeout = Seconds(2)});
  stores_.replies["KvCommit"] = std::deque<FakeStores::Reply>(1000, Busy());
  stores_.replies["KvCommit"].push_front(ConnectionLost());
  EXPECT_EQ("undetermined", Commit(*BeginWriting({"a"})));
  kvrpcpb::KeyError strange;
  strange.set_abort("what is this?");
  stores_.replies["KvCommit"] = {ConnectionLost(), CommitError(strange)};
  EXPECT_EQ("undetermined", Commit(*BeginWriting({"a"})));
}

TEST_F(TxnClientTest, ACommitThatIsAlwaysRejectedIsRolledBack) {
  Connect({.timeout = Seconds(2)});
  stores_.replies["KvCommit"] = std::deque<FakeStores::Reply>(1000, Busy());
  EXPECT_EQ("unavailable", Commit(*BeginWriting({"a"})));
  Settle();
  EXPECT_THAT(stores_.calls, Contains("KvBatchRollback a"));
}

TEST_F(TxnClientTest, AnExpiredCommitTsIsReplacedByANewOne) {
  kvrpcpb::KeyError expired;
  expired.mutable_commit_ts_expired()->set_key("a");
  stores_.replies["KvCommit"] = {CommitError(expired)};
  EXPECT_EQ("committed", Commit(*BeginWriting({"a"})));
  EXPECT_THAT(stores_.calls, ElementsAre("KvPrewrite a", "ts", "KvCommit a", "ts", "KvCommit a"));
}

TEST_F(TxnClientTest, ACommitWithoutItsLockWasRolledBack) {
  kvrpcpb::KeyError gone;
  gone.mutable_txn_lock_not_found()->set_key("a");
  stores_.replies["KvCommit"] = {ConnectionLost(), CommitError(gone)};
  EXPECT_EQ("rolled-back", Commit(*BeginWriting({"a"})));
  stores_.replies["KvCommit"] = {CommitError(gone)};
  EXPECT_EQ("rolled-back", Commit(*BeginWriting({"a"})));
}

// An attempt without a response may have committed it, and GC may have removed the overwritten
// record.
TEST_F(TxnClientTest, ACommitWithoutItsLockIsUndeterminedBelowTheSafePoint) {
  kvrpcpb::KeyError gone;
  gone.mutable_txn_lock_not_found()->set_key("a");
  stores_.replies["KvCommit"] = {ConnectionLost(), CommitError(gone)};
  auto transaction = BeginWriting({"a"});
  stores_.safe_point = transaction->start().value() + 1;
  EXPECT_EQ("undetermined", Commit(*transaction));
}

TEST_F(TxnClientTest, AwaitAllKeysWaitsForTheSecondaries) {
  Connect({.await_all_keys = true});
  stores_.replies["KvCommit"] = {kvrpcpb::CommitResponse().SerializeAsString(), Busy()};
  EXPECT_EQ("committed", Commit(*BeginWriting({"a", "b"})));
  EXPECT_THAT(stores_.calls,
              ElementsAre("KvPrewrite a b", "ts", "KvCommit a", "KvCommit b", "KvCommit b"));
}

TEST_F(TxnClientTest, CloseWaitsForBackgroundCommits) {
  bool is_closed = false;
  stores_.replies["KvCommit"] = {kvrpcpb::CommitResponse().SerializeAsString(), Busy()};
  EXPECT_EQ("committed", Commit(*BeginWriting({"a", "b"})));
  client_->Close([&] { is_closed = true; });
  EXPECT_FALSE(is_closed);
  Settle();
  EXPECT_TRUE(is_closed);
  EXPECT_EQ("KvCommit b", stores_.calls.back());
}

TEST_F(TxnClientTest, AFinishedTransactionRefusesOperations) {
  auto committed = BeginWriting({"a"});
  EXPECT_EQ("committed", Commit(*committed));
  EXPECT_EQ("refused", Commit(*committed));
  auto rolled_back = BeginWriting({"a"});
  rolled_back->Rollback();
  EXPECT_THAT(Get(*rolled_back, "a"), HasSubstr("refused"));
  EXPECT_EQ("refused", Commit(*rolled_back));
  EXPECT_THAT(stores_.calls, IsEmpty());
}

}  // namespace
}  // namespace rutile::client
