#include "transfer/restore/sst_target.h"

#include <gtest/gtest.h>

namespace rutile::backup {
namespace {

TEST(SstTargetTest, ImportsShrinkOnASlowLinkAndGrowAgain) {
  constexpr std::size_t kOneMib = std::size_t{1} << 20;
  EXPECT_EQ(SstTarget::NextImportBytes(12 * kOneMib, Seconds(120)), 3 * kOneMib);
  EXPECT_EQ(SstTarget::NextImportBytes(12 * kOneMib, Seconds(1200)), kOneMib);
  EXPECT_EQ(SstTarget::NextImportBytes(kOneMib, Duration()), 12 * kOneMib);
}

}  // namespace
}  // namespace rutile::backup
