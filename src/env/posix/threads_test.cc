// Tests ThreadExecutor with real concurrency. It also runs under ThreadSanitizer.

#include <gtest/gtest.h>

#include <atomic>
#include <thread>

#include "env/posix/posix_clock.h"
#include "env/posix/thread_executor.h"
#include "env/testing/latch.h"

namespace rutile::posix {
namespace {

using testing::Latch;

const std::thread::id starter = std::this_thread::get_id();

TEST(ThreadExecutor, PostsFromManyThreadsKeepEachThreadsOrder) {
  constexpr int kThreads = 4, kTasks = 2000;
  Latch done(kThreads * kTasks);
  std::vector<std::vector<int>> ran(kThreads);  // Only the executor's tasks access it.
  ThreadExecutor executor("test");
  std::vector<std::thread> posters;
  for (std::size_t t = 0; t < kThreads; ++t) {
    posters.emplace_back([&, t] {
      for (int i = 0; i < kTasks; ++i) {
        executor.Post([&, t, i] {
          ran[t].push_back(i);
          done.CountDown();
        });
      }
    });
  }
  done.Wait();
  for (std::thread& poster : posters) poster.join();
  executor.Shutdown();
  for (const std::vector<int>& order : ran) {
    EXPECT_EQ(order.size(), std::size_t{kTasks});
    EXPECT_TRUE(std::is_sorted(order.begin(), order.end()));
  }
}

TEST(ThreadExecutor, DispatchedAndPostedTasksNeverOverlapAndKeepEachThreadsOrder) {
  constexpr int kThreads = 4, kTasks = 2000;
  Latch done(kThreads * kTasks);
  std::vector<std::vector<int>> ran(kThreads);  // Only the executor's tasks access it.
  int inside = 0;
  ThreadExecutor executor("test");
  std::vector<std::thread> callers;
  for (std::size_t t = 0; t < kThreads; ++t) {
    callers.emplace_back([&, t] {
      for (int i = 0; i < kTasks; ++i) {
        Task task = [&, t, i] {
          EXPECT_EQ(++inside, 1);
          ran[t].push_back(i);
          --inside;
          done.CountDown();
        };
        if (i % 3 == 0) {
          executor.Post(std::move(task));
        } else if (i % 3 == 1) {
          executor.Dispatch(std::move(task));
        } else {
          // The executor is busy during a dispatched task, so a nested dispatch is queued.
          executor.Dispatch([&executor, task = std::move(task)]() mutable {
            executor.Dispatch(std::move(task));
          });
        }
      }
    });
  }
  done.Wait();
  for (std::thread& caller : callers) caller.join();
  executor.Shutdown();
  for (const std::vector<int>& order : ran) EXPECT_EQ(order.size(), std::size_t{kTasks});
}

TEST(ThreadExecutor, AnIdleExecutorRunsADispatchedTaskOnTheCallersThread) {
  ThreadExecutor executor("test");
  // If the executor's thread is not asleep yet, the task is queued instead, so retry.
  bool ran_inline = false;
  for (int i = 0; i < 10'000 && !ran_inline; ++i) {
    Latch ran(1);
    executor.Dispatch([&] {
      ran_inline = std::this_thread::get_id() == starter;
      ran.CountDown();
    });
    ran.Wait();
  }
  EXPECT_TRUE(ran_inline);
}

TEST(ThreadExecutor, ATimerThatComesDueDuringAnInlineDispatchStillRuns) {
  ThreadExecutor executor("test");
  Latch fired(200);
  for (int i = 0; i < 200; ++i) {
    executor.Dispatch([&] {
      executor.PostAfter(Microseconds(50), [&] { fired.CountDown(); });
      const Instant end = PosixClock().Now() + Microseconds(100);
      while (PosixClock().Now() < end) {
      }
    });
  }
  fired.Wait();
}

TEST(ThreadExecutor, ShutdownWaitsForTheRunningTask) {
  Latch started(1), resume(1);
  bool finished = false;
  ThreadExecutor executor("test");
  executor.Post([&] {
    started.CountDown();
    resume.Wait();
    finished = true;
  });
  started.Wait();
  std::thread helper([&] { resume.CountDown(); });
  executor.Shutdown();
  EXPECT_TRUE(finished);
  helper.join();
}

}  // namespace
}  // namespace rutile::posix
