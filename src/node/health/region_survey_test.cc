#include "node/health/region_survey.h"

#include <gtest/gtest.h>

#include <memory>

namespace rutile::node {
namespace {

// Store 1 leads region 2, which has all keys. Peer 10 + N is on store N.
class RegionSurveyTest : public ::testing::Test {
 protected:
  using Kind = Finding::Kind;

  RegionSurveyTest() {
    replica_.region = {.id = RegionId(2), .epoch = {.conf_version = 1, .version = 1}};
    for (std::uint64_t n = 1; n <= 3; ++n) {
      replica_.region.peers.push_back({.id = PeerId(10 + n), .store = StoreId(n)});
      replica_.peers.push_back({.id = PeerId(10 + n), .state = "replicate", .lately_active = true});
    }
    replica_.self = replica_.leader = PeerId(11);
    replica_.role = raft::Role::kLeader;
    routes_ = {{.region = replica_.region, .leader = replica_.region.peers[0]}};
    Write(100);
  }

  // Commits `entries` on all replicas but the one on store 3, which gets as far as `third`.
  void Write(std::uint64_t entries, std::optional<std::uint64_t> third = {}) {
    const Index last(replica_.last.value() + entries);
    replica_.last = replica_.committed = replica_.applied = replica_.durable = last;
    for (raft::PeerStatus& peer : replica_.peers) peer.match = last;
    if (third) replica_.peers[2].match = Index(*third);
  }
  // Runs a pass one second after the previous one.
  SurveyResult Pass() {
    now_ += Seconds(1);
    std::optional<store::LeaseState> lease;
    if (has_replica_) {
      survey_.AddReplica(replica_, /*has_consistent_data=*/true, routes_.front(), now_);
      lease = {.region = std::make_shared<store::Region>(replica_.region),
               .self = replica_.self,
               .is_leader = replica_.role == raft::Role::kLeader,
               .leader = replica_.leader};
    }
    for (const placement::Route& route : routes_) survey_.AddRoute(route, lease, now_);
    return survey_.FinishPass();
  }
  std::vector<Finding> FindingsAfterGrace() {
    for (int i = 0; i < 7; ++i) Pass();
    return Pass().findings;
  }
  static std::vector<Finding> Overdue(Kind kind, std::uint64_t store) {
    return {{.kind = kind, .store = StoreId(store), .overdue = {.count = 1, .ids = {RegionId(2)}}}};
  }
  static std::vector<Finding> Recent(Kind kind, std::uint64_t store) {
    return {{.kind = kind, .store = StoreId(store)}};
  }

