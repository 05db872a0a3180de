#include "server/settings/flag_publisher.h"

#include <gtest/gtest.h>

#include <cstdint>
#include <optional>
#include <string>

#include "placement/testing/placement_fixture.h"

namespace rutile::server {
namespace {

class UpgradeHoldOfAFlag : public ::testing::Test {
 protected:
  static constexpr StoreId kSelf{3};
  static constexpr std::uint64_t kNewest = placement::cluster_version::kNewest;

  // Applies the node's change, and returns it.
  std::optional<placement::PutValue> Publish(std::uint64_t flag) {
    const auto change = ChangeOfUpgradeHold(*group_.View(), kSelf, flag);
    if (change) group_.Apply(*change);
    return change;
  }

  placement::FakeRaftGroup group_;
};

TEST_F(UpgradeHoldOfAFlag, IsStoredOnceAndEndsWithTheFlag) {
  EXPECT_FALSE(Publish(kNewest));
  EXPECT_EQ(Publish(kNewest - 1).value_or(placement::PutValue()).value,
            std::to_string(kNewest - 1));
  EXPECT_FALSE(Publish(kNewest - 1));
  const std::optional<placement::PutValue> end = Publish(kNewest);
  EXPECT_TRUE(end && !end->value);
  EXPECT_FALSE(Publish(kNewest));
}

TEST_F(UpgradeHoldOfAFlag, IsRenewedUnlessTheNodeHasBeenRemoved) {
  const placement::PutValue end{.key = Publish(kNewest - 1).value_or(placement::PutValue()).key};
  group_.Apply(end);
  EXPECT_TRUE(Publish(kNewest - 1));
  group_.Apply(placement::SetStoreState{kSelf, placement::StoreState::kTombstone});
  group_.Apply(end);
  EXPECT_FALSE(Publish(kNewest - 1));
}

}  // namespace
}  // namespace rutile::server
