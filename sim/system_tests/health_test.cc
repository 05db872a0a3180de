// Tests the health and readiness that nodes report while the cluster changes.

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstddef>
#include <string>
#include <vector>

#include "node/health/health_monitor.h"
#include "sim/checkers/health_checker.h"
#include "sim/cluster/cluster.h"
#include "sim/faults/membership_changer.h"
#include "sim/faults/splits.h"
#include "sim/workloads/workload.h"
#include "store/store.h"

namespace rutile::sim {
namespace {

using ::testing::Contains;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

class ReportedHealth : public ::testing::Test {
 protected:
  static constexpr std::size_t kFounders = 3;

  ReportedHealth() {
    for (std::size_t i = 0; i < kFounders; ++i) cluster_.Start(i);
    checker_.Start();
    EXPECT_TRUE(AwaitHealthy(Seconds(10))) << ReportedProblems();
  }
  void TearDown() override { EXPECT_THAT(checker_.problems(), IsEmpty()); }

  static Cluster::Options Options() {
    Cluster::Options options;
    options.machines.resize(kFounders + 1);
    options.founders = kFounders;
    options.wal.segment_bytes = 1 << 16;
    options.balance = {.plan_interval = Seconds(1), .max_down_time = Seconds(600)};
    return options;
  }

  bool IsReady(std::size_t node) {
    return cluster_.is_up(node) && cluster_.node(node)->health().NotReadyReason().empty();
  }
  std::string ProblemsOn(std::size_t node) {
    std::string text;
    for (const auto& [problem, name] : cluster_.node(node)->health().Evaluate().problems) {
      text += problem.kind + ": " + problem.what + "\n";
    }
    return text;
  }
  // Returns the problems reported by all nodes that are up.
  std::string ReportedProblems() {
    std::string text;
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      if (cluster_.is_up(i)) text += ProblemsOn(i);
    }
    return text;
  }
  template <class Condition>
  bool Await(Condition condition, Duration limit) {
    for (const Duration end = world_.Now() + limit; world_.Now() < end;) {
      world_.RunFor(Milliseconds(50));
      if (condition()) return true;
    }
    return false;
  }
  bool AwaitHealthy(Duration limit) {
    return Await([this] { return cluster_.is_up(0) && ReportedProblems().empty(); }, limit);
  }
  // Returns a node's applied index in the first user region.
  Index Applied(std::size_t node) {
    return cluster_.node(node)->store().GetLeaseState(store::kFirstUserRegion)->applied;
  }

