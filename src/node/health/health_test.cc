#include "node/health/health.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>

#include "node/status/status_codec.h"

namespace rutile::node {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

// Node n1 evaluates a healthy cluster of three, in which n2 leads placement and region 2.
class HealthTest : public ::testing::Test {
 protected:
  using Kind = Finding::Kind;

  HealthTest() { Build(3, {1, 2, 3}); }

  static RegionLayout Layout(const std::vector<std::uint64_t>& voters) {
    RegionLayout layout{.leader = StoreId(voters[voters.size() / 2])};
    for (const std::uint64_t store : voters) layout.voters.emplace_back(store);
    return layout;
  }
  void Build(std::uint64_t nodes, const std::vector<std::uint64_t>& voters) {
    input_ = {.self = StoreId(1),
              .uptime = Seconds(100),
              .replicas = 3,
              .is_replicas_default = true,
              .placement = Layout(voters)};
    for (std::uint64_t n = 1; n <= nodes; ++n) {
      NodeHealthView& node = input_.nodes.emplace_back();
      node.status.info = {.id = StoreId(n), .name = "n" + std::to_string(n)};
      node.status.heartbeat_age = Seconds(1);
      node.status.heartbeat.process = n;
      node.status.heartbeat.abilities.reports_health = true;
      node.status.heartbeat.free_mib = 1000;
      node.report = {.sent = {.process = n, .uptime = Seconds(100)},
                     .readiness = Readiness::kReady};
      node.report_age = Seconds(1);
      node.has_surveyed_us = true;
    }
    survey_ = {};
    survey_.layouts[Layout(voters)].Add(RegionId(2));
  }
  NodeHealthView& View(std::size_t n) { return input_.nodes[n - 1]; }
  void AddFinding(std::size_t by, Kind kind, std::uint64_t store, bool is_overdue) {
    Finding& finding = View(by).report->findings.emplace_back(Finding{kind, StoreId(store)});
    if (is_overdue) finding.overdue.Add(RegionId(2));
  }
  void Restart() { View(1).report->readiness = Readiness::kStarting; }

  Health Evaluate() {
    input_.survey = std::make_shared<SurveyResult>(survey_);
    Health health = EvaluateHealth(input_);
    EXPECT_TRUE(health.ready() || !health.healthy());
    for (const auto& [problem, name] : health.problems) EXPECT_NE(problem.action, "");
    return health;
  }
  std::vector<std::string> Kinds() {
    std::vector<std::string> kinds;
    for (const auto& [problem, name] : Evaluate().problems) kinds.push_back(problem.kind);
    return kinds;
  }
  std::string Text() { return ToJson(ToHealthStatus(Evaluate())); }

