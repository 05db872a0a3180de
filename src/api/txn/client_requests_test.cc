// Tests requests that client-go never sends, but that the Rust, Python and Java clients do.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <limits>
#include <string>
#include <tuple>
#include <vector>

#include "api/testing/txn_testing.h"

namespace rutile::rpc {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class ClientRequestsTest : public TxnServiceFixture {
 protected:
  static kvrpcpb::PessimisticLockResponse LockForUpdate(const std::vector<std::string>& keys,
                                                        std::uint64_t start) {
    kvrpcpb::PessimisticLockRequest request;
    for (const std::string& key : keys) {
      kvrpcpb::Mutation* mutation = request.add_mutations();
      mutation->set_op(kvrpcpb::PessimisticLock);
      mutation->set_key(key);
    }
    request.set_primary_lock(keys.front());
    request.set_start_version(start);
    request.set_for_update_ts(start);
    request.set_lock_ttl(3000);
    request.set_wait_timeout(-1);
    request.set_return_values(true);
    return Call(&TxnService::PessimisticLock, request);
  }
  static kvrpcpb::PrewriteRequest WithActions(kvrpcpb::PrewriteRequest request, int actions) {
    request.set_for_update_ts(request.start_version());
    for (int i = 0; i < actions; ++i) {
      request.add_pessimistic_actions(kvrpcpb::PrewriteRequest::DO_PESSIMISTIC_CHECK);
    }
    return request;
  }
};

TEST_F(ClientRequestsTest, EachBatchMayCarryTheActionsOfTheWholeTransaction) {
  const std::vector<std::string> keys = {Key("a"), Key("z")};
  const std::uint64_t start = Now();
  ASSERT_THAT(LockForUpdate(keys, start).errors(), IsEmpty());
  for (const std::string& key : keys) {
    kvrpcpb::PrewriteRequest request = WithActions(Prewrite({key}, start), 2);
    request.set_primary_lock(keys.front());
    EXPECT_THAT(Call(&TxnService::Prewrite, request).errors(), IsEmpty());
  }
  EXPECT_FALSE(Commit(keys, start, Now()).has_error());
  for (const std::string& key : keys) EXPECT_EQ(Get(key, Now()).value(), "of " + key);
}

TEST_F(ClientRequestsTest, TooFewActionsAreRejectedOnlyInAPessimisticTransaction) {
  kvrpcpb::PrewriteRequest request = WithActions(Prewrite({Key("a"), Key("b")}, Now()), 1);
  const auto response = Call(&TxnService::Prewrite, request);
  ASSERT_EQ(response.errors_size(), 1);
  EXPECT_THAT(response.errors(0).abort(), HasSubstr("1 pessimistic actions for 2 mutations"));
  request.clear_for_update_ts();
  EXPECT_THAT(Call(&TxnService::Prewrite, request).errors(), IsEmpty());
}

TEST_F(ClientRequestsTest, ALockRequestGetsOneResultForEachRepetitionOfAKey) {
  const std::string a = Key("a"), b = Key("b");
  const std::uint64_t writer = Now();
  Lock({a}, writer);
  ASSERT_FALSE(Commit({a, a}, writer, Now()).has_error());
  const std::uint64_t start = Now();
  const auto response = LockForUpdate({a, a, b, a}, start);
  EXPECT_THAT(response.errors(), IsEmpty());
  EXPECT_THAT(response.values(), ElementsAre("of " + a, "of " + a, "", "of " + a));
  EXPECT_THAT(response.not_founds(), ElementsAre(false, false, true, false));
  EXPECT_EQ(LockForUpdate({b, b}, Now()).errors_size(), 1);

  kvrpcpb::PessimisticRollbackRequest unlock;
  for (const std::string& key : {b, a, b}) unlock.add_keys(key);
  unlock.set_start_version(start);
  unlock.set_for_update_ts(start);
  EXPECT_THAT(Call(&TxnService::PessimisticRollback, unlock).errors(), IsEmpty());
  EXPECT_THAT(LockForUpdate({a, b}, Now()).errors(), IsEmpty());
}

TEST_F(ClientRequestsTest, ARollbackMayRepeatAKey) {
  const std::string key = Key("k");
  const std::uint64_t start = Now();
  Lock({key}, start);
  kvrpcpb::BatchRollbackRequest rollback;
  rollback.add_keys(key);
  rollback.add_keys(key);
  rollback.set_start_version(start);
  EXPECT_FALSE(Call(&TxnService::BatchRollback, rollback).has_error());
  EXPECT_TRUE(Get(key, Now()).not_found());
}

// The Rust and Python clients panic unless a status has exactly one of these three forms.
TEST_F(ClientRequestsTest, AStatusHasALockOrACommitTsOrNeither) {
  const auto check = [](const std::string& key, std::uint64_t start, std::uint64_t now) {
    kvrpcpb::CheckTxnStatusRequest request;
    request.set_primary_key(key);
    request.set_lock_ts(start);
    request.set_caller_start_ts(Now());
    request.set_current_ts(now);
    const auto status = Call(&TxnService::CheckTxnStatus, request);
    EXPECT_FALSE(status.has_error());
    return std::tuple(status.commit_version() != 0, status.lock_ttl() != 0, status.has_lock_info());
  };
  const std::uint64_t start = Now(), never = std::numeric_limits<std::uint64_t>::max();
  const std::string committed = Key("c"), expired = Key("e"), pessimistic = Key("p");
  Lock({committed}, start);
  Lock({expired}, start);
  ASSERT_THAT(LockForUpdate({pessimistic}, start).errors(), IsEmpty());
  for (const std::string& key : {committed, expired, pessimistic}) {
    EXPECT_EQ(check(key, start, start), std::tuple(false, true, true));
  }
  ASSERT_FALSE(Commit({committed}, start, Now()).has_error());
  EXPECT_EQ(check(committed, start, never), std::tuple(true, false, false));
  for (const std::string& key : {expired, expired, pessimistic}) {
    EXPECT_EQ(check(key, start, never), std::tuple(false, false, false));
  }
}

}  // namespace
}  // namespace rutile::rpc
