#include "placement/cluster/membership.h"

#include <gmock/gmock.h>

#include "placement/testing/placement_fixture.h"

namespace rutile::placement {
namespace {

using MembershipTest = PlacementFixture;

TEST_F(MembershipTest, NodesAreTheInitialAndRegisteredOnesWithoutTombstones) {
  group_.Apply(PutStore{InfoOf(4)});
  group_.Apply(SetStoreState{StoreId(2), StoreState::kTombstone});
  EXPECT_THAT(membership_.nodes(), ::testing::ElementsAre(MemberOf(1), MemberOf(3), MemberOf(4)));
  EXPECT_EQ(membership_.FindNode(StoreId(2)), MemberOf(2));
}

TEST_F(MembershipTest, LearnersAreNotMembers) {
  EXPECT_THAT(membership_.members(), ::testing::ElementsAre(MemberOf(1), MemberOf(2)));
}

TEST_F(MembershipTest, AnnouncedAddressOverridesTheRegisteredOne) {
  group_.Apply(PutStore{InfoOf(2)});
  membership_.LearnAddress(StoreId(2), "moved:1");
  EXPECT_EQ(membership_.FindNode(StoreId(2))->address, "moved:1");
}

TEST_F(MembershipTest, NotifiesOnlyOfChanges) {
  EXPECT_TRUE(membership_.NotifyChanges());
  EXPECT_TRUE(membership_.NotifyChanges());
  EXPECT_EQ(node_notifications_.size(), 1U);
  group_.Apply(PutStore{InfoOf(4)});
  EXPECT_TRUE(membership_.NotifyChanges());
  EXPECT_EQ(node_notifications_.back().size(), 4U);
}

TEST_F(MembershipTest, NotifiesOfRemovalOnce) {
  group_.Apply(SetStoreState{StoreId(1), StoreState::kTombstone});
  EXPECT_FALSE(membership_.NotifyChanges());
  EXPECT_FALSE(membership_.NotifyChanges());
  EXPECT_EQ(removal_notifications_, 1);
  EXPECT_TRUE(node_notifications_.empty());
}

}  // namespace
}  // namespace rutile::placement