  World world_{1};
  Cluster cluster_{world_, Options()};
  HealthChecker checker_{world_, cluster_};
  RegisterWorkload registers_{world_, cluster_, {}};
};

TEST_F(ReportedHealth, SurvivorsStayReadyWhileANodeIsDown) {
  cluster_.Kill(2);
  EXPECT_FALSE(Await([this] { return !IsReady(0) || !IsReady(1); }, Seconds(30)));
  EXPECT_THAT(ProblemsOn(0), HasSubstr("node n3 is disconnected"));
  EXPECT_THAT(ProblemsOn(1), HasSubstr("region 2 has only 2 of 3 replicas"));
  // A survivor that restarts meanwhile must become reachable again.
  cluster_.Kill(1);
  cluster_.Start(1);
  EXPECT_TRUE(Await([this] { return IsReady(0) && IsReady(1); }, Seconds(20)))
      << ReportedProblems();
}

TEST_F(ReportedHealth, ARestartedNodeIsReadyOnlyWhenItHasCaughtUp) {
  registers_.Start();
  cluster_.Kill(2);
  world_.RunFor(Seconds(10));
  const Index missed = Applied(0);
  cluster_.machine(2).disk().SlowFor(SimFileSystem::Operation::kSync, 200, Seconds(15));
  cluster_.Start(2);
  ASSERT_TRUE(Await([this] { return IsReady(2) || ReportedProblems().empty(); }, Seconds(90)))
      << ReportedProblems();
  EXPECT_GE(Applied(2), missed);
  EXPECT_TRUE(AwaitHealthy(Seconds(60))) << ReportedProblems();
}

TEST_F(ReportedHealth, APartitionedNodeIsNeitherHealthyNorReady) {
  cluster_.network().Partition({StoreId(1), StoreId(2)}, {StoreId(3)});
  world_.RunFor(Seconds(8));
  EXPECT_THAT(ProblemsOn(2), HasSubstr("placement has lost its majority"));
  EXPECT_FALSE(IsReady(2));
  EXPECT_TRUE(IsReady(0));
  cluster_.network().HealAll();
  EXPECT_TRUE(AwaitHealthy(Seconds(15))) << ReportedProblems();
}

TEST_F(ReportedHealth, EveryNodeReportsALinkThatIsCutInOneDirection) {
  cluster_.network().Cut(StoreId(2), StoreId(3));
  world_.RunFor(Seconds(12));
  for (std::size_t node = 0; node < 3; ++node) {
    EXPECT_THAT(ProblemsOn(node), HasSubstr("node n3 receives nothing from n2 directly, so n1"));
  }
  cluster_.network().HealAll();
  EXPECT_TRUE(AwaitHealthy(Seconds(5))) << ReportedProblems();
}

TEST_F(ReportedHealth, AReportedProblemReachesAllNodes) {
  cluster_.node(2)->problems().Set(
      "key", {.kind = "test", .severity = Problem::Severity::kNotReady, .what = "it is broken"});
  world_.RunFor(Seconds(3));
  EXPECT_EQ(ProblemsOn(0), "test: it is broken\n");
  EXPECT_FALSE(IsReady(2));
  cluster_.node(2)->problems().Clear("key");
  EXPECT_TRUE(AwaitHealthy(Seconds(5))) << ReportedProblems();
}

TEST_F(ReportedHealth, DoesNotFlapOnSplitsMergesMovesAndTransfers) {
  cluster_.Join(3);
  ASSERT_TRUE(Await([this] { return IsReady(3) && ReportedProblems().empty(); }, Seconds(30)));
  registers_.Start();
  Splits splits(world_, cluster_,
                {.interval = Milliseconds(300), .max_regions = 8, .merge_percent = 40}, 1);
  splits.Start();
  MembershipChanger changer(world_, cluster_);
  cluster_.SetState(0, placement::StoreState::kDecommissioning);
  std::size_t max_regions = 0;
  for (std::uint64_t round = 0; round < 25 || !cluster_.was_removed(0); ++round) {
    ASSERT_LT(round, 200u);
    if (round == 25) splits.Stop();
    changer.Transfer(round);
    max_regions = std::max(max_regions, cluster_.node(1)->store().CountReplicas());
    // Skip the removed node, which reports its removal as a problem just before it stops.
    const auto has_problems = [this] { return !(ProblemsOn(1) + ProblemsOn(3)).empty(); };
    ASSERT_FALSE(Await(has_problems, Seconds(1))) << ReportedProblems();
  }
  EXPECT_GT(changer.transfers(), 0u);
  EXPECT_GT(max_regions, 1u);
  EXPECT_GT(cluster_.node(3)->store().CountReplicas(), 0u);
}

TEST_F(ReportedHealth, SurveysManyHibernatingRegionsWithoutWakingThem) {
  constexpr std::size_t kSplits = 300;
  std::vector<std::string> keys;
  keys.reserve(kSplits);
  for (std::size_t i = 0; i < kSplits; ++i) keys.push_back("key-" + std::to_string(1000 + i));
  for (std::size_t i = 0; i < kFounders; ++i) {
    cluster_.node(i)->splitter().Split({.region = store::kFirstUserRegion}, keys,
                                       [](const store::SplitOutcome&) {});
  }
  world_.RunFor(Seconds(30));
  ASSERT_EQ(cluster_.node(0)->store().CountReplicas(), kSplits + 1);
  const std::uint64_t sent = cluster_.network().counts().sent;
  EXPECT_FALSE(Await([this] { return !ReportedProblems().empty(); }, Seconds(10)))
      << ReportedProblems();
  // Waking each region only once would take four messages.
  EXPECT_LT(cluster_.network().counts().sent - sent, 4 * kSplits);

  cluster_.Kill(2);
  world_.RunFor(Seconds(15));
  EXPECT_THAT(ProblemsOn(0), HasSubstr("301 regions (2, "));
  cluster_.Start(2);
  EXPECT_TRUE(AwaitHealthy(Seconds(30))) << ReportedProblems();
}

TEST_F(ReportedHealth, TheCheckerDetectsAFalseClaimOfHealth) {
  HealthChecker checker(world_, cluster_, [](std::size_t) { return node::Health(); });
  checker.Start();
  cluster_.Kill(2);
  world_.RunFor(HealthChecker::kMaxDelay - Seconds(1));
  EXPECT_THAT(checker.problems(), IsEmpty());
  world_.RunFor(Seconds(2));
  EXPECT_THAT(checker.problems(), Contains(HasSubstr("reports a healthy cluster")));
}

TEST_F(ReportedHealth, TheCheckerDetectsAReportThatIgnoresMissingReplicas) {
  HealthChecker checker(world_, cluster_, [this](std::size_t node) {
    node::Health health = cluster_.node(node)->health().Evaluate();
    std::erase_if(health.problems, [](const node::HealthProblem& one) {
      return one.problem.kind == node::problem_kind::kUnderReplicated;
    });
    return health;
  });
  checker.Start();
  world_.RunFor(Seconds(3));
  cluster_.AnyPlacement()->Execute(placement::SetReplicas{5}, [](const Result<std::string>&) {});
  world_.RunFor(HealthChecker::kMaxDelay + Seconds(2));
  EXPECT_THAT(checker.problems(), Contains(HasSubstr("region 2 has too few working replicas")));
}

TEST_F(ReportedHealth, TheCheckerDetectsAProblemThatOutlastsAllFaults) {
  cluster_.node(1)->problems().Set("key", {.kind = "test", .what = "a false alarm"});
  HealthChecker checker(world_, cluster_);
  checker.AwaitAgreement(Seconds(5));
  EXPECT_THAT(checker.problems(), Contains(HasSubstr("a false alarm")));
}

TEST_F(ReportedHealth, TheCheckerSeesANodeThatComesAndGoesBetweenTwoPolls) {
  HealthChecker checker(world_, cluster_, [](std::size_t) { return node::Health(); });
  checker.Start();
  cluster_.Kill(2);
  world_.RunFor(HealthChecker::kMaxDelay - Seconds(1));
  cluster_.Start(2);
  ASSERT_TRUE(world_.RunUntil([this] { return cluster_.is_up(2); }, Milliseconds(200)));
  cluster_.Kill(2);
  world_.RunFor(HealthChecker::kMaxDelay - Seconds(1));
  EXPECT_THAT(checker.problems(), IsEmpty());
  world_.RunFor(Seconds(2));
  EXPECT_THAT(checker.problems(), Contains(HasSubstr("node 3 is down")));
}

TEST_F(ReportedHealth, TheCheckerSeesALeaderThatComesAndGoesBetweenTwoPolls) {
  HealthChecker checker(world_, cluster_, [](std::size_t) { return node::Health(); });
  checker.Start();
  std::size_t leader = 0;
  const auto find_leader = [&] {
    for (leader = 0; leader < kFounders; ++leader) {
      if (!cluster_.is_up(leader)) continue;
      const store::Store& store = cluster_.node(leader)->store();
      if (store.GetLeaseState(store::kFirstUserRegion)->is_leader) return true;
    }
    return false;
  };
  // Each leader is killed right after its election, so no poll sees one.
  for (const Duration end = world_.Now() + 2 * HealthChecker::kMaxDelay; world_.Now() < end;) {
    ASSERT_TRUE(world_.RunUntil(find_leader, Seconds(10)));
    cluster_.Kill(leader);
    cluster_.Start(leader);
  }
  EXPECT_THAT(checker.problems(), IsEmpty());
}

}  // namespace
}  // namespace rutile::sim