  HealthInput input_;
  SurveyResult survey_;
};

TEST_F(HealthTest, AWorkingClusterIsHealthyAndReady) {
  EXPECT_EQ(Evaluate(), Health{.wanted_replicas = 3});
  Restart();
  EXPECT_EQ(Evaluate(), Health{.wanted_replicas = 3});
}

TEST_F(HealthTest, ASingleNodeNeedsOneReplicaUnlessMoreWereChosen) {
  Build(1, {1});
  Restart();
  EXPECT_EQ(Evaluate(), Health{.wanted_replicas = 1});
  input_.is_replicas_default = false;
  EXPECT_THAT(Kinds(), ElementsAre("under_replicated"));
}

TEST_F(HealthTest, TwoNodesWithOneCopyAreReadyButNotHealthy) {
  Build(2, {2});
  Restart();
  EXPECT_TRUE(Evaluate().ready());
  EXPECT_THAT(Text(), HasSubstr("region 2 has only 1 of 3 replicas"));
  input_.replicas = 1;
  EXPECT_THAT(Kinds(), IsEmpty());
}

TEST_F(HealthTest, TheLastReplicaAfterARecoveryIsNotHealthy) {
  Build(3, {1});
  View(2).status.state = View(3).status.state = placement::StoreState::kTombstone;
  EXPECT_THAT(Kinds(), ElementsAre("under_replicated"));
  EXPECT_TRUE(Evaluate().ready());
}

TEST_F(HealthTest, FiveReplicasNeedFiveNodes) {
  input_.replicas = 5;
  Restart();
  EXPECT_THAT(Text(), HasSubstr("takes 5 nodes, and the cluster has 3"));
  EXPECT_TRUE(Evaluate().ready());
}

TEST_F(HealthTest, ASurvivorIsReadyWhileOneNodeIsDown) {
  View(3).status.heartbeat_age = Seconds(6);
  AddFinding(2, Kind::kBehind, 3, /*is_overdue=*/true);
  EXPECT_THAT(Kinds(), ElementsAre("node_down", "under_replicated"));
  EXPECT_TRUE(Evaluate().ready());
  Restart();
  EXPECT_TRUE(Evaluate().ready());
}

TEST_F(HealthTest, ANodeWithoutAMajorityIsNotReady) {
  View(2).status.heartbeat_age = View(3).status.heartbeat_age = Seconds(6);
  EXPECT_THAT(Kinds(),
              ElementsAre("node_down", "node_down", "placement_unavailable", "region_unavailable"));
  EXPECT_THAT(Text(), HasSubstr("start n2, n3; if that is impossible, see `rutile recover`"));
  EXPECT_FALSE(Evaluate().ready());
}

TEST_F(HealthTest, ARegionWhoseNodesAreAllGoneIsUnavailable) {
  survey_.layouts[Layout({7, 8, 9})].Add(RegionId(40));
  EXPECT_THAT(Kinds(), ElementsAre("region_unavailable"));
  EXPECT_THAT(Text(), HasSubstr("region 40 has no leader"));
}

TEST_F(HealthTest, KeysWithoutARouteAreNamed) {
  survey_.unrouted_ranges = 1;
  survey_.unrouted_end = "m";
  EXPECT_THAT(Text(), HasSubstr(R"(the keys from the first to \"m\")"));
  EXPECT_FALSE(Evaluate().healthy());
}

TEST_F(HealthTest, OnlyOverdueFindingsCount) {
  for (const Kind kind : {Kind::kNoLeader, Kind::kStaleRoute, Kind::kMissing, Kind::kPoisoned,
                          Kind::kImpaired, Kind::kBehind}) {
    for (const std::size_t node : {1u, 3u}) {
      Build(3, {1, 2, 3});
      AddFinding(node, kind, node, /*is_overdue=*/false);
      EXPECT_EQ(Evaluate(), Health{.wanted_replicas = 3});
      AddFinding(node, kind, node, /*is_overdue=*/true);
      EXPECT_EQ(Kinds().size(), 1u);
      EXPECT_EQ(Evaluate().ready(), node != 1 || kind == Kind::kStaleRoute);
    }
  }
}

TEST_F(HealthTest, PlacementWithoutALeaderIsAProblemOfItsOwn) {
  AddFinding(3, Kind::kNoLeader, 3, /*is_overdue=*/false);
  View(3).report->findings[0].overdue.Add(store::kPlacementRegion);
  EXPECT_THAT(Kinds(), ElementsAre("placement_unavailable"));
}

TEST_F(HealthTest, AStartingNodeWaitsUntilItsLeadersConfirmThatItHasCaughtUp) {
  Restart();
  View(2).has_surveyed_us = false;
  EXPECT_THAT(Kinds(), ElementsAre("node_starting"));
  View(2).has_surveyed_us = true;
  AddFinding(2, Kind::kBehind, 1, /*is_overdue=*/false);
  EXPECT_FALSE(Evaluate().ready());
  View(2).report->findings.clear();
  EXPECT_TRUE(Evaluate().ready());
}

TEST_F(HealthTest, AnUnrelatedProblemDoesNotHideThatANodeIsStarting) {
  Restart();
  View(2).has_surveyed_us = false;
  View(1).status.clock_skew = Seconds(2);
  EXPECT_THAT(Kinds(), ElementsAre("clock_off", "node_starting"));
}

TEST_F(HealthTest, AReplacementIsNotReadyBeforeTheRegionsAreRedundant) {
  Build(4, {2, 3, 4});
  Restart();
  EXPECT_TRUE(Evaluate().ready());
  View(4).status.state = placement::StoreState::kDecommissioning;
  View(4).status.heartbeat_age = Seconds(60);
  EXPECT_THAT(Evaluate().not_ready_reason, HasSubstr("would not survive the loss of another"));
  View(4).status.heartbeat_age.reset();
  input_.uptime = Seconds(1);
  EXPECT_FALSE(Evaluate().ready()) << "The replaced node has never been heard.";
  // After a recovery, two voters are not enough even if this node is one of them.
  Build(3, {1, 2});
  Restart();
  EXPECT_FALSE(Evaluate().ready());
}

TEST_F(HealthTest, StaleKnowledgeIsNeverHealthy) {
  EXPECT_FALSE(EvaluateHealth(input_).healthy()) << "There is no survey yet.";
  View(3).report_age = Seconds(9);
  EXPECT_THAT(Kinds(), ElementsAre("health_unknown"));
  View(3).report.reset();
  View(3).report_age.reset();
  EXPECT_THAT(Kinds(), ElementsAre("node_starting"));
  Build(3, {1, 2, 3});
  View(1).report_age = Seconds(9);
  EXPECT_FALSE(Evaluate().ready());
}

TEST_F(HealthTest, ADiskWithoutFreeBytesIsFull) {
  View(3).status.heartbeat.free_mib = 0;
  EXPECT_THAT(Kinds(), ElementsAre("disk_full"));
  View(3).report->problems = {DiskFullProblem("n3", "why")};
  EXPECT_THAT(Kinds(), ElementsAre("disk_full"));
}

TEST_F(HealthTest, ReportedProblemsCountByTheirSeverity) {
  std::vector<Problem>& problems = View(1).report->problems;
  problems = {{.kind = "k", .severity = Problem::Severity::kWarning, .what = "w", .action = "a"}};
  EXPECT_TRUE(Evaluate().healthy());
  problems[0].severity = Problem::Severity::kUnhealthy;
  EXPECT_FALSE(Evaluate().healthy());
  EXPECT_TRUE(Evaluate().ready());
  problems[0].severity = Problem::Severity::kNotReady;
  EXPECT_EQ(Evaluate().not_ready_reason, "w");
}

TEST_F(HealthTest, AnEarlierReleaseIsOnlyAWarningAndGetsTimeToSendItsLog) {
  View(2).status.heartbeat.abilities.reports_health = false;
  View(2).report.reset();
  View(2).report_age.reset();
  EXPECT_THAT(Kinds(), ElementsAre("old_version"));
  EXPECT_TRUE(Evaluate().healthy());
  Restart();
  EXPECT_TRUE(Evaluate().ready());
  input_.uptime = Seconds(3);
  EXPECT_FALSE(Evaluate().ready());
}

TEST_F(HealthTest, JsonRoundTrip) {
  View(3).status.clock_skew = Milliseconds(-2500);
  EXPECT_THAT(Text(), HasSubstr("the clock of node n3 is 2.5 s behind"));
  EXPECT_THAT(ClockProblem("n3", Seconds(3600)).what, HasSubstr("is 1h ahead"));
  EXPECT_EQ(ProblemsOf(ParseClusterStatus(Text()).value().health), Evaluate().problems);
}

TEST_F(HealthTest, ARegionNeedsTheVotersOfItsRules) {
  RegionLayout single = Layout({2});
  single.wanted = 1;
  survey_.layouts[single].Add(RegionId(5));
  Restart();
  EXPECT_THAT(Kinds(), IsEmpty());
  RegionLayout five = Layout({1, 2, 3});
  five.wanted = 5;
  survey_.layouts[five].Add(RegionId(6));
  EXPECT_THAT(Text(), HasSubstr("region 6 has only 3 of 5 replicas"));
}

// Nodes n1 to n6 are in the zones a, b, c, a, b and c, and the first three vote.
class SurvivalTest : public HealthTest {
 protected:
  SurvivalTest() { Reset(); }

