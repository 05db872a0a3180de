#include "schedule/load/hot_ranges.h"

#include <gtest/gtest.h>

#include <functional>
#include <string>

namespace rutile::schedule {
namespace {

class HotRangesTest : public ::testing::Test {
 protected:
  static constexpr Duration kPeriod = Seconds(10);
  static constexpr int kPeriods = HotRanges::kMinHotDuration / kPeriod;

  // Analyzes a period with 1000 samples, each standing for `weight` reads of 10 microseconds.
  HotRange Analyze(const std::function<int(int)>& key_of, double weight = 1000) {
    for (int i = 0; i < 1000; ++i) {
      samples_.AddRead(RegionId(2), std::to_string(10000 + key_of(i)),
                       i < large_below_ ? 100'000 : 0, Microseconds(10));
    }
    store::LoadSamples::Batch taken = samples_.Drain();
    taken.weight = weight;
    return ranges_.Analyze(std::move(taken), kPeriod).at(0);
  }

  int large_below_ = 0;
  store::LoadSamples samples_;
  HotRanges ranges_{0.5};
};

TEST_F(HotRangesTest, ASteadyLoadIsHalvedAfterAMinute) {
  for (int i = 1; i < kPeriods; ++i) EXPECT_FALSE(Analyze(std::identity()).split_at);
  const HotRange range = Analyze(std::identity());
  EXPECT_EQ(range.split_at, "10500");
  EXPECT_NEAR(range.reads, 100'000, 1);
}

TEST_F(HotRangesTest, BytesCountAsWork) {
  large_below_ = 200;
  for (int i = 1; i < kPeriods; ++i) Analyze(std::identity());
  EXPECT_EQ(Analyze(std::identity()).split_at, "10128");
}

TEST_F(HotRangesTest, HotKeyIsReportedAndCausesNoSplit) {
  for (int i = 0; i < 3 * kPeriods; ++i) {
    const HotRange range = Analyze([](int n) { return n % 4 == 0 ? n : 7; });
    EXPECT_FALSE(range.split_at);
    EXPECT_EQ(range.key, "10007");
    EXPECT_NEAR(range.key_requests, 75'000, 1);
  }
}

TEST_F(HotRangesTest, ALoadThatMovesAlongTheKeysSplitsNothing) {
  for (int i = 0; i < 3 * kPeriods; ++i)
    EXPECT_FALSE(Analyze([i](int n) { return 1000 * i + n; }).split_at);
}

TEST_F(HotRangesTest, BurstsSplitNothing) {
  for (int i = 0; i < 3 * kPeriods; ++i)
    EXPECT_FALSE(Analyze(std::identity(), i % 4 == 0 ? 10 : 1000).split_at);
}

}  // namespace
}  // namespace rutile::schedule
