// Tests a node's control plane: it keeps running while the engine is blocked, and a deposed
// placement leader cannot use it.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstddef>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "engine/memory/memory_engine.h"
#include "sim/cluster/cluster.h"
#include "sim/cluster/control_guard.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

// The cluster has four nodes. The first three hold the user region.
class ControlTest : public ::testing::Test {
 protected:
  ControlTest() {
    for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.Start(i);
    world_.RunFor(Seconds(15));
  }
  void TearDown() override { EXPECT_THAT(cluster_.violations(), ::testing::IsEmpty()); }

  static Cluster::Options FourNodes() {
    Cluster::Options options;
    options.machines.resize(4);
    options.replicas = 3;
    options.balance = {.plan_interval = Seconds(1), .max_down_time = Seconds(10)};
    options.probes_disks = true;
    return options;
  }
  store::LeaseState LeaseStateOn(std::size_t node, RegionId region = store::kFirstUserRegion) {
    return cluster_.node(node)->store().GetLeaseState(region).value();
  }
  std::size_t LeaderOf(RegionId region) {
    const store::LeaseState lease = LeaseStateOn(0, region);
    return lease.region->FindPeer(lease.leader)->store.value() - 1;
  }
  placement::Placement& PlacementOn(std::size_t node) { return cluster_.node(node)->placement(); }
  // Transfers placement's leadership to another node, and returns the term that has ended.
  Term DeposePlacementLeader() {
    const std::size_t leader = LeaderOf(store::kPlacementRegion);
    const Term term = LeaseStateOn(leader, store::kPlacementRegion).term;
    cluster_.node(leader)->TransferLeadership(
        store::kPlacementRegion, LeaseStateOn((leader + 1) % 4, store::kPlacementRegion).self);
    world_.RunFor(Seconds(2));
    return term;
  }
  void AddLearner(PeerId peer, Term placement_term) {
    const std::size_t leader = LeaderOf(store::kFirstUserRegion);
    const schedule::OperatorStep step{.region = store::kFirstUserRegion,
                                      .epoch = LeaseStateOn(leader).region->epoch,
                                      .changes = {{store::MemberStep::Kind::kAddLearner,
                                                   {.id = peer, .store = cluster_.store(3)}}},
                                      .placement_term = placement_term};
    cluster_.node(3)->store().SendDatagram(
        cluster_.store(leader), {.channel = schedule::Balancer::kChannel, .payload = Encode(step)});
  }
  bool HasFourthPeer() { return LeaseStateOn(0).region->peers.size() == 4; }

  World world_{1};
  Cluster cluster_{world_, FourNodes()};
};

TEST_F(ControlTest, AStoreIgnoresAnOperatorStepFromAnEarlierPlacementTerm) {
  AddLearner(PeerId(5000), DeposePlacementLeader());
  world_.RunFor(Seconds(2));
  EXPECT_FALSE(HasFourthPeer());
  AddLearner(PeerId(5000), LeaseStateOn(0, store::kPlacementRegion).term);
  world_.RunFor(Seconds(60));
  EXPECT_TRUE(HasFourthPeer()) << "a learner that no move has created stays";
}

TEST_F(ControlTest, ACommandOfAnEarlierTermIsNeitherForwardedNorProposed) {
  const Term ended = DeposePlacementLeader();
  const placement::SetStoreState drain{.store = cluster_.store(3),
                                       .state = placement::StoreState::kDraining};
  std::size_t refused = 0;
  const auto count = [&](const Result<std::string>& result) { refused += result.ok() ? 0U : 1U; };
  for (std::size_t i = 0; i < 4; ++i) PlacementOn(i).ExecuteInTerm(ended, drain, count);
  world_.RunFor(Seconds(2));
  EXPECT_EQ(refused, 4U);
  EXPECT_EQ(PlacementOn(0).View()->StateOf(drain.store), placement::StoreState::kServing);

  PlacementOn(LeaderOf(store::kPlacementRegion))
      .ExecuteInTerm(LeaseStateOn(0, store::kPlacementRegion).term, drain, count);
  world_.RunFor(Seconds(2));
  EXPECT_EQ(PlacementOn(0).View()->StateOf(drain.store), placement::StoreState::kDraining);
}

