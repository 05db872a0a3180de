#include "placement/pd_settings.h"

#include <gtest/gtest.h>

#include "base/hex.h"

namespace rutile::placement {
namespace {

TEST(PdSettings, HaveGoldenBytes) {
  const PdSettings pd{.schedule = {{"a", 7}},
                      .default_limit = {.add_peer = 2},
                      .stores = {{StoreId(3), {.leader_weight = 0.5, .is_unlisted = true}}}};
  EXPECT_EQ(ToHex(pd.Encode()),
            "01010161070001"
            "00000000000000400000000000000000"
            "0103000000000000e03f000000000000f03f"
            "0000000000000000000000000000000001");
  EXPECT_EQ(PdSettings::Of({.values = {{PdSettings::kSettingName, pd.Encode()}}}), pd);
}

TEST(PdSettings, OnlyItsOwnLimitSlowsTheRemovalOfAStore) {
  const PdSettings pd{.default_limit = {5, 5}, .stores = {{StoreId(2), {.limit = {0, 9}}}}};
  EXPECT_EQ(pd.LimitOf(StoreId(1), StoreState::kServing), (StoreLimit{5, 5}));
  EXPECT_EQ(pd.LimitOf(StoreId(1), StoreState::kDecommissioning).remove_peer,
            StoreLimit::kUnlimited);
  EXPECT_EQ(pd.LimitOf(StoreId(2), StoreState::kDecommissioning), (StoreLimit{5, 9}));
}

}  // namespace
}  // namespace rutile::placement
