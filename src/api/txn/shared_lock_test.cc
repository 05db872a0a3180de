// Tests shared locks, which several transactions hold concurrently, at the protocol level.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "api/testing/txn_testing.h"

namespace rutile::rpc {
namespace {

using ::testing::IsEmpty;
using ::testing::SizeIs;

class SharedLockServiceTest : public TxnServiceFixture {
 protected:
  kvrpcpb::PessimisticLockResponse AcquireLock(kvrpcpb::Op op, const std::string& key,
                                               std::uint64_t start, bool is_forced = false) const {
    kvrpcpb::PessimisticLockRequest request;
    request.add_mutations()->set_op(op);
    request.mutable_mutations(0)->set_key(key);
    request.set_primary_lock(Primary(start));
    request.set_start_version(start);
    request.set_for_update_ts(Now());
    request.set_lock_ttl(3000);
    request.set_wait_timeout(-1);
    if (is_forced) request.set_wake_up_mode(kvrpcpb::WakeUpModeForceLock);
    return Call(&TxnService::PessimisticLock, request);
  }
  std::string Primary(std::uint64_t start) const { return Key("p" + std::to_string(start)); }
};

// client-go resolves all locks in `shared_lock_infos`. Older clients and those in other languages
// read only the top-level fields, and resolve one holder after another.
TEST_F(SharedLockServiceTest, AConflictReportsAllHolders) {
  const std::string key = Key("k");
  const std::uint64_t first = Now(), second = Now();
  for (const std::uint64_t start : {first, second}) {
    EXPECT_THAT(AcquireLock(kvrpcpb::SharedPessimisticLock, key, start).errors(), IsEmpty());
  }
  const auto blocked = AcquireLock(kvrpcpb::PessimisticLock, key, Now());
  ASSERT_THAT(blocked.errors(), SizeIs(1));
  const kvrpcpb::LockInfo& lock = blocked.errors(0).locked();
  EXPECT_EQ(lock.lock_type(), kvrpcpb::SharedLock);
  EXPECT_EQ(lock.lock_version(), first);
  EXPECT_EQ(lock.primary_lock(), Primary(first));
  ASSERT_THAT(lock.shared_lock_infos(), SizeIs(2));
  for (int i = 0; i < 2; ++i) {
    const kvrpcpb::LockInfo& one = lock.shared_lock_infos(i);
    const std::uint64_t start = i == 0 ? first : second;
    EXPECT_EQ(one.lock_type(), kvrpcpb::PessimisticLock);
    EXPECT_EQ(one.key(), key);
    EXPECT_EQ(one.lock_version(), start);
    EXPECT_EQ(one.primary_lock(), Primary(start));
    EXPECT_EQ(one.lock_ttl(), 3000u);
  }

  kvrpcpb::ScanLockRequest scan;
  scan.set_start_key(key);
  scan.set_end_key(key + "x");
  scan.set_max_version(second);
  scan.set_limit(10);
  EXPECT_THAT(Call(&TxnService::ScanLock, scan).locks(), SizeIs(2));
  scan.set_max_version(first);
  EXPECT_THAT(Call(&TxnService::ScanLock, scan).locks(), SizeIs(1));
}

TEST_F(SharedLockServiceTest, HoldersCommitAndRollBackIndependently) {
  const std::string key = Key("k");
  const std::uint64_t first = Now(), second = Now();
  for (const std::uint64_t start : {first, second}) {
    EXPECT_THAT(AcquireLock(kvrpcpb::SharedPessimisticLock, key, start).errors(), IsEmpty());
  }
  kvrpcpb::PrewriteRequest prewrite = Prewrite({key}, first, kvrpcpb::SharedLock);
  prewrite.set_primary_lock(Primary(first));
  prewrite.set_for_update_ts(first);
  prewrite.add_pessimistic_actions(kvrpcpb::PrewriteRequest::DO_PESSIMISTIC_CHECK);
  EXPECT_THAT(Call(&TxnService::Prewrite, prewrite).errors(), IsEmpty());
  EXPECT_FALSE(Commit({key}, first, Now()).has_error());
  kvrpcpb::BatchRollbackRequest rollback;
  rollback.add_keys(key);
  rollback.set_start_version(second);
  EXPECT_FALSE(Call(&TxnService::BatchRollback, rollback).has_error());
  EXPECT_THAT(AcquireLock(kvrpcpb::PessimisticLock, key, Now()).errors(), IsEmpty());
}

// With WakeUpModeForceLock, client-go treats a lock error as a malformed response unless there is
// also a failed result.
TEST_F(SharedLockServiceTest, AFailedForceLockHasAFailedResult) {
  const std::string key = Key("k");
  EXPECT_THAT(AcquireLock(kvrpcpb::PessimisticLock, key, Now()).errors(), IsEmpty());
  const auto response = AcquireLock(kvrpcpb::PessimisticLock, key, Now(), true);
  EXPECT_THAT(response.errors(), SizeIs(1));
  ASSERT_THAT(response.results(), SizeIs(1));
  EXPECT_EQ(response.results(0).type(), kvrpcpb::LockResultFailed);
}

}  // namespace
}  // namespace rutile::rpc