TEST_F(ControlTest, ALearnerWhoseMoveHasEndedIsRemoved) {
  // The new replica gets no snapshot, so the move cannot finish first.
  for (const auto& executor : cluster_.machine(3).executors()) {
    if (executor->name() == "background") executor->Pause();
  }
  const auto ignore = [](const Result<std::string>&) {};
  const std::size_t follower = (LeaderOf(store::kFirstUserRegion) + 1) % 3;
  PlacementOn(0).Execute(
      placement::BeginMove{.region = store::kFirstUserRegion,
                           .move = {.from = cluster_.store(follower), .to = cluster_.store(3)}},
      ignore);
  ASSERT_TRUE(world_.RunUntil([&] { return HasFourthPeer(); }, Seconds(10)));
  PlacementOn(0).Execute(placement::EndMove{store::kFirstUserRegion}, ignore);
  EXPECT_TRUE(world_.RunUntil([&] { return !HasFourthPeer(); }, Seconds(10)));
  EXPECT_EQ(LeaseStateOn(0).region->PeerOn(cluster_.store(3)), nullptr);
}

TEST_F(ControlTest, ANodeReportsAStalledDiskInItsHeartbeats) {
  cluster_.machine(2).disk().StallFor(Seconds(60));
  world_.RunFor(Seconds(9));
  const placement::StoreStatus seen = PlacementOn(0).Stores()[2];
  EXPECT_LT(seen.heartbeat_age.value(), Seconds(2));
  EXPECT_EQ(seen.heartbeat.disk, store::DiskCondition::kStalled);
  EXPECT_THAT(cluster_.node(2)->problems().All(),
              ::testing::Contains(::testing::Field(&Problem::kind, "disk_stalled")));
  world_.RunFor(Seconds(70));
  EXPECT_EQ(PlacementOn(0).Stores()[2].heartbeat.disk, store::DiskCondition::kHealthy);
}

// Compiling the rules of thousands of partitions occupies that executor on all nodes at once.
TEST_F(ControlTest, ABusyControlExecutorCausesNoElection) {
  const auto terms = [this] {
    return std::vector{LeaseStateOn(0).term, LeaseStateOn(0, store::kPlacementRegion).term};
  };
  const std::vector<Term> before = terms();
  for (int phase = 0; phase < 10; ++phase) {
    const bool is_busy = phase % 2 == 0;
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      for (const auto& executor : cluster_.machine(i).executors()) {
        if (executor->name() == "control") is_busy ? executor->Pause() : executor->Resume();
      }
    }
    world_.RunFor(Milliseconds(is_busy ? 2000 : 200));
  }
  world_.RunFor(Seconds(3));
  EXPECT_EQ(terms(), before);
}

TEST(ControlGuardTest, ReportsTasksThatUseTheEngineOrTheDisk) {
  World world(1);
  SimClock clock(world, {});
  SimFileSystem disk(world);
  SimExecutor executor(world, clock, "control");
  std::vector<std::string> reports;
  ControlGuard guard(executor, world, disk,
                     [&](const std::string& what) { reports.push_back(what); });
  const GuardedEngine guarded(engine::OpenMemoryEngine(disk, "kv").value(), guard);
  EXPECT_NE(guarded.GetSnapshot(), nullptr);
  guard.Post([&] { EXPECT_NE(guarded.GetSnapshot(), nullptr); });
  guard.Post([&] { std::thread([&] { EXPECT_NE(guarded.GetSnapshot(), nullptr); }).join(); });
  guard.Post([&] { EXPECT_TRUE(disk.Create("file").ok()); });
  world.RunFor(Seconds(1));
  EXPECT_THAT(reports, ::testing::ElementsAre("calls the engine's GetSnapshot", "uses the disk"));
}

}  // namespace
}  // namespace rutile::sim
