#include "placement/cluster/region_heartbeats.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace rutile::placement {
namespace {

TEST(ToldRegions, WhatHasChangedIsToldAtOnceAndNotForEver) {
  ToldRegions told;
  told.OnChanged(RegionId(7));
  EXPECT_THAT(told.Take(/*is_regular=*/false), testing::ElementsAre(RegionId(7)));
  EXPECT_THAT(told.Take(/*is_regular=*/false), testing::IsEmpty())
      << "it would be lost with the first";
  for (int i = 1; i < ToldRegions::kRepeats; ++i) {
    EXPECT_THAT(told.Take(/*is_regular=*/true), testing::ElementsAre(RegionId(7)));
  }
  EXPECT_THAT(told.Take(/*is_regular=*/true), testing::IsEmpty());
}

TEST(ToldRegions, EveryRegionHasItsTurnWithinTwoMinutes) {
  EXPECT_EQ(ToldRegions::ShareOf(5), 30u);
  EXPECT_EQ(ToldRegions::ShareOf(3000), 100u);
  EXPECT_EQ(ToldRegions::ShareOf(120'000), 1000u);
}

}  // namespace
}  // namespace rutile::placement
