#include "schedule/load/load_monitor.h"

#include <gtest/gtest.h>

namespace rutile::schedule {
namespace {

TEST(LoadMonitor, P99IgnoresEarlierObservations) {
  Histogram times(Buckets::Exponential(1, 2, 10));
  for (int i = 0; i < 1000; ++i) times.Observe(std::uint64_t{500});
  const Distribution before = times.Read();
  EXPECT_EQ(P99Between(before, times.Read()), 0U);
  for (int i = 0; i < 199; ++i) times.Observe(std::uint64_t{3});
  times.Observe(std::uint64_t{400});
  EXPECT_EQ(P99Between(before, times.Read()), 4U);
  for (int i = 0; i < 10; ++i) times.Observe(std::uint64_t{60});
  EXPECT_EQ(P99Between(before, times.Read()), 64U);
  for (int i = 0; i < 10; ++i) times.Observe(std::uint64_t{1'000'000});
  EXPECT_EQ(P99Between(before, times.Read()), 512U);
}

}  // namespace
}  // namespace rutile::schedule
