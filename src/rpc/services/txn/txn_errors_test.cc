// What stands in a transaction's way, in the words and fields that programs look for. Each test
// says whose.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "rpc/testing/txn_testing.h"

namespace rutile::rpc {
namespace {

using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::SizeIs;

class TxnErrorsTest : public TxnServiceFixture {
 protected:
  static kvrpcpb::PessimisticLockResponse TakeKey(const std::string& key, std::uint64_t start) {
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
  // A prewrite of one key of a pessimistic transaction.
  static kvrpcpb::PrewriteResponse PrewriteLocked(
      const std::string& key, std::uint64_t start,
      kvrpcpb::PrewriteRequest::PessimisticAction action) {
    kvrpcpb::PrewriteRequest request = Prewrite({key}, start);
    request.set_for_update_ts(start);
    request.add_pessimistic_actions(action);
    return Call(&TxnService::Prewrite, request);
  }
};

// JuiceFS begins a file operation anew where the text of the error has this word.
TEST_F(TxnErrorsTest, JuiceFsFindsTheNameOfALockThatIsGone) {
  const std::string key = Key("k");
  const std::uint64_t start = Now();
  Lock({key}, start);
  RollBack(key, start);
  const kvrpcpb::KeyError error = Commit({key}, start, Now()).error();
  EXPECT_THAT(error.retryable(), HasSubstr("TxnLockNotFound"));
  EXPECT_EQ(error.txn_lock_not_found().key(), key);
}

// Clients from before `conflict` begin anew by `retryable` alone, JuiceFS by these words in it.
// client-java takes `primary` apart as a key of its keyspace.
TEST_F(TxnErrorsTest, AConflictIsToldToOldClientsAndToClientJava) {
  const std::string key = Key("k");
  const std::uint64_t late = Now(), start = Now();
  Lock({key}, start);
  Commit({key}, start, Now());
  const auto optimistic = Call(&TxnService::Prewrite, Prewrite({key}, late));
  const auto pessimistic = TakeKey(key, late);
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
  const auto answer = Call(&TxnService::PessimisticLock, early);
  ASSERT_THAT(answer.errors(), SizeIs(1));
  EXPECT_THAT(answer.errors(0).retryable(), HasSubstr("write conflict"));
  EXPECT_EQ(answer.errors(0).conflict().primary(), key);
}

// client-go and TiDB repeat a statement on a conflict; on `abort` they end the transaction, which
// is all that is left here.
TEST_F(TxnErrorsTest, WhatNoStatementCanMendIsNoConflict) {
  const std::string lost = Key("lost"), ended = Key("ended");
  const std::uint64_t start = Now(), other = Now();
  Lock({lost}, other);
  Commit({lost}, other, Now());
  const auto prewrite = PrewriteLocked(lost, start, kvrpcpb::PrewriteRequest::DO_PESSIMISTIC_CHECK);
  ASSERT_THAT(prewrite.errors(), SizeIs(1));
  EXPECT_FALSE(prewrite.errors(0).has_conflict());
  EXPECT_THAT(prewrite.errors(0).abort(), HasSubstr("PessimisticLockNotFound"));

  RollBack(ended, start);
  const auto lock = TakeKey(ended, start);
  ASSERT_THAT(lock.errors(), SizeIs(1));
  EXPECT_FALSE(lock.errors(0).has_conflict());
  EXPECT_THAT(lock.errors(0).abort(), HasSubstr("PessimisticLockRolledBack"));
}

// client-go and client-rust end a transaction at once whose lock has no time to live: a key that is
// protected by another one's lock is held by the dead only. A key that was left to the end is not.
TEST_F(TxnErrorsTest, ClientsEndTheDeadAtOnceWhereAPessimisticPrewriteMeetsThem) {
  const std::string key = Key("k");
  const std::uint64_t dead = Now(), start = Now();
  Lock({key}, dead);
  const auto index = PrewriteLocked(key, start, kvrpcpb::PrewriteRequest::SKIP_PESSIMISTIC_CHECK);
  ASSERT_THAT(index.errors(), SizeIs(1));
  EXPECT_EQ(index.errors(0).locked().lock_version(), dead);
  EXPECT_EQ(index.errors(0).locked().lock_ttl(), 0u);
  const auto left = PrewriteLocked(key, start, kvrpcpb::PrewriteRequest::DO_CONSTRAINT_CHECK);
  ASSERT_THAT(left.errors(), SizeIs(1));
  EXPECT_EQ(left.errors(0).locked().lock_ttl(), 3000u);
}

// client-go takes an error for a commit of another key after the primary's for a loss of data.
TEST_F(TxnErrorsTest, ACommitGivesUpWhatIsOnlyLocked) {
  const std::string key = Key("k");
  const std::uint64_t start = Now();
  EXPECT_THAT(TakeKey(key, start).errors(), IsEmpty());
  EXPECT_FALSE(Commit({key}, start, Now()).has_error());
  EXPECT_THAT(TakeKey(key, Now()).errors(), IsEmpty());
  EXPECT_TRUE(Get(key, Now()).not_found());
}

// JuiceFS reads single keys at the maximum, without a timestamp from placement.
TEST_F(TxnErrorsTest, APointReadOfTheNewestPassesAPrimaryLock) {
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
