#include "env/handoff_batch.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "env/posix/event_loop.h"
#include "env/posix/thread_executor.h"
#include "env/testing/latch.h"

namespace rutile {
namespace {

constexpr posix::EventLoop::Options kInlineLoop = {.batches_handoffs = true, .runs_inline = true};

// Appends its name to a string when it is notified, and its name and "!" when it runs inline.
struct NamedConsumer final : HandoffBatch::Consumer, std::enable_shared_from_this<NamedConsumer> {
  NamedConsumer(std::string name_in, std::string* calls_in)
      : name(std::move(name_in)), calls(calls_in) {}
  void Notify() noexcept override {
    *calls += name;
    if (next != nullptr) HandoffBatch::Postpone(*next);
  }
  bool CanRunInline() const override { return can_run_inline; }
  void RunInline() noexcept override { *calls += name + "!"; }

  std::string name;
  std::string* calls;
  std::shared_ptr<NamedConsumer> next = {};  // Notify() hands off to it.
  bool can_run_inline = false;
};

class HandoffBatchTest : public ::testing::Test {
 protected:
  std::shared_ptr<NamedConsumer> Named(const std::string& name) {
    return std::make_shared<NamedConsumer>(name, &calls_);
  }
  std::string calls_;
};

TEST_F(HandoffBatchTest, EachConsumerIsNotifiedOnceAtTheEnd) {
  const auto a = Named("a"), b = Named("b");
  EXPECT_FALSE(HandoffBatch::Postpone(*a));
  {
    const HandoffBatch batch;
    for (const auto& consumer : {a, b, a}) EXPECT_TRUE(HandoffBatch::Postpone(*consumer));
    EXPECT_EQ(calls_, "");
  }
  EXPECT_EQ(calls_, "ab");
  EXPECT_FALSE(HandoffBatch::Postpone(*a));
}

TEST_F(HandoffBatchTest, ANotifiedConsumerIsNotifiedAgainAfterANewHandoff) {
  const auto a = Named("a"), b = Named("b"), c = Named("c");
  b->next = c->next = a;
  {
    const HandoffBatch batch;
    for (const auto& consumer : {a, b, c}) HandoffBatch::Postpone(*consumer);
  }
  EXPECT_EQ(calls_, "abca");
}

TEST_F(HandoffBatchTest, OneConsumerRunsInlineAfterAllOthersAreNotified) {
  const auto a = Named("a"), b = Named("b"), c = Named("c");
  a->can_run_inline = b->can_run_inline = true;
  {
    const HandoffBatch batch;
    for (const auto& consumer : {a, b, c}) HandoffBatch::Postpone(*consumer);
  }
  EXPECT_EQ(calls_, "bca!");
}

TEST_F(HandoffBatchTest, AnInnerBatchEndsByItself) {
  {
    const HandoffBatch outer;
    HandoffBatch::Postpone(*Named("a"));
    {
      const HandoffBatch inner;
      HandoffBatch::Postpone(*Named("b"));
    }
    EXPECT_EQ(calls_, "b");
    HandoffBatch::Postpone(*Named("c"));
  }
  EXPECT_EQ(calls_, "bac");
}

TEST_F(HandoffBatchTest, AFullBatchLeavesTheNotificationToTheCaller) {
  std::string postponed;
  {
    const HandoffBatch batch;
    while (HandoffBatch::Postpone(*Named("a"))) postponed += "a";
  }
  EXPECT_EQ(calls_, postponed);
}

TEST_F(HandoffBatchTest, AnOpenBatchDoesNotDelayTheTasksOfOtherThreads) {
  posix::ThreadExecutor thread("test");
  posix::EventLoop loop("test", kInlineLoop);
  for (Executor* executor : std::vector<Executor*>{&thread, &loop}) {
    for (int i = 0; i < 100; ++i) {
      testing::Latch done(2);
      const HandoffBatch batch;
      executor->Post([&] { done.CountDown(); });
      std::thread([&] { executor->Post([&] { done.CountDown(); }); }).join();
      done.Wait();
    }
  }
}

TEST_F(HandoffBatchTest, AnExecutorMayBeDestroyedBeforeTheBatchEnds) {
  const auto held = std::make_shared<int>();
  for (int i = 0; i < 100; ++i) {
    const HandoffBatch batch;
    posix::ThreadExecutor thread("test");
    posix::EventLoop loop("test", kInlineLoop);
    std::this_thread::yield();
    thread.Post([held] {});
    loop.Post([held] {});
  }
  EXPECT_EQ(held.use_count(), 1);
}

TEST_F(HandoffBatchTest, AnIdleLoopRunsTheTasksOfABatchOnItsThreadAtItsEnd) {
  posix::EventLoop loop("test", kInlineLoop);
  const std::thread::id self = std::this_thread::get_id();
  // If the loop's thread is not asleep yet, it runs the tasks itself, so retry.
  int ran_here = 0;
  while (ran_here < 2) {
    ran_here = 0;
    testing::Latch done(2);
    bool is_open = true;
    const auto task = [&] {
      if (std::this_thread::get_id() == self) {
        EXPECT_FALSE(is_open);
        EXPECT_TRUE(loop.IsOwner());
        ++ran_here;
      }
      done.CountDown();
    };
    {
      const HandoffBatch batch;
      loop.Dispatch(task);
      loop.Post(task);
      is_open = false;
    }
    done.Wait();
    std::this_thread::yield();
  }
  EXPECT_FALSE(loop.IsOwner());
}

// Loops that post to each other inside batches lose no wake-up, and never run two tasks at once.
TEST_F(HandoffBatchTest, EveryTaskRunsWhileThreadsStandInForLoops) {
  constexpr int kThreads = 3, kBatches = 1000, kTasks = 3;
  testing::Latch done(kThreads * kBatches * kTasks);
  int on_first = 0, on_second = 0;  // Each is accessed only by the owner of its loop.
  posix::ThreadExecutor last("test");
  posix::EventLoop first("test", kInlineLoop), second("test", kInlineLoop);
  const auto pass_on = [&] {
    ++on_first;
    second.Dispatch([&] {
      ++on_second;
      first.Post([&] { last.Post([&] { done.CountDown(); }); });
    });
  };
  std::vector<std::thread> producers;
  producers.reserve(kThreads);
  for (int t = 0; t < kThreads; ++t) {
    producers.emplace_back([&] {
      for (int i = 0; i < kBatches; ++i) {
        const HandoffBatch batch;
        for (int task = 0; task < kTasks; ++task) first.Post(pass_on);
      }
    });
  }
  for (std::thread& producer : producers) producer.join();
  done.Wait();
  EXPECT_EQ(on_first, kThreads * kBatches * kTasks);
  EXPECT_EQ(on_second, on_first);
}

}  // namespace
}  // namespace rutile
