#include "store/log/log_compactor.h"

#include <gtest/gtest.h>

#include "store/testing/lone_peer.h"

namespace rutile::store {
namespace {

class LogCompactorTest : public testing::LonePeer {
 protected:
  // Applies the entries 2 to 5, which peer 3 lacks. Entry n has the engine sequence number 10 * n.
  void FillLog() {
    Lead();
    for (int i = 0; i < 4; ++i) {
      const Index index = Replicate().index;
      compactor_.OnApplied(10 * index.value(), index);
    }
  }

  LogCompactor compactor_{Index()};
};

TEST_F(LogCompactorTest, AnEntryStaysUntilTheEngineHasFlushedIt) {
  FillLog();
  EXPECT_EQ(Index(), compactor_.Target(raft_, 0));
  compactor_.OnFlushed(39);
  EXPECT_EQ(Index(3), compactor_.Target(raft_, 0));
}

TEST_F(LogCompactorTest, ALimitedNumberOfEntriesIsKeptForALaggingFollower) {
  FillLog();
  compactor_.OnFlushed(50);
  EXPECT_EQ(Index(1), compactor_.Target(raft_, 100));
  EXPECT_EQ(Index(3), compactor_.Target(raft_, 2));
  Acknowledge(3);
  EXPECT_EQ(Index(5), compactor_.Target(raft_, 100));
}

TEST_F(LogCompactorTest, EvictionSparesWhatAFollowerNeedsUnlessToldOtherwise) {
  FillLog();
  compactor_.OnLogChanged(raft_.tail(), LogMemory(1024));
  EXPECT_EQ(raft_.tail().BytesBetween(Index(1), Index(5)), compactor_.BytesToKeep({}, raft_));
  EXPECT_EQ(0u, compactor_.BytesToKeep({.for_followers = true}, raft_));
}

TEST_F(LogCompactorTest, OnlyAFollowerThrottlesWhenMemoryIsScarce) {
  EXPECT_EQ(1u, compactor_.UpdateThrottle(true, false, raft_, options_).value().max_backlog_bytes);
  EXPECT_FALSE(compactor_.UpdateThrottle(true, false, raft_, options_));
  Lead();
  EXPECT_EQ(options_.max_backlog_bytes,
            compactor_.UpdateThrottle(true, false, raft_, options_).value().max_backlog_bytes);
}

}  // namespace
}  // namespace rutile::store
