#include "api/br/restore/download_queue.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <utility>

namespace rutile::br {
namespace {

constexpr Instant kLimiterStart = Instant(Seconds(100));

TEST(DownloadLimiter, TheLowestLimitAppliesUntilItExpiresOrIsRemoved) {
  DownloadLimiter limiter;
  ASSERT_TRUE(limiter.SetLimit("", 1000, 0, kLimiterStart).ok());
  ASSERT_TRUE(limiter.SetLimit("slow", 100, 10, kLimiterStart).ok());
  limiter.Charge(10'000, kLimiterStart);
  EXPECT_EQ(limiter.Delay(kLimiterStart), Seconds(100));
  EXPECT_EQ(limiter.Delay(kLimiterStart + Seconds(9)), Seconds(91));
  EXPECT_EQ(limiter.Delay(kLimiterStart + Seconds(10)), Seconds(9));
  ASSERT_TRUE(limiter.SetLimit("", 0, 0, kLimiterStart + Seconds(10)).ok());
  EXPECT_EQ(limiter.Delay(kLimiterStart + Seconds(10)), Duration());
}

TEST(DownloadLimiter, IdleTimeEarnsNoCredit) {
  DownloadLimiter limiter;
  ASSERT_TRUE(limiter.SetLimit("task", 100, UINT64_MAX, kLimiterStart).ok());
  limiter.Charge(100, kLimiterStart + Seconds(1000));
  EXPECT_EQ(limiter.Delay(kLimiterStart + Seconds(1000)), Seconds(1));
}

TEST(DownloadLimiter, TasksNeedATtlAndAreLimitedInNumber) {
  DownloadLimiter limiter;
  EXPECT_EQ(limiter.SetLimit("task", 1, 0, kLimiterStart).code(), Code::kInvalidArgument);
  for (std::size_t i = 0; i < DownloadLimiter::kMaxTasks; ++i) {
    ASSERT_TRUE(limiter.SetLimit(std::to_string(i), 1, 5, kLimiterStart).ok());
  }
  EXPECT_TRUE(limiter.SetLimit("0", 2, 5, kLimiterStart).ok());
  EXPECT_EQ(limiter.SetLimit("task", 1, 5, kLimiterStart).code(), Code::kResourceExhausted);
  EXPECT_TRUE(limiter.SetLimit("task", 1, 5, kLimiterStart + Seconds(5)).ok());
}

// An executor whose clock jumps to the time of each task that the test runs.
class SteppedWorker final : public Executor, public Clock {
 public:
  void Post(Task task) override { PostAfter({}, std::move(task)); }
  void PostAfter(Duration delay, Task task) override {
    tasks_.emplace(now_ + delay, std::move(task));
  }
  Instant Now() const override { return now_; }
  std::uint64_t WallMillis() const override { return 0; }

  void RunAll() {
    while (!tasks_.empty()) {
      auto next = tasks_.extract(tasks_.begin());
      now_ = next.key();
      next.mapped()();
    }
  }
  void DropAll() { std::exchange(tasks_, {}); }
  std::size_t size() const { return tasks_.size(); }

 private:
  Instant now_ = {};
  std::multimap<Instant, Task> tasks_;
};

class DownloadQueueTest : public ::testing::Test {
 protected:
  bool Add(std::uint64_t expected, std::uint64_t actual) {
    DownloadQueue::Job job{.expected_bytes = expected, .run = [this, actual, token = token_] {
                             starts_.push_back(ToMilliseconds(worker_.Now() - Instant()));
                             return actual;
                           }};
    return queue_->TryAdd(job);
  }

  std::atomic<bool> is_serving_ = true;
  SteppedWorker worker_;
  admission::BackgroundPacer pacer_{worker_, /*cpus=*/1};
  std::shared_ptr<DownloadQueue> queue_ = std::make_shared<DownloadQueue>(
      std::vector<Executor*>{&worker_}, pacer_, SIZE_MAX, is_serving_);
  std::shared_ptr<int> token_ = std::make_shared<int>();  // Each job holds a copy.
  std::vector<std::int64_t> starts_;
};

TEST_F(DownloadQueueTest, AWorkerGetsOneJobAtATimeAndTheQueueIsBounded) {
  for (std::size_t i = 0; i <= DownloadQueue::kMaxWaiting; ++i) ASSERT_TRUE(Add(1, 1));
  EXPECT_FALSE(Add(1, 1));
  EXPECT_EQ(worker_.size(), 1U);
  worker_.RunAll();
  EXPECT_EQ(starts_.size(), DownloadQueue::kMaxWaiting + 1);
}

TEST_F(DownloadQueueTest, AJobWaitsForItsOwnBytesAndForThoseThatOthersDidNotAnnounce) {
  ASSERT_TRUE(queue_->SetLimit("", 1000, 0).ok());
  ASSERT_TRUE(Add(1000, 1000) && Add(0, 3000) && Add(500, 500));
  worker_.RunAll();
  EXPECT_THAT(starts_, ::testing::ElementsAre(1000, 1000, 4500));
}

TEST_F(DownloadQueueTest, JobsRunTogetherOnlyIfTheirFilesFitIntoMemory) {
  queue_ = std::make_shared<DownloadQueue>(std::vector<Executor*>(4, &worker_), pacer_, 100,
                                           is_serving_);
  ASSERT_TRUE(Add(50, 50) && Add(50, 50) && Add(500, 500) && Add(1, 1));
  EXPECT_EQ(worker_.size(), 2U);
  worker_.RunAll();
  EXPECT_EQ(starts_.size(), 4U);
}

TEST_F(DownloadQueueTest, AFileOfUnknownLengthTakesMemoryToo) {
  queue_ = std::make_shared<DownloadQueue>(std::vector<Executor*>(4, &worker_), pacer_, 100,
                                           is_serving_);
  ASSERT_TRUE(Add(0, 90) && Add(0, 90));
  EXPECT_EQ(worker_.size(), 1U);
  worker_.RunAll();
  EXPECT_EQ(starts_.size(), 2U);
}

TEST_F(DownloadQueueTest, AJobWaitsForThePauseAfterEarlierOnes) {
  pacer_.Update({.has_clients = true});
  worker_.PostAfter(Milliseconds(100), [] {});
  worker_.RunAll();
  pacer_.Charge(admission::Work::kDownload, Instant());
  ASSERT_TRUE(Add(1, 1));
  worker_.RunAll();
  EXPECT_THAT(starts_, ::testing::ElementsAre(800));
}

TEST_F(DownloadQueueTest, AWaitingJobStartsWhenTheLimitExpires) {
  ASSERT_TRUE(queue_->SetLimit("task", 1, 2).ok());
  ASSERT_TRUE(Add(1000, 1000));
  worker_.RunAll();
  EXPECT_THAT(starts_, ::testing::ElementsAre(2000));
}

TEST_F(DownloadQueueTest, AStoppingWorkerReleasesTheWaitingJobs) {
  ASSERT_TRUE(queue_->SetLimit("", 1, 0).ok());
  ASSERT_TRUE(Add(1000, 1000) && Add(1000, 1000));
  is_serving_ = false;
  worker_.DropAll();
  EXPECT_EQ(token_.use_count(), 1);
  EXPECT_THAT(starts_, ::testing::IsEmpty());
}

}  // namespace
}  // namespace rutile::br
