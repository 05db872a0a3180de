#include "txn/status_cache.h"

#include <gtest/gtest.h>

namespace rutile::txn {
namespace {

using mvcc::Timestamp;

TEST(StatusCache, KeepsTheHighestMinCommitTs) {
  StatusCache cache;
  EXPECT_EQ(Timestamp(), cache.MinCommitTs(Timestamp(10)));
  cache.Update(Timestamp(10), Timestamp(50));
  cache.Update(Timestamp(10), Timestamp(40));
  cache.Update(Timestamp(20), Timestamp(30));
  EXPECT_EQ(Timestamp(50), cache.MinCommitTs(Timestamp(10)));
  EXPECT_EQ(Timestamp(30), cache.MinCommitTs(Timestamp(20)));
}

TEST(StatusCache, RemovesAFinishedTransaction) {
  StatusCache cache;
  cache.Update(Timestamp(10), Timestamp(50));
  cache.Remove(Timestamp(10));
  cache.Remove(Timestamp(10));
  EXPECT_EQ(Timestamp(), cache.MinCommitTs(Timestamp(10)));
}

TEST(StatusCache, EvictsTheLeastRecentlyUpdated) {
  StatusCache cache(2);
  cache.Update(Timestamp(10), Timestamp(50));
  cache.Update(Timestamp(20), Timestamp(50));
  cache.Update(Timestamp(10), Timestamp(50));
  cache.Update(Timestamp(30), Timestamp(50));
  EXPECT_EQ(Timestamp(50), cache.MinCommitTs(Timestamp(10)));
  EXPECT_EQ(Timestamp(), cache.MinCommitTs(Timestamp(20)));
  EXPECT_EQ(Timestamp(50), cache.MinCommitTs(Timestamp(30)));
}

}  // namespace
}  // namespace rutile::txn
