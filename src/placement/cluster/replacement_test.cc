#include "placement/cluster/replacement.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstdint>
#include <utility>

namespace rutile::placement {
namespace {

using store::PeerRole;

store::Region RegionOnStores(std::uint64_t id,
                             const std::vector<std::pair<std::uint64_t, PeerRole>>& peers) {
  store::Region region{.id = RegionId(id)};
  for (const auto& [store, role] : peers) {
    region.peers.push_back({.id = PeerId(100 + store), .store = StoreId(store), .role = role});
  }
  return region;
}

Status WithoutStore3(const store::Region& region, const std::set<StoreId>& live) {
  return CheckMajoritiesWithout({region}, {StoreId(3)}, live);
}

TEST(Replacement, NeedsALiveMajorityWithoutTheOldStore) {
  const store::Region region =
      RegionOnStores(7, {{1, PeerRole::kVoter}, {2, PeerRole::kVoter}, {3, PeerRole::kVoter}});
  EXPECT_TRUE(WithoutStore3(region, {StoreId(1), StoreId(2)}).ok());
  const Status waiting = WithoutStore3(region, {StoreId(1), StoreId(3)});
  EXPECT_EQ(Code::kUnavailable, waiting.code());
  EXPECT_THAT(waiting.ToString(), ::testing::HasSubstr("region 7"));
}

TEST(Replacement, IsRejectedIfAQuorumNeedsTheOldStore) {
  const std::set<StoreId> live = {StoreId(1), StoreId(2)};
  for (const store::Region& region :
       {RegionOnStores(7, {{3, PeerRole::kVoter}}),
        RegionOnStores(7, {{1, PeerRole::kVoter}, {2, PeerRole::kLearner}, {3, PeerRole::kVoter}}),
        RegionOnStores(7, {{1, PeerRole::kIncomingVoter}, {3, PeerRole::kLeavingVoter}}),
        RegionOnStores(7, {{1, PeerRole::kDemotingVoter}, {3, PeerRole::kIncomingVoter}})}) {
    EXPECT_EQ(Code::kFailedPrecondition, WithoutStore3(region, live).code());
  }
}

TEST(Replacement, IgnoresRegionsInWhichTheOldStoreDoesNotVote) {
  EXPECT_TRUE(
      WithoutStore3(RegionOnStores(7, {{4, PeerRole::kVoter}, {3, PeerRole::kLearner}}), {}).ok());
}

TEST(Replacement, WritesOnlyCommandsThatEarlierReleasesApply) {
  for (const Command& command : ReplacementCommands({.id = StoreId(1000)}, {StoreId(3)})) {
    EXPECT_LE(ClusterVersionFor(EncodeCommand(command)), cluster_version::kMoves);
  }
}

TEST(Replacement, OnlyTheStoreThatIsDecommissionedLosesItsName) {
  const StoreInfo old{.id = StoreId(3), .name = "n3", .address = "a:1"};
  const StoreInfo fresh{.id = StoreId(1000), .name = "n3", .address = "b:1"};
  State state{.stores = {{old.id, old}, {fresh.id, fresh}},
              .store_states = {{old.id, StoreState::kDecommissioning}}};
  EXPECT_EQ("n3.replaced-3", UniqueName(state, old));
  EXPECT_EQ("n3", UniqueName(state, fresh));

  state.store_states = {{fresh.id, StoreState::kDecommissioning}};
  EXPECT_EQ("n3", UniqueName(state, old));
  EXPECT_EQ("n3.replaced-1000", UniqueName(state, fresh));

  state.store_states = {{old.id, StoreState::kDecommissioning}, {fresh.id, StoreState::kTombstone}};
  EXPECT_EQ("n3", UniqueName(state, old));
}

TEST(Replacement, AStoreThatLostOnlyItsAddressKeepsItsName) {
  const StoreInfo old{.id = StoreId(3), .name = "n3", .address = "a:1"};
  const StoreInfo fresh{.id = StoreId(1000), .name = "n4", .address = "a:1"};
  const State state{.stores = {{old.id, old}, {fresh.id, fresh}},
                    .store_states = {{old.id, StoreState::kDecommissioning}}};
  EXPECT_EQ(fresh.id, FindSuccessor(state, old));
  EXPECT_EQ("n3", UniqueName(state, old));
}

}  // namespace
}  // namespace rutile::placement
