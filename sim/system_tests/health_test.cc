// What nodes report about health and readiness while the cluster changes around them.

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
    judge_.Start();
    EXPECT_TRUE(AwaitHealthy(Seconds(10))) << Complaints();
  }
  void TearDown() override { EXPECT_THAT(judge_.problems(), IsEmpty()); }

  static Cluster::Options Options() {
    Cluster::Options options;
    options.machines.resize(kFounders + 1);
    options.founders = kFounders;
    options.wal.segment_bytes = 1 << 16;
    options.balance = {.plan_every = Seconds(1), .dead_after = Seconds(600)};
    return options;
  }

  bool IsReady(std::size_t node) {
    return cluster_.is_up(node) && cluster_.node(node)->health().NotReadyReason().empty();
  }
  std::string ComplaintsOf(std::size_t node) {
    std::string text;
    for (const auto& [problem, name] : cluster_.node(node)->health().Evaluate().problems) {
      text += problem.kind + ": " + problem.what + "\n";
    }
    return text;
  }
  // Returns the complaints of all nodes that are up.
  std::string Complaints() {
    std::string text;
    for (std::size_t i = 0; i < cluster_.size(); ++i) {
      if (cluster_.is_up(i)) text += ComplaintsOf(i);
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
    return Await([this] { return cluster_.is_up(0) && Complaints().empty(); }, limit);
  }
  // Returns the index that a node has applied in the first region of keys.
  Index Applied(std::size_t node) {
    return cluster_.node(node)->store().Gate(store::kFirstUserRegion)->applied;
  }

  World world_{1};
  Cluster cluster_{world_, Options()};
  HealthJudge judge_{world_, cluster_};
  RegisterWorkload registers_{world_, cluster_, {}};
};

TEST_F(ReportedHealth, SurvivorsStayReadyWhileANodeIsDown) {
  cluster_.Kill(2);
  EXPECT_FALSE(Await([this] { return !IsReady(0) || !IsReady(1); }, Seconds(30)));
  EXPECT_THAT(ComplaintsOf(0), HasSubstr("node n3 is silent"));
  EXPECT_THAT(ComplaintsOf(1), HasSubstr("region 2 has only 2 of 3 replicas"));
  // A survivor that restarts meanwhile must become reachable again.
  cluster_.Kill(1);
  cluster_.Start(1);
  EXPECT_TRUE(Await([this] { return IsReady(0) && IsReady(1); }, Seconds(20))) << Complaints();
}

TEST_F(ReportedHealth, ARestartedNodeIsReadyOnlyWhenItHasCaughtUp) {
  registers_.Start();
  cluster_.Kill(2);
  world_.RunFor(Seconds(10));
  const Index missed = Applied(0);
  cluster_.machine(2).disk().SlowFor(SimFileSystem::Operation::kSync, 200, Seconds(15));
  cluster_.Start(2);
  ASSERT_TRUE(Await([this] { return IsReady(2) || Complaints().empty(); }, Seconds(90)))
      << Complaints();
  EXPECT_GE(Applied(2), missed);
  EXPECT_TRUE(AwaitHealthy(Seconds(60))) << Complaints();
}

TEST_F(ReportedHealth, APartitionedNodeIsNeitherHealthyNorReady) {
  cluster_.network().Partition({StoreId(1), StoreId(2)}, {StoreId(3)});
  world_.RunFor(Seconds(8));
  EXPECT_THAT(ComplaintsOf(2), HasSubstr("placement has lost its majority"));
  EXPECT_FALSE(IsReady(2));
  EXPECT_TRUE(IsReady(0));
  cluster_.network().HealAll();
  EXPECT_TRUE(AwaitHealthy(Seconds(15))) << Complaints();
}

TEST_F(ReportedHealth, EveryNodeReportsALinkThatIsCutInOneDirection) {
  cluster_.network().Cut(StoreId(2), StoreId(3));
  world_.RunFor(Seconds(12));
  EXPECT_THAT(ComplaintsOf(0), HasSubstr("node n3 receives nothing from n2"));
  EXPECT_THAT(ComplaintsOf(1), HasSubstr("no current health report of node n3"));
  EXPECT_THAT(ComplaintsOf(2), HasSubstr("node n2 is silent"));
}

