#include "placement/cluster/region_directory.h"

#include <gmock/gmock.h>

namespace rutile::placement {
namespace {

TEST(RegionDirectory, KeepsSizesInKibAndConvertsThoseOfEarlierReleases) {
  RegionDirectory regions;
  regions.UpdateStats({RegionStats::Kind::kSizeMib, {{RegionId(2), 3}}}, Instant());
  EXPECT_EQ(regions.BytesOf(RegionId(2)), 3U << 20);
  regions.UpdateStats({RegionStats::Kind::kSizeKib, {{RegionId(2), 1536}}}, Instant());
  EXPECT_EQ(regions.BytesOf(RegionId(2)), 1536U << 10);
  EXPECT_EQ(regions.SizeOf(RegionId(2)), 1U);
  EXPECT_EQ(regions.LoadOf(RegionId(2)), 0U);
}

TEST(RegionDirectory, RemembersAHotRegionForHalfAnHour) {
  RegionDirectory regions;
  regions.UpdateStats({RegionStats::Kind::kLoad, {{RegionId(2), 5000}, {RegionId(3), 10}}},
                      Instant());
  regions.UpdateStats({RegionStats::Kind::kLoad, {{RegionId(2), 0}}}, Instant());
  regions.Expire(Instant(Seconds(1799)));
  EXPECT_THAT(regions.RecentlyHot(), ::testing::ElementsAre(RegionId(2)));
  regions.Expire(Instant(Seconds(1800)));
  EXPECT_TRUE(regions.RecentlyHot().empty());
}

TEST(RegionDirectory, PrunesTheStatsOfRegionsWithoutARoute) {
  RegionDirectory regions;
  regions.UpdateRoutes({{.region = {.id = RegionId(2)}}});
  RegionStats loads{.kind = RegionStats::Kind::kLoad};
  for (std::uint64_t id = 2; id < 2000; ++id) loads.values.emplace_back(RegionId(id), 7);
  regions.UpdateStats(loads, Instant());
  EXPECT_EQ(regions.LoadOf(RegionId(2)), 7U);
  EXPECT_EQ(regions.LoadOf(RegionId(3)), 0U);
}

}  // namespace
}  // namespace rutile::placement
