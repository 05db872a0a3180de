#include "schedule/region/oversized_regions.h"

#include <gtest/gtest.h>

namespace rutile::schedule {
namespace {

constexpr std::uint64_t kOversizedBytes = std::uint64_t{3} << 20;

TEST(OversizedRegions, ASingleKeyIsReportedFromTheSecondCheckUntilItShrinks) {
  OversizedRegions regions;
  regions.Add(RegionId(7), 1, kOversizedBytes, /*has_split_key=*/false);
  EXPECT_TRUE(regions.FinishCheck().empty());
  regions.Add(RegionId(7), 1, kOversizedBytes, /*has_split_key=*/false);
  const std::vector<Problem> problems = regions.FinishCheck();
  ASSERT_EQ(problems.size(), 1U);
  EXPECT_EQ(problems[0].kind, "region_cannot_split");
  EXPECT_TRUE(problems[0].what.starts_with("region 7 (3.0 MiB) should split and cannot"));
  EXPECT_TRUE(regions.FinishCheck().empty());
  EXPECT_FALSE(regions.Contains(RegionId(7)));
}

TEST(OversizedRegions, AFailedSplitIsReportedUntilTheRegionHasSplit) {
  OversizedRegions regions;
  const auto check = [&regions](std::uint64_t version) {
    for (std::uint64_t id = 2; id < 9; ++id)
      regions.Add(RegionId(id), version, kOversizedBytes, /*has_split_key=*/true);
    return regions.FinishCheck();
  };
  EXPECT_TRUE(check(1).empty());
  EXPECT_TRUE(check(1).empty());  // The splits are still in progress.
  for (std::uint64_t id = 2; id < 9; ++id) regions.OnSplitFailed(RegionId(id), "a move");
  const std::vector<Problem> problems = check(1);
  ASSERT_EQ(problems.size(), 1U);
  EXPECT_TRUE(problems[0].what.ends_with("6 (3.0 MiB) and 2 more should split and cannot: a move"));
  EXPECT_TRUE(check(2).empty());
  EXPECT_TRUE(check(2).empty());
}

}  // namespace
}  // namespace rutile::schedule