  void Reset() {
    Build(6, {1, 2, 3});
    input_.domains = {.hierarchies = {{"zone", "rack"}}};
    for (std::size_t n = 1; n <= 6; ++n) View(n).status.labels["zone"] = "cab"[n % 3];
  }
  Health Survive() {
    Health health = Evaluate();
    AddSurvival(input_, &health);
    return health;
  }
  std::string Claim(std::size_t level) { return Survive().survival.levels.at(level).Describe(); }
  std::string Stop(std::uint64_t store) {
    Evaluate();
    return PredictOutage(input_, {StoreId(store)}).Describe();
  }
};

TEST_F(SurvivalTest, SpreadVotersSurviveAnyNodeOrZone) {
  EXPECT_EQ(Claim(0), "survives the loss of any one node");
  EXPECT_EQ(Claim(1), "survives the loss of any one zone");
  EXPECT_EQ(Survive().survival.levels.size(), 2U);
  EXPECT_THAT(Survive().problems, IsEmpty());
}

TEST_F(SurvivalTest, AZoneWithAMajorityIsNamedAndWarnedAbout) {
  input_.placement = Layout({1, 2, 5});
  EXPECT_EQ(Claim(1), "losing zone b stops placement");
  survey_.layouts[Layout({2, 3, 5})] = {.count = 12};
  View(5).status.labels["zone"] = "B";
  EXPECT_EQ(Claim(1), "losing zone b stops 12 regions and placement");
  EXPECT_TRUE(Survive().healthy());
  EXPECT_TRUE(Survive().Has("domain_at_risk"));
}

TEST_F(SurvivalTest, EachFailureDomainOfTheRulesHasOneLevel) {
  input_.domains.hierarchies.push_back({"dc", "zone"});
  for (std::size_t n = 1; n <= 6; ++n) View(n).status.labels["dc"] = n <= 4 ? "x" : "y";
  EXPECT_EQ(Claim(1), "survives the loss of any one zone");
  EXPECT_EQ(Claim(2), "losing dc x stops 1 region and placement");
  EXPECT_EQ(Survive().survival.levels.size(), 3U);
}

TEST_F(SurvivalTest, ALabelOfAConstraintCountsOnlyIfALossWouldStopPlacementAlone) {
  input_.domains.constrained_labels = {"hall"};
  for (std::size_t n = 1; n <= 6; ++n) View(n).status.labels["hall"] = n <= 3 ? "x" : "y";
  EXPECT_EQ(Survive().survival.levels.size(), 2U);
  EXPECT_THAT(Survive().problems, IsEmpty());
  input_.placement = Layout({1, 5, 6});
  ASSERT_TRUE(Survive().Has("domain_at_risk"));
  EXPECT_THAT(Survive().problems[0].problem.what, HasSubstr("losing hall y stops placement, and"));
}

TEST_F(SurvivalTest, RacksOfOneNameInTwoZonesAreTwoRacks) {
  for (NodeHealthView& node : input_.nodes) node.status.labels["rack"] = "r1";
  EXPECT_EQ(Claim(2), "survives the loss of any one rack");
  input_.placement = Layout({1, 2, 4});
  EXPECT_EQ(Claim(2), "losing rack r1 in zone a stops placement");
}

TEST_F(SurvivalTest, ANodeWithoutAZoneMayBeInAny) {
  View(3).status.labels.clear();
  EXPECT_THAT(Claim(1), HasSubstr("losing zone a may stop 1 region and placement"));
  EXPECT_TRUE(Survive().Has("label_missing"));
}

TEST_F(SurvivalTest, BothHalvesOfAJointConfigurationNeedAQuorum) {
  using Role = store::PeerRole;
  input_.placement = RegionLayout::Of({.peers = {{PeerId(1), StoreId(1)},
                                                 {PeerId(2), StoreId(2)},
                                                 {PeerId(3), StoreId(3), Role::kIncomingVoter},
                                                 {PeerId(4), StoreId(4), Role::kDemotingVoter},
                                                 {PeerId(5), StoreId(5), Role::kLearner}}},
                                      StoreId(1));
  EXPECT_EQ(Claim(1), "losing zone a stops placement");
}

TEST_F(SurvivalTest, ANodeThatIsDownLeavesNoMargin) {
  View(3).status.heartbeat_age = Seconds(6);
  EXPECT_EQ(Stop(1), "stops 1 region and placement");
  EXPECT_EQ(Stop(3), "stops nothing");
  EXPECT_EQ(Stop(4), "stops nothing");
}

TEST_F(SurvivalTest, EitherEndOfABrokenLinkCanStop) {
  View(1).report->unheard = {StoreId(2)};
  View(2).report->problems = {
      {.kind = "link_down",
       .what = "node n2 receives nothing from n1 directly, so n3 forwards its messages",
       .action = "repair it",
       .store = StoreId(1)}};
  EXPECT_EQ(Stop(1), "stops nothing");
  EXPECT_EQ(Stop(2), "stops nothing");
  EXPECT_EQ(Stop(3), "may stop 1 region and placement");
}

TEST_F(SurvivalTest, OnlyVotersThatAreKnownToWorkCount) {
  const std::vector<std::function<void()>> defects = {
      [&] { View(3).status.heartbeat_age = Seconds(3); },
      [&] { View(3).status.heartbeat.disk = store::DiskCondition::kStalled; },
      [&] { View(3).report.reset(); },
      [&] { View(3).report->readiness = Readiness::kStarting; },
      [&] { View(3).report->unheard = {StoreId(2)}; },
      [&] { View(3).report->problems = {{.kind = "link_down", .action = "repair it"}}; },
      [&] { AddFinding(2, Kind::kBehind, 3, /*is_overdue=*/false); },
      [&] { AddFinding(3, Kind::kPoisoned, 3, /*is_overdue=*/true); }};
  for (std::size_t i = 0; i < defects.size(); ++i) {
    Reset();
    defects[i]();
    EXPECT_EQ(Stop(1), "may stop 1 region and placement") << i;
    EXPECT_EQ(Stop(3), "stops nothing") << i;
    EXPECT_TRUE(Survive().survival.unreliable.contains("n3")) << i;
  }
}

TEST_F(SurvivalTest, NothingIsClaimedAboutUnknownReplicas) {
  survey_.unrouted_ranges = 1;
  EXPECT_FALSE(Survive().survival.levels[0].survives);
  Reset();
  input_.placement = {};
  EXPECT_EQ(Stop(6), "may stop placement");
}

}  // namespace
}  // namespace rutile::node
