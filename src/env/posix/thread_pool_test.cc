#include "env/posix/thread_pool.h"

#include <gtest/gtest.h>

#include <atomic>
#include <latch>
#include <memory>

#include "env/disk_wait.h"
#include "env/posix/thread_executor.h"

namespace rutile::posix {
namespace {

class ThreadPoolTest : public ::testing::Test {
 protected:
  void TearDown() override { timers_.Shutdown(); }

  ThreadExecutor timers_{"timers"};
  ThreadPool pool_{"pool", {.cpus = 2, .disk_waits = 8}, timers_};
};

TEST_F(ThreadPoolTest, TasksThatWaitForTheDiskOverlapBeyondTheCpus) {
  std::latch all_wait(10);
  for (int i = 0; i < 10; ++i) {
    pool_.Post([&] {
      const DiskWait wait(4096);
      EXPECT_TRUE(wait.is_allowed());
      all_wait.arrive_and_wait();
    });
  }
  all_wait.wait();
  pool_.Shutdown();
}

TEST_F(ThreadPoolTest, TasksThatComputeAreLimitedToTheCpus) {
  std::latch started(2);
  std::latch may_end(1);
  std::latch ended(3);
  std::atomic<int> begun = 0;
  for (int i = 0; i < 3; ++i) {
    pool_.Post([&] {
      if (++begun <= 2) started.count_down();
      may_end.wait();
      ended.count_down();
    });
  }
  started.wait();
  EXPECT_EQ(begun, 2);
  EXPECT_EQ(pool_.load(), 3U);
  may_end.count_down();
  ended.wait();
  pool_.Shutdown();
}

TEST_F(ThreadPoolTest, ADelayedTaskRunsAndALateOneIsDestroyed) {
  std::latch has_run(1);
  pool_.PostAfter(Milliseconds(1), [&] { has_run.count_down(); });
  has_run.wait();
  pool_.Shutdown();
  const auto held = std::make_shared<int>();
  pool_.Post([held] { ADD_FAILURE() << "the task has run"; });
  EXPECT_EQ(held.use_count(), 1);
}

TEST(DiskPolicy, TheInnermostOneDecides) {
  const ServingRound round(/*is_strict=*/true);
  const CachedReadsOnly cached;
  EXPECT_FALSE(cached.has_missed());
  EXPECT_FALSE(DiskWait(1).is_allowed());
  EXPECT_TRUE(cached.has_missed());
}

TEST(DiskPolicyDeathTest, AServingThreadMayNotWait) {
  const auto wait_in_a_round = [] {
    const ServingRound round(/*is_strict=*/true);
    const DiskWait wait(1);
  };
  EXPECT_DEATH(wait_in_a_round(), "may wait for a disk");
}

}  // namespace
}  // namespace rutile::posix
