#include "store/lifecycle/replica_creator.h"

#include <gtest/gtest.h>

#include "store/testing/store_components.h"

namespace rutile::store {
namespace {

using ReplicaCreatorTest = testing::StoreComponents;

TEST_F(ReplicaCreatorTest, AMessageCreatesAReplicaOnceTheDescriptorIsKnown) {
  const Region region = MakeRegion(5, "a", "d");
  Start({});
  world_.RunFor(Seconds(1));
  creator_.OnMessageForAbsentPeer(kOther, nullptr, Heartbeat(region, PeerId(51)));
  EXPECT_EQ(transport_.Sent<MembershipQuery>().size(), 1U);
  EXPECT_EQ(registry_.Find(region.id), nullptr);

  creator_.OnDescriptor(region);
  Settle();
  const LeaseState state = registry_.GetLeaseState(region.id).value();
  EXPECT_TRUE(state.region->IsUninitialized());
  EXPECT_EQ(state.term, Term(5));  // The held message was delivered.
}

TEST_F(ReplicaCreatorTest, AVoteRequestCreatesNothingIfTombstonesWereLost) {
  const Region region = MakeRegion(5, "a", "d");
  options_.engine_history = EngineHistory::kRebuilt;
  Start({});
  RaftEnvelope request = Heartbeat(region, PeerId(51));
  request.message.type = raft::MessageType::kVote;
  creator_.OnMessageForAbsentPeer(kOther, nullptr, request);
  creator_.OnDescriptor(region);
  EXPECT_EQ(registry_.Find(region.id), nullptr);
}

TEST_F(ReplicaCreatorTest, OnlyAMessageForALaterPeerRetiresTheCurrentOne) {
  const Region region = MakeRegion(5, "a", "d");
  Start({region});
  const std::shared_ptr<Replica> current = registry_.Find(region.id);
  creator_.OnMessageForAbsentPeer(kOther, current.get(), Heartbeat(region, PeerId(50)));
  Settle();
  EXPECT_FALSE(current->lease_state().is_retired);
  EXPECT_EQ(transport_.Sent<MembershipUpdate>().size(), 1U);
  creator_.OnMessageForAbsentPeer(kOther, current.get(), Heartbeat(region, PeerId(54)));
  Settle();
  EXPECT_TRUE(current->lease_state().is_retired);
}

TEST_F(ReplicaCreatorTest, APeerThatADeposedLeaderAddsRetiresNothing) {
  const Region region = MakeRegion(5, "a", "d");
  Start({region});
  const std::shared_ptr<Replica> current = registry_.Find(region.id);
  current->OnMessage(kOther, Heartbeat(region, PeerId(51)).message);
  Settle();
  ASSERT_EQ(current->lease_state().term, Term(5));
  RaftEnvelope stale = Heartbeat(region, PeerId(54));
  stale.message.term = Term(4);
  creator_.OnMessageForAbsentPeer(kOther, current.get(), stale);
  Settle();
  EXPECT_FALSE(current->lease_state().is_retired);
}

TEST_F(ReplicaCreatorTest, ARecreatedReplicaIsEmptyAndKeepsItsTerm) {
  const Region region = MakeRegion(5, "a", "d");
  Start({region});
  registry_.Find(region.id)->Notify(lifecycle::Removed{});
  Settle();
  creator_.Recreate(region, PeerId(51), {.term = Term(9)});
  world_.RunFor(Seconds(1));
  const LeaseState state = registry_.GetLeaseState(region.id).value();
  EXPECT_TRUE(state.region->IsUninitialized());
  EXPECT_EQ(registry_.Find(region.id)->raft().term(), Term(9));
}

}  // namespace
}  // namespace rutile::store
