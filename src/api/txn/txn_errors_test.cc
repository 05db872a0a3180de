// Tests the messages and fields of transaction errors that clients depend on. Each test names those
// clients.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "api/testing/txn_testing.h"

namespace rutile::rpc {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class TxnErrorsTest : public TxnServiceFixture {
 protected:
  static kvrpcpb::PessimisticLockResponse LockPessimistically(const std::string& key,
                                                              std::uint64_t start) {
    kvrpcpb::PessimisticLockRequest request;
    kvrpcpb::Mutation* mutation = request.add_mutations();
    mutation->set_op(kvrpcpb::PessimisticLock);
    mutation->set_key(key);
    request.set_primary_lock(key);
    request.set_start_version(start);
    request.set_for_update_ts(Now());
    request.set_lock_ttl(3000);
    request.set_wait_timeout(-1);
    return Call(&TxnService::PessimisticLock, request);
  }
  static void RollBack(const std::string& key, std::uint64_t start) {
    kvrpcpb::BatchRollbackRequest request;
    request.add_keys(key);
    request.set_start_version(start);
    EXPECT_FALSE(Call(&TxnService::BatchRollback, request).has_error());
  }
  // Prewrites one key of a pessimistic transaction.
  static kvrpcpb::PrewriteResponse PrewriteLocked(
      const std::string& key, std::uint64_t start,
      kvrpcpb::PrewriteRequest::PessimisticAction action) {
    kvrpcpb::PrewriteRequest request = Prewrite({key}, start);
    request.set_for_update_ts(start);
    request.add_pessimistic_actions(action);
    return Call(&TxnService::Prewrite, request);
  }
};

// JuiceFS retries a file operation if the error message contains this name.
TEST_F(TxnErrorsTest, AMissingLockHasTheErrorNameThatJuiceFsMatches) {
  const std::string key = Key("k");
  const std::uint64_t start = Now();
  Lock({key}, start);
  RollBack(key, start);
  const kvrpcpb::KeyError error = Commit({key}, start, Now()).error();
  EXPECT_THAT(error.retryable(), HasSubstr("TxnLockNotFound"));
  EXPECT_EQ(error.txn_lock_not_found().key(), key);
}

// Clients that predate `conflict` restart on `retryable` alone, and JuiceFS matches "write
// conflict" in it. client-java decodes `primary` as a key of its keyspace.
TEST_F(TxnErrorsTest, AConflictHasTheFieldsForOldClientsAndClientJava) {
  const std::string key = Key("k");
  const std::uint64_t late = Now(), start = Now();
  Lock({key}, start);
  Commit({key}, start, Now());
  const auto optimistic = Call(&TxnService::Prewrite, Prewrite({key}, late));
  const auto pessimistic = LockPessimistically(key, late);
  ASSERT_THAT(optimistic.errors(), SizeIs(1));
  EXPECT_THAT(optimistic.errors(0).retryable(), HasSubstr("write conflict"));
  EXPECT_EQ(optimistic.errors(0).conflict().primary(), key);
  EXPECT_THAT(pessimistic.errors(), IsEmpty()) << "it sees the commit";

  kvrpcpb::PessimisticLockRequest early;
  early.add_mutations()->set_op(kvrpcpb::PessimisticLock);
  early.mutable_mutations(0)->set_key(Key("k2"));
  early.set_primary_lock(key);
  early.set_start_version(late);
  early.set_for_update_ts(late);
  const std::uint64_t other = Now();
  Lock({Key("k2")}, other);
  Commit({Key("k2")}, other, Now());
  const auto response = Call(&TxnService::PessimisticLock, early);
  ASSERT_THAT(response.errors(), SizeIs(1));
  EXPECT_THAT(response.errors(0).retryable(), HasSubstr("write conflict"));
  EXPECT_EQ(response.errors(0).conflict().primary(), key);
}

// client-go and TiDB retry a statement on a conflict. On `abort` they end the transaction, which is
// the only option here.
TEST_F(TxnErrorsTest, ErrorsThatAStatementRetryCannotFixAbort) {
  const std::string lost = Key("lost"), ended = Key("ended");
  const std::uint64_t start = Now(), other = Now();
  Lock({lost}, other);
  Commit({lost}, other, Now());
  const auto prewrite = PrewriteLocked(lost, start, kvrpcpb::PrewriteRequest::DO_PESSIMISTIC_CHECK);
  ASSERT_THAT(prewrite.errors(), SizeIs(1));
  EXPECT_FALSE(prewrite.errors(0).has_conflict());
  EXPECT_THAT(prewrite.errors(0).abort(), HasSubstr("PessimisticLockNotFound"));

  RollBack(ended, start);
  const auto lock = LockPessimistically(ended, start);
  ASSERT_THAT(lock.errors(), SizeIs(1));
  EXPECT_FALSE(lock.errors(0).has_conflict());
  EXPECT_THAT(lock.errors(0).abort(), HasSubstr("PessimisticLockRolledBack"));
}

// client-go and client-rust resolve a lock with a TTL of zero immediately. A key that is protected
// by the pessimistic lock on another key, such as an index key, can be locked only by a dead
// transaction. Two prewrites with deferred constraint checks could wait for each other.
TEST_F(TxnErrorsTest, APessimisticPrewriteReportsLocksWithZeroTtl) {
  const std::string key = Key("k");
  const std::uint64_t dead = Now(), start = Now();
  Lock({key}, dead);
  const auto index = PrewriteLocked(key, start, kvrpcpb::PrewriteRequest::SKIP_PESSIMISTIC_CHECK);
  ASSERT_THAT(index.errors(), SizeIs(1));
  EXPECT_EQ(index.errors(0).locked().lock_version(), dead);
  EXPECT_EQ(index.errors(0).locked().lock_ttl(), 0u);
  const auto deferred = PrewriteLocked(key, start, kvrpcpb::PrewriteRequest::DO_CONSTRAINT_CHECK);
  ASSERT_THAT(deferred.errors(), SizeIs(1));
  EXPECT_EQ(deferred.errors(0).locked().lock_ttl(), 0u);
}

// client-go treats an error from committing a secondary key, after the primary has committed, as
// data loss.
TEST_F(TxnErrorsTest, ACommitReleasesAPessimisticLockThatWasNotPrewritten) {
  const std::string key = Key("k");
  const std::uint64_t start = Now();
  EXPECT_THAT(LockPessimistically(key, start).errors(), IsEmpty());
  EXPECT_FALSE(Commit({key}, start, Now()).has_error());
  EXPECT_THAT(LockPessimistically(key, Now()).errors(), IsEmpty());
  EXPECT_TRUE(Get(key, Now()).not_found());
}

// JuiceFS reads single keys at the maximum timestamp, without a TSO request.
TEST_F(TxnErrorsTest, APointReadAtTheMaxTimestampBypassesAPrimaryLock) {
  const std::string primary = Key("a"), other = Key("b");
  const std::uint64_t first = Now();
  Lock({primary, other}, first);
  Commit({primary, other}, first, Now());
  const std::uint64_t start = Now();
  Lock({primary, other}, start);
  EXPECT_EQ(Get(primary, UINT64_MAX).value(), "of " + primary);
  EXPECT_EQ(Get(primary, Now()).error().locked().key(), primary);
  EXPECT_EQ(Get(other, UINT64_MAX).error().locked().primary_lock(), primary);
}

}  // namespace
}  // namespace rutile::rpc
