#include "store/disk/stall_detector.h"

#include <gtest/gtest.h>

#include "env/sim/sim_clock.h"
#include "env/sim/sim_executor.h"
#include "env/sim/world.h"

namespace rutile::store {
namespace {

class StallDetectorTest : public ::testing::Test {
 protected:
  StallDetectorTest() {
    detector_.WatchLog([this] { return log_wait_; }, Seconds(5));
    detector_.WatchExecutor("applying", apply_, Seconds(5));
  }
  void CheckFor(Duration span) {
    for (Duration passed{}; passed < span; passed += StallDetector::kCheckInterval) {
      detector_.Check();
      world_.RunFor(StallDetector::kCheckInterval);
    }
  }

  sim::World world_{1};
  sim::SimClock clock_{world_, {}};
  sim::SimExecutor apply_{world_, clock_, "apply"};
  Duration log_wait_ = {};
  StallDetector detector_;
};

TEST_F(StallDetectorTest, ABlockedExecutorIsAStallUntilItHasRunForAWhile) {
  apply_.Pause();
  CheckFor(Seconds(4));
  EXPECT_FALSE(detector_.is_stalled());
  CheckFor(Seconds(4));
  EXPECT_EQ(detector_.activity(), "applying");
  EXPECT_EQ(apply_.queued(), 1U);
  apply_.Resume();
  CheckFor(Seconds(8));
  EXPECT_GE(detector_.stalled_for(), Seconds(10));
  CheckFor(Seconds(4));
  EXPECT_FALSE(detector_.is_stalled());
}

TEST_F(StallDetectorTest, ABusyLogIsNotStalled) {
  log_wait_ = Seconds(2);
  CheckFor(Seconds(60));
  EXPECT_FALSE(detector_.is_stalled());
  log_wait_ = Seconds(60);
  CheckFor(Seconds(6));
  EXPECT_EQ(detector_.activity(), "writing the Raft log");
}

TEST_F(StallDetectorTest, APauseOfTheWholeProcessIsNotAStall) {
  apply_.Pause();
  detector_.Check();
  world_.RunFor(Seconds(60));
  log_wait_ = Seconds(60);
  detector_.Check();
  EXPECT_FALSE(detector_.is_stalled());
}

}  // namespace
}  // namespace rutile::store
