// Tests regions whose placement rule gives them a learner.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstddef>
#include <string>
#include <vector>

#include "codec/memcomparable.h"
#include "node/health/health_monitor.h"
#include "schedule/balance/rule_status.h"
#include "sim/cluster/cluster.h"
#include "sim/faults/topology.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

// Each of five nodes has its own zone. The first three hold the voters, and the fourth the learner.
class RuleLearners : public ::testing::Test {
 protected:
  using State = schedule::ReplicationState;

  static Cluster::Options FiveZones() {
    Cluster::Options options;
    options.machines.resize(5);
    options.replicas = 3;
    options.labels = EvenZones(5);
    options.balance = {
        .plan_interval = Seconds(1), .max_down_time = Seconds(10), .merge_after = Seconds(15)};
    return options;
  }

  void SetUp() override {
    for (std::size_t i = 0; i < cluster_.size(); ++i) cluster_.Start(i);
    world_.RunFor(Seconds(5));
    PlaceLearner({"z4"});
    ASSERT_TRUE(Await([this] { return HasPeerOn(3) && RuleState() == State::kReplicated; }));
  }
  void TearDown() override { EXPECT_THAT(cluster_.violations(), ::testing::IsEmpty()); }

  bool Await(const auto& condition) {
    for (int i = 0; i < 300 && !condition(); ++i) world_.RunFor(Milliseconds(200));
    return condition();
  }
  void PlaceLearner(const std::vector<std::string>& zones) {
    const placement::LabelConstraint voting{.key = "zone", .values = {"z1", "z2", "z3"}};
    const placement::LabelConstraint learning{.key = "zone", .values = zones};
    topology_.SetBundle(1, {.rules = {{.count = 3, .constraints = {voting}},
                                      {.role = placement::ReplicaRule::Role::kLearner,
                                       .count = 1,
                                       .constraints = {learning}}}});
  }
  void MoveLearnerToLastNode(RegionId region) {
    PlaceLearner({"z4", "z5"});
    ASSERT_TRUE(Await([this] { return topology_.is_applied(); }));
    const placement::Move move{.kind = placement::OperatorKind::kAddLearner,
                               .from = cluster_.store(3),
                               .to = cluster_.store(4)};
    cluster_.AnyPlacement()->Execute(placement::BeginMove{.region = region, .move = move},
                                     [](const Result<std::string>&) {});
  }
  void HoldSnapshots(std::size_t node, bool holds) {
    for (const auto& executor : cluster_.machine(node).executors()) {
      if (executor->name() == "background") holds ? executor->Pause() : executor->Resume();
    }
  }
  std::vector<placement::Route> Routes() {
    return cluster_.AnyPlacement()->regions().ScanRoutes("", "", 0);
  }
  // Returns whether the first region has a peer on `node`.
  bool HasPeerOn(std::size_t node) {
    return Routes().at(0).region.PeerOn(cluster_.store(node)) != nullptr;
  }
  State RuleState() {
    return schedule::ReplicationStateOf(*cluster_.AnyPlacement(), Seconds(10), {});
  }

  World world_{1};
  Cluster cluster_{world_, FiveZones()};
  Topology topology_{world_, cluster_};
};

TEST_F(RuleLearners, TheOldOneStaysUntilTheNewOneHasItsData) {
  HoldSnapshots(4, true);
  MoveLearnerToLastNode(store::kFirstUserRegion);
  ASSERT_TRUE(Await([this] { return HasPeerOn(4); }));
  world_.RunFor(Seconds(2));
  EXPECT_TRUE(HasPeerOn(3));
  EXPECT_EQ(cluster_.AnyPlacement()->View()->moves.size(), 1u);
  EXPECT_EQ(RuleState(), State::kInProgress);
  HoldSnapshots(4, false);
  EXPECT_TRUE(Await([this] { return RuleState() == State::kReplicated; }));
  EXPECT_FALSE(HasPeerOn(3));
}

TEST_F(RuleLearners, RegionsMergeOnceTheirLearnersShareAStore) {
  const placement::Route whole = Routes().at(0);
  cluster_.node(whole.leader.value().store.value() - 1)
      ->splitter()
      .Split({.region = whole.region.id, .epoch = whole.region.epoch},
             {codec::EncodeMemcomparable("m")}, [](const store::SplitOutcome&) {});
  ASSERT_TRUE(Await([this] { return Routes().size() == 2; }));
  const RegionId source = Routes().at(0).region.id;
  MoveLearnerToLastNode(source);
  ASSERT_TRUE(Await([this] { return !HasPeerOn(3); }));
  ASSERT_TRUE(Await([this] { return Routes().size() == 1; }));
  world_.RunFor(Seconds(5));
  const store::Region merged = Routes().at(0).region;
  EXPECT_EQ(merged.last_merge_source, source);
  EXPECT_EQ(merged.peers.size(), 4u);
  for (const store::Peer& peer : merged.peers) {
    const store::Store& host = cluster_.node(peer.store.value() - 1)->store();
    EXPECT_EQ(host.GetLeaseState(merged.id).value().region->start_key, "");
    EXPECT_FALSE(host.GetLeaseState(source));
  }
}

TEST_F(RuleLearners, AMissingOneIsReported) {
  const auto is_reported = [this] {
    const node::Health health = cluster_.node(0)->health().Evaluate();
    return health.Has(node::problem_kind::kUnderReplicated);
  };
  EXPECT_TRUE(Await([&] { return !is_reported(); }));
  cluster_.CutPower(3);
  ASSERT_TRUE(Await([this] { return !HasPeerOn(3); }));
  EXPECT_TRUE(Await(is_reported));
  PlaceLearner({"z5"});
  EXPECT_TRUE(Await([&] { return !is_reported(); }));
}

}  // namespace
}  // namespace rutile::sim