  RegionSurvey survey_{StoreId(1)};
  store::ReplicaStatus replica_;
  bool has_replica_ = true;
  std::vector<placement::Route> routes_;
  Instant now_ = Instant() + Seconds(100);
};

TEST_F(RegionSurveyTest, FindsNothingInAWorkingRegion) {
  const SurveyResult result = Pass();
  EXPECT_TRUE(result.findings.empty());
  EXPECT_EQ(result.unrouted_ranges, 0u);
  ASSERT_EQ(result.layouts.size(), 1u);
  EXPECT_EQ(result.layouts.begin()->first.leader, StoreId(1));
  EXPECT_EQ(result.layouts.begin()->first.voters.size(), 3u);
}

TEST_F(RegionSurveyTest, AnElectionIsOverdueOnlyIfItLasts) {
  replica_.role = raft::Role::kCandidate;
  for (int election = 0; election < 3; ++election) {
    replica_.leader = PeerId();
    for (int i = 0; i < 5; ++i) EXPECT_EQ(Pass().findings, Recent(Kind::kNoLeader, 1));
    replica_.leader = PeerId(12);
    routes_[0].leader = replica_.region.peers[1];
    EXPECT_TRUE(Pass().findings.empty());
  }
  replica_.leader = PeerId();
  EXPECT_EQ(FindingsAfterGrace(), Overdue(Kind::kNoLeader, 1));
}

TEST_F(RegionSurveyTest, PoisonedAndImpairedReplicasAreOverdueImmediately) {
  replica_.impaired_until = LogId{Term(1), Index(200)};
  EXPECT_EQ(Pass().findings, Overdue(Kind::kImpaired, 1));
  replica_.poisoned = "why";
  EXPECT_EQ(Pass().findings, Overdue(Kind::kPoisoned, 1));
}

TEST_F(RegionSurveyTest, AFollowerThatKeepsUpWithAHeavyLoadIsNotBehind) {
  for (int i = 0; i < 20; ++i) {
    Write(100'000, replica_.last.value() + 90'000);
    const std::vector<Finding> findings = Pass().findings;
    EXPECT_EQ(findings, i == 0 ? Recent(Kind::kBehind, 3) : std::vector<Finding>());
  }
}

TEST_F(RegionSurveyTest, AFollowerThatLacksASingleEntryForLongIsBehind) {
  Write(1, 100);
  EXPECT_EQ(FindingsAfterGrace(), Overdue(Kind::kBehind, 3));
  Write(0);
  EXPECT_TRUE(Pass().findings.empty());
}

TEST_F(RegionSurveyTest, AFollowerThatStaysTenSecondsBehindIsAlwaysBehind) {
  Write(1000);
  for (int i = 0; i < 40; ++i) {
    Write(10, replica_.last.value() - 90);
    const std::vector<Finding> findings = Pass().findings;
    if (i < 7) continue;
    EXPECT_EQ(findings, Overdue(Kind::kBehind, 3)) << i;
  }
}

TEST_F(RegionSurveyTest, AnInactiveVoterIsBehindButALearnerIsNot) {
  replica_.peers[2].lately_active = false;
  EXPECT_EQ(FindingsAfterGrace(), Overdue(Kind::kBehind, 3));
  replica_.region.peers[2].role = store::PeerRole::kLearner;
  EXPECT_TRUE(Pass().findings.empty());
}

TEST_F(RegionSurveyTest, AReplicaThatDoesNotApplyIsBehind) {
  replica_.applied = Index(50);
  EXPECT_EQ(FindingsAfterGrace(), Overdue(Kind::kBehind, 1));
}

TEST_F(RegionSurveyTest, AVoterThatHasNotAppliedItsPromotionIsBehind) {
  replica_.role = raft::Role::kFollower;
  replica_.applied = Index(50);
  replica_.region.peers[0].role = store::PeerRole::kLearner;
  routes_[0].leader = replica_.region.peers[1];
  EXPECT_TRUE(FindingsAfterGrace().empty());
  ++routes_[0].region.epoch.conf_version;
  EXPECT_EQ(FindingsAfterGrace(), Overdue(Kind::kBehind, 1));
}

TEST_F(RegionSurveyTest, ARoutedVoterWithoutAReplicaIsMissing) {
  has_replica_ = false;
  EXPECT_EQ(FindingsAfterGrace(), Overdue(Kind::kMissing, 1));
}

TEST_F(RegionSurveyTest, ARemovedReplicaNeedsNoLeader) {
  replica_.role = raft::Role::kPreCandidate;
  replica_.leader = PeerId();
  routes_[0].leader = replica_.region.peers[1];
  routes_[0].region.peers[0] = {.id = PeerId(14), .store = StoreId(4)};
  EXPECT_TRUE(FindingsAfterGrace().empty());
}

// This is what a recovery leaves behind if its replica has missed a split.
TEST_F(RegionSurveyTest, ARouteThatNamesAnotherLeaderIsStale) {
  routes_[0].region.epoch.version = 2;
  routes_[0].leader = replica_.region.peers[1];
  EXPECT_EQ(FindingsAfterGrace(), Overdue(Kind::kStaleRoute, 1));
}

TEST_F(RegionSurveyTest, ARouteWithKeysThatItsRegionHasLostIsStale) {
  replica_.region.start_key = "m";
  EXPECT_EQ(FindingsAfterGrace(), Overdue(Kind::kStaleRoute, 1));
}

TEST_F(RegionSurveyTest, FindsTheRangesThatNoLeaderHasReported) {
  routes_[0].region.start_key = replica_.region.start_key = "c";
  routes_[0].region.end_key = replica_.region.end_key = "m";
  routes_.push_back({.region = {.id = RegionId(3), .start_key = "m"}});
  const SurveyResult result = Pass();
  EXPECT_EQ(result.unrouted_ranges, 2u);
  EXPECT_EQ(result.unrouted_start, "");
  EXPECT_EQ(result.unrouted_end, "c");
}

}  // namespace
}  // namespace rutile::node
