#include "store/lifecycle/replica_runtime.h"

#include <gtest/gtest.h>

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
  runtime_.WakeAll({{region.id, replica}});
  world_.RunFor(Seconds(5));
  EXPECT_TRUE(replica->lease_state().is_leader);
}

}  // namespace
}  // namespace rutile::store
