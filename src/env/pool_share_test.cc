#include "env/pool_share.h"

#include <gtest/gtest.h>

#include <atomic>
#include <latch>
#include <string>

#include "env/posix/thread_executor.h"
#include "env/posix/thread_pool.h"

namespace rutile {
namespace {

TEST(PoolShareTest, OtherTasksWaitForOnlyOneOfItsTasks) {
  posix::ThreadExecutor thread("test");
  PoolShare share(thread);
  std::string order;
  std::latch done(1);
  thread.Post([&] {
    for (const char name : {'a', 'b', 'c'}) share.Post([&order, name] { order += name; });
    thread.Post([&] { order += '-'; });
    share.PostAfter(Milliseconds(1), [&] { done.count_down(); });
  });
  done.wait();
  thread.Shutdown();
  EXPECT_EQ(order, "a-bc");
}

TEST(PoolShareTest, ItsTasksRunInParallel) {
  constexpr int kThreads = 4;
  posix::ThreadExecutor timers("timers");
  posix::ThreadPool pool("test", {.cpus = kThreads}, timers);
  PoolShare share(pool);
  std::latch running(kThreads);
  std::atomic<int> finished = 0;
  for (int i = 0; i < kThreads; ++i) {
    share.Post([&] {
      running.arrive_and_wait();
      ++finished;
    });
  }
  running.wait();
  pool.Shutdown();
  EXPECT_EQ(finished, kThreads);
}

}  // namespace
}  // namespace rutile