TEST_F(ReportedHealth, AReportedProblemReachesAllNodes) {
  cluster_.node(2)->problems().Set(
      "key", {.kind = "test", .severity = Problem::Severity::kNotReady, .what = "it is broken"});
  world_.RunFor(Seconds(3));
  EXPECT_EQ(ComplaintsOf(0), "test: it is broken\n");
  EXPECT_FALSE(IsReady(2));
  cluster_.node(2)->problems().Clear("key");
  EXPECT_TRUE(AwaitHealthy(Seconds(5))) << Complaints();
}

TEST_F(ReportedHealth, DoesNotFlapOnSplitsMergesMovesAndTransfers) {
  cluster_.Join(3);
  ASSERT_TRUE(Await([this] { return IsReady(3) && Complaints().empty(); }, Seconds(30)));
  registers_.Start();
  Splits splits(world_, cluster_,
                {.interval = Milliseconds(300), .most_regions = 8, .merge_percent = 40}, 1);
  splits.Start();
  Operator orders(world_, cluster_);
  cluster_.SetState(0, placement::StoreState::kLeaving);
  for (std::uint64_t round = 0; round < 25 || !cluster_.was_removed(0); ++round) {
    ASSERT_LT(round, 200u);
    if (round == 25) splits.Stop();
    orders.Transfer(round);
    // The node that is removed says so in the moment before it stops.
    const auto complains = [this] { return !(ComplaintsOf(1) + ComplaintsOf(3)).empty(); };
    ASSERT_FALSE(Await(complains, Seconds(1))) << Complaints();
  }
  EXPECT_GT(orders.transfers(), 0u);
  EXPECT_GT(cluster_.node(3)->store().CountReplicas(), 1u);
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
  EXPECT_FALSE(Await([this] { return !Complaints().empty(); }, Seconds(10))) << Complaints();
  // Waking each region only once would take four messages.
  EXPECT_LT(cluster_.network().counts().sent - sent, 4 * kSplits);

  cluster_.Kill(2);
  world_.RunFor(Seconds(15));
  EXPECT_THAT(ComplaintsOf(0), HasSubstr("301 regions (2, "));
  cluster_.Start(2);
  EXPECT_TRUE(AwaitHealthy(Seconds(30))) << Complaints();
}

TEST_F(ReportedHealth, TheJudgeNoticesAFalseClaimOfHealth) {
  HealthJudge judge(world_, cluster_, [](std::size_t) { return node::Health(); });
  judge.Start();
  cluster_.Kill(2);
  world_.RunFor(HealthJudge::kMaxDelay - Seconds(1));
  EXPECT_THAT(judge.problems(), IsEmpty());
  world_.RunFor(Seconds(2));
  EXPECT_THAT(judge.problems(), Contains(HasSubstr("reports a healthy cluster")));
}

TEST_F(ReportedHealth, TheJudgeNoticesAReportThatIgnoresMissingReplicas) {
  HealthJudge judge(world_, cluster_, [this](std::size_t node) {
    node::Health health = cluster_.node(node)->health().Evaluate();
    std::erase_if(health.problems, [](const node::HealthProblem& one) {
      return one.problem.kind == node::problem_kind::kUnderReplicated;
    });
    return health;
  });
  judge.Start();
  world_.RunFor(Seconds(3));
  cluster_.AnyPlacement()->Execute(placement::SetReplicas{5}, [](const Result<std::string>&) {});
  world_.RunFor(HealthJudge::kMaxDelay + Seconds(2));
  EXPECT_THAT(judge.problems(), Contains(HasSubstr("region 2 has too few working replicas")));
}

TEST_F(ReportedHealth, TheJudgeNoticesAComplaintThatOutlastsAllFaults) {
  cluster_.node(1)->problems().Set("key", {.kind = "test", .what = "a false alarm"});
  HealthJudge judge(world_, cluster_);
  judge.AwaitAgreement(Seconds(5));
  EXPECT_THAT(judge.problems(), Contains(HasSubstr("a false alarm")));
}

}  // namespace
}  // namespace rutile::sim
