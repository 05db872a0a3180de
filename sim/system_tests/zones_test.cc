// Tests fixed topologies with the production timing of the scheduler. The simulation's drills check
// the layout, and stop each zone in turn.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "codec/memcomparable.h"
#include "sim/simulation.h"

namespace rutile::sim {
namespace {

class Zones : public ::testing::Test {
 protected:
  using Role = placement::ReplicaRule::Role;

  // `zones` has a digit for each node, or a dash if it has no zone. The data starts on the first
  // nodes, and those after the founders join.
  void SetNodes(const std::string& zones, std::size_t founders, std::size_t replicas = 3) {
    Cluster::Options& cluster = options_.cluster;
    cluster.machines.resize(zones.size());
    cluster.founders = founders;
    cluster.replicas = replicas;
    for (const char zone : zones) {
      placement::Labels& labels = cluster.labels.emplace_back();
      if (zone != '-') labels["zone"] = {'z', zone};
    }
  }

  void AddFault(const std::string& line) {
    options_.script->push_back(ParseFault(line, options_.cluster.machines.size()).value());
  }

  Drills::Counts Play(const RuleBundles& bundles = {}) {
    Simulation simulation(1, options_);
    for (const auto& [index, bundle] : bundles)
      simulation.nemesis().topology().SetBundle(index, bundle);
    const SimulationOutcome outcome = simulation.Run();
    EXPECT_THAT(outcome.violations, ::testing::IsEmpty());
    EXPECT_EQ(outcome.drills.layouts, 1u);
    EXPECT_EQ(simulation.nemesis().topology().Expectation({}).bundles.size(), bundles.size());
    return outcome.drills;
  }

  // Three zones and one node are stopped.
  void ExpectSurvival() { EXPECT_GE(Play().survived_outages, 4u); }

  SimulationOptions options_{.cluster = {.wal = {.segment_bytes = 1 << 16}, .balance = {}},
                             .registers = {.clients = 1, .max_think = Milliseconds(200)},
                             .timestamps = {.clients = 0},
                             .transactions = {.clients = 0},
                             .turnover = {.joins = true},
                             .drills = {.outages = true},
                             .script = FaultScript(),
                             .faulty_time = Seconds(10)};
};

TEST_F(Zones, ANodeWithoutAZoneDoesNotStopTheSpreading) {
  SetNodes("112233-", 7);
  ExpectSurvival();
}

TEST_F(Zones, PlacementSpreadsToAZoneThatJoinsLater) {
  SetNodes("112233", 3);
  ExpectSurvival();
}

TEST_F(Zones, PlacementFollowsTheLabelOfARuleThatReplacesTheDefault) {
  SetNodes("11123", 3);
  options_.cluster.zone_label = "dc";
  ExpectSurvival();
}

TEST_F(Zones, FiveReplicasLeaveNoMajorityInOneZone) {
  SetNodes("111232323", 7, 5);
  ExpectSurvival();
}

TEST_F(Zones, VotersReturnToAZoneAfterItsOutage) {
  SetNodes("123123", 3);
  options_.cluster.balance.max_down_time = Seconds(8);
  options_.faulty_time = Seconds(100);
  AddFault("52 zone-outage n3 for 47 how=0");
  ExpectSurvival();
}

TEST_F(Zones, VotersFollowNewLabels) {
  SetNodes("12312", 3);
  AddFault("8 relabel n3 for 0 zone=1");
  AddFault("9 relabel n4 for 0 zone=3");
  ExpectSurvival();
}

TEST_F(Zones, StatusAdmitsThatTwoZonesAreTooFew) {
  SetNodes("1122", 4, 4);
  EXPECT_GE(Play().fatal_outages, 2u);
}

TEST_F(Zones, StatusKnowsThatOnlyPlacementNeedsAZone) {
  // With more nodes in the second zone, placement would move its majority there.
  SetNodes("112", 3, 1);
  const placement::LabelConstraint second{.key = "zone", .values = {"z2"}};
  EXPECT_GE(Play({{1, {.rules = {{.count = 1, .constraints = {second}}}}}}).fatal_outages, 2u);
}

TEST_F(Zones, RegionsFollowOverlappingRules) {
  SetNodes("1231234", 3);
  options_.drills = {.links = 1};
  const placement::LabelConstraint third{.key = "zone", .values = {"z3"}};
  const placement::LabelConstraint fourth{.key = "zone", .values = {"z4"}};
  const RuleBundle led{.range = {.lower = codec::EncodeMemcomparable("key-1")},
                       .rules = {{.role = Role::kLeader, .count = 1, .constraints = {fourth}},
                                 {.role = Role::kFollower, .count = 4}}};
  const RuleBundle copied{.range = {.upper = codec::EncodeMemcomparable("set-2")},
                          .overrides = false,
                          .rules = {{.role = Role::kLearner, .count = 1, .constraints = {third}}}};
  EXPECT_EQ(Play({{1, led}, {2, copied}}).link_faults, 2u);
}

TEST_F(Zones, ARuleSendsNoLeaderToAFrozenNode) {
  SetNodes("12345", 3);
  options_.cluster.balance.plan_interval = Milliseconds(500);
  options_.drills = {.links = 4};
  const placement::LabelConstraint last{.key = "zone", .values = {"z5"}};
  const RuleBundle led{
      .rules = {{.role = Role::kLeader, .count = 1, .constraints = {last}}, {.count = 2}}};
  EXPECT_EQ(Play({{1, led}}).link_faults, 8u);
}

TEST_F(Zones, AnUnsatisfiableRuleRemovesNoReplica) {
  SetNodes("1231", 3);
  options_.drills = {.unsatisfiable_rule = true};
  EXPECT_EQ(Play().unsatisfiable_rules, 1u);
}

TEST_F(Zones, ThirtyNodesInUnevenZonesSurviveEach) {
  SetNodes("111111111111111122222222223333", 3);
  options_.splits = {.interval = Milliseconds(10), .max_regions = 12, .merge_percent = 0};
  options_.registers.max_think = Milliseconds(20);
  ExpectSurvival();
}

}  // namespace
}  // namespace rutile::sim
