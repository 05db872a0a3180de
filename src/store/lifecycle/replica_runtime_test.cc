#include "store/lifecycle/replica_runtime.h"

#include <gtest/gtest.h>

#include <vector>

#include "store/testing/store_components.h"

namespace rutile::store {
namespace {

using ReplicaRuntimeTest = testing::StoreComponents;

TEST_F(ReplicaRuntimeTest, ACreatedReplicaDoesNothingUntilItIsWoken) {
  const Region region = MakeRegion(5, "a", "d", /*version=*/1, /*stores=*/1);
  RecoveredReplica state{.applied = kInitialLogId, .fresh = true};
  state.log.base = state.log.last = state.resident.prev = kInitialLogId;
  const std::shared_ptr<Replica> replica = runtime_.Create(region, PeerId(51), state).value();
  world_.RunFor(Seconds(5));
  EXPECT_FALSE(replica->lease_state().is_leader);
  ReplicaMap replicas;
  replicas.emplace(region.id, replica);
  runtime_.WakeAll(replicas);
  world_.RunFor(Seconds(5));
  EXPECT_TRUE(replica->lease_state().is_leader);
}

TEST(ExecutorIndexOf, RegionsAreSpreadEvenlyWhateverTheDistanceOfTheirIds) {
  for (std::uint64_t distance = 1; distance <= 8; ++distance) {
    for (std::size_t size = 1; size <= 16; ++size) {
      std::vector<int> counts(size);
      for (std::uint64_t i = 0; i < 100 * size; ++i) {
        ++counts.at(ExecutorIndexOf(RegionId(1000 + i * distance), size));
      }
      for (const int count : counts) EXPECT_NEAR(count, 100, 10) << distance << " " << size;
    }
  }
}

}  // namespace
}  // namespace rutile::store
