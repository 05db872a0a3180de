// Tests that the scheduler keeps every replica of a region whose replicas differ.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstddef>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "codec/keys.h"
#include "codec/memcomparable.h"
#include "kv/raw/raw_value.h"
#include "schedule/balance/diverged_regions.h"
#include "sim/cluster/cluster.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

// The first three of four nodes hold the only region.
class DivergedRegion : public ::testing::Test {
 protected:
  static Cluster::Options FourNodes() {
    Cluster::Options options;
    options.machines.resize(4);
    options.replicas = 3;
    options.balance = {
        .plan_interval = Seconds(1), .max_down_time = Seconds(10), .merge_after = Seconds(15)};
    return options;
  }

  void SetUp() override {
    for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.Start(i);
    world_.RunFor(Seconds(15));
    ASSERT_THAT(Nodes(), ::testing::ElementsAre(0, 1, 2));
    for (std::size_t i = 0; i < 3; ++i) Falsify(i, std::to_string(i));
    ASSERT_FALSE(Check().differed.IsZero());
  }
  void TearDown() override { EXPECT_THAT(cluster_.violations(), ::testing::IsEmpty()); }

  bool Await(const auto& condition) {
    for (int i = 0; i < 300 && !condition(); ++i) world_.RunFor(Milliseconds(200));
    return condition();
  }
  std::vector<placement::Route> Routes() {
    return cluster_.AnyPlacement()->regions().ScanRoutes("", "", 0);
  }
  node::Node& Leader() { return *cluster_.node(Routes().at(0).leader.value().store.value() - 1); }
  // Returns the nodes that have a replica of the first region.
  std::set<std::size_t> Nodes() {
    std::set<std::size_t> nodes;
    const store::Region region = Routes().at(0).region;
    for (const store::Peer& peer : region.peers) nodes.insert(peer.store.value() - 1);
    return nodes;
  }
  void Falsify(std::size_t node, const std::string& value) {
    engine::WriteBatch batch;
    batch.Put(engine::ColumnFamily::kDefault, codec::DataKey("k"), kv::EncodeRawValue(value, 0));
    // A node offers only a const engine, because no part of it writes behind Raft's back.
    ASSERT_TRUE(const_cast<engine::KvEngine&>(cluster_.node(node)->engine()).Write(batch).ok());
  }
  kv::RegionCheckReport Check() {
    const auto found = std::make_shared<std::optional<kv::RegionCheckReport>>();
    Leader().consistency_checker().CheckNow(
        {.region = Routes().at(0).region.id},
        [found](const Result<kv::RegionCheckReport>& report) { *found = report.value(); });
    EXPECT_TRUE(world_.RunUntil([&] { return found->has_value(); }, Seconds(5)));
    return found->value_or(kv::RegionCheckReport());
  }
  void MakeEqual() {
    for (std::size_t i = 0; i < 3; ++i) Falsify(i, "same");
    ASSERT_TRUE(Check().differed.IsZero());
  }
  std::string Problems() {
    std::string all;
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      for (const Problem& problem : cluster_.node(i)->problems().All()) all += problem.what + '\n';
    }
    return all;
  }

  World world_{1};
  Cluster cluster_{world_, FourNodes()};
};

TEST_F(DivergedRegion, AMoveIsCanceled) {
  const placement::Move move{.from = cluster_.store(1), .to = cluster_.store(3)};
  cluster_.AnyPlacement()->Execute(
      placement::BeginMove{.region = store::kFirstUserRegion, .move = move},
      [](const Result<std::string>& begun) { EXPECT_TRUE(begun.ok()); });
  world_.RunFor(Seconds(10));
  EXPECT_THAT(Nodes(), ::testing::ElementsAre(0, 1, 2));
  EXPECT_TRUE(cluster_.AnyPlacement()->View()->moves.empty());
}

TEST_F(DivergedRegion, ItsLeaderIgnoresAStepOfAPlacementThatDoesNotKnowYet) {
  const placement::Route route = Routes().at(0);
  const StoreId leader = route.leader.value().store;
  const StoreId other = cluster_.store(leader.value() % 3);
  const schedule::OperatorStep step{
      .region = route.region.id,
      .epoch = route.region.epoch,
      .changes = {{store::MemberStep::Kind::kRemove, *route.region.PeerOn(other)}}};
  const auto is_executed = [&] {
    cluster_.node(3)->store().SendDatagram(
        leader, {.channel = schedule::Balancer::kChannel, .payload = Encode(step)});
    world_.RunFor(Seconds(2));
    return Routes().at(0).region.epoch != route.region.epoch;
  };
  EXPECT_FALSE(is_executed());
  MakeEqual();
  world_.RunFor(schedule::DivergedRegions::kLifetime);
  EXPECT_TRUE(is_executed());
}

TEST_F(DivergedRegion, ADecommissionWaitsUntilTheReplicasMatchAndSaysWhy) {
  cluster_.SetState(1, placement::StoreState::kDecommissioning);
  world_.RunFor(Seconds(30));
  EXPECT_THAT(Nodes(), ::testing::ElementsAre(0, 1, 2));
  EXPECT_THAT(Problems(), ::testing::HasSubstr("because its replicas have different data"));
  MakeEqual();
  EXPECT_TRUE(Await([this] { return !Nodes().contains(1); }));
}

TEST_F(DivergedRegion, AReplicaOnAStoreThatIsDownIsReplaced) {
  cluster_.Kill(1);
  EXPECT_TRUE(Await([this] { return Nodes() == std::set<std::size_t>{0, 2, 3}; }));
}

TEST_F(DivergedRegion, ItsChildrenDoNotMergeUntilTheyMatch) {
  const store::Region whole = Routes().at(0).region;
  Leader().splitter().Split({.region = whole.id, .epoch = whole.epoch},
                            {codec::EncodeMemcomparable("m")}, [](const store::SplitOutcome&) {});
  ASSERT_TRUE(Await([this] { return Routes().size() == 2; }));
  world_.RunFor(Seconds(40));
  ASSERT_EQ(Routes().size(), 2u);
  MakeEqual();
  EXPECT_TRUE(Await([this] { return Routes().size() == 1; }));
}

TEST(DivergenceReport, HasGoldenBytes) {
  EXPECT_EQ(Encode(schedule::DivergenceReport{{RegionId(7), RegionId(9)}}), "\4\2\7\11");
  EXPECT_EQ(schedule::DecodeDivergenceReport("\4\1\7").value().regions.at(0), RegionId(7));
}

}  // namespace
}  // namespace rutile::sim
