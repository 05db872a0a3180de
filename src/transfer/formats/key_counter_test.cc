#include "transfer/formats/key_counter.h"

#include <gtest/gtest.h>

#include <string>

namespace rutile::cmd {
namespace {

TEST(KeyCounter, IsExactUpToItsLimit) {
  KeyCounter counter(1024);
  for (const int keys : {1024, 100, 10}) {
    for (int i = 0; i < keys; ++i) counter.Add(std::to_string(i));
  }
  EXPECT_TRUE(counter.is_exact());
  EXPECT_EQ(counter.distinct(), 1024U);
  EXPECT_EQ(counter.repeated(), 100U);
  counter.Add("");
  EXPECT_FALSE(counter.is_exact());
}

TEST(KeyCounter, EstimatesBeyondItsLimitAndInventsNoRepeats) {
  KeyCounter counter(4096);
  for (int i = 0; i < 200'000; ++i) counter.Add(std::to_string(i));
  EXPECT_EQ(counter.repeated(), 0U);
  for (int i = 0; i < 100'000; ++i) counter.Add(std::to_string(i));
  EXPECT_NEAR(static_cast<double>(counter.distinct()), 200'000, 20'000);
  EXPECT_NEAR(static_cast<double>(counter.repeated()), 100'000, 10'000);
}

}  // namespace
}  // namespace rutile::cmd
