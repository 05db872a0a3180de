#include "kv/timestamp/max_timestamp_sync.h"

#include <gtest/gtest.h>

#include <memory>

#include "store/testing/simulated_stores.h"

namespace rutile::kv {
namespace {

class MaxTimestampSyncTest : public store::testing::SimulatedStores {};

TEST_F(MaxTimestampSyncTest, ANewTermAndAMergeEachNeedAFreshTimestamp) {
  Begin(1);
  store::Store& leader = store(AwaitLeaderOf(0));
  txn::ConcurrencyManager concurrency;
  mvcc::Timestamp now(10);
  MaxTimestampSync sync(leader, concurrency, [&now](TimestampDone done) { done(now); });
  store::LeaseState lease = *leader.GetLeaseState(RegionOf(0));
  const auto expect_sync = [&] {
    now = now.Next();
    EXPECT_FALSE(sync.IsSynced(lease));
    EXPECT_TRUE(sync.EnsureSynced(lease));
    EXPECT_EQ(concurrency.max_ts(), now);
  };
  expect_sync();

  lease.term = lease.term.Next();
  expect_sync();

  const auto merged = std::make_shared<store::Region>(*lease.region);
  ++merged->merges;
  lease.region = merged;
  expect_sync();
}

}  // namespace
}  // namespace rutile::kv
