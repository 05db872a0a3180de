#include "base/small_mutex.h"

#include <gtest/gtest.h>

#include <thread>
#include <vector>

namespace rutile {
namespace {

TEST(SmallMutexTest, ExcludesOtherThreadsAndWakesAllOfThem) {
  constexpr int kThreads = 8;
  constexpr int kIncrements = 2000;
  SmallMutex mutex;
  int count = 0;
  const auto increment = [&] {
    for (int i = 0; i < kIncrements; ++i) {
      SmallMutexLock lock(mutex);
      const int seen = count;
      if (i % 64 == 0) std::this_thread::yield();
      count = seen + 1;
    }
  };
  std::vector<std::thread> threads(kThreads);
  for (std::thread& thread : threads) thread = std::thread(increment);
  for (std::thread& thread : threads) thread.join();
  EXPECT_EQ(count, kThreads * kIncrements);
}

}  // namespace
}  // namespace rutile
