#include "recovery/plan.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <set>

#include "base/random.h"

namespace rutile::recovery {
namespace {

using store::Region;
using ::testing::ElementsAre;
using ::testing::IsEmpty;

// The peer of region R on store S has the id 100 R + S.
PeerId PeerOf(std::uint64_t region, std::uint64_t store) { return PeerId(100 * region + store); }

Region MakeRegion(std::uint64_t id, const KeyRange& keys, std::uint64_t version,
                  const std::vector<std::uint64_t>& stores) {
  Region region{.id = RegionId(id),
                .start_key = keys.lower,
                .end_key = keys.upper,
                .epoch = {.conf_version = 1, .version = version}};
  for (const std::uint64_t store : stores) {
    region.peers.push_back({.id = PeerOf(id, store), .store = StoreId(store)});
  }
  return region;
}

ReplicaState MakeReplica(const Region& region, std::uint64_t store, std::uint64_t index) {
  ReplicaState replica{.region = region,
                       .self = PeerOf(region.id.value(), store),
                       .last = {Term(2), Index(index)},
                       .committed = Index(index),
                       .applied = Index(index)};
  for (const store::Peer& peer : region.peers) replica.voters.push_back(peer.id);
  return replica;
}

// Stores 1 and 2 survive, and placement has a quorum on them.
class PlanTest : public ::testing::Test {
 protected:
  PlanTest() {
    for (const std::uint64_t store : {1U, 2U}) {
      surveys_.push_back({.store = StoreId(store)});
      Add(store, MakeRegion(1, {}, 1, {1, 2, 3}));
    }
  }
  ReplicaState& Add(std::uint64_t store, const Region& region, std::uint64_t index = 10) {
    return surveys_[store - 1].replicas.emplace_back(MakeReplica(region, store, index));
  }
  Plan Make(CatchUpPolicy policy = CatchUpPolicy::kWait) {
    return MakePlan(surveys_, policy).value();
  }

  std::vector<NodeSurvey> surveys_;
};

TEST_F(PlanTest, ARegionWithAQuorumIsNotTouched) {
  Add(1, MakeRegion(2, {}, 1, {1, 2, 3}));
  EXPECT_TRUE(Make().empty());  // The voter on store 2 will be created.
  surveys_[1].has_lost_tombstones = true;
  EXPECT_EQ(Make().recovered.size(), 1U);
  surveys_[1].has_lost_tombstones = false;
  surveys_[1].tombstones.push_back({.peer = PeerOf(2, 2), .last = {.id = RegionId(2)}});
  EXPECT_EQ(Make().recovered.size(), 1U);
}

TEST_F(PlanTest, TheLaterTermWinsAndItsLogIsAppliedFirst) {
  const Region region = MakeRegion(2, {}, 1, {1, 2, 3, 4, 5});
  Add(1, region).last = {Term(2), Index(20)};
  Add(2, region).last = {Term(3), Index(12)};
  const Plan plan = Make();
  ASSERT_EQ(plan.replays.size(), 1U);
  EXPECT_EQ(plan.replays[0].store, StoreId(2));
  ASSERT_EQ(plan.recovered.size(), 1U);
  EXPECT_EQ(plan.recovered[0].last, (LogId{Term(3), Index(12)}));
  EXPECT_EQ(plan.replacements.size(), 2U);
  EXPECT_THAT(Make(CatchUpPolicy::kTimedOut).replays, IsEmpty());
}

TEST_F(PlanTest, AJointConfigurationInTheLogNeedsBothMajorities) {
  for (const std::uint64_t store : {1U, 2U}) {
    ReplicaState& replica = Add(store, MakeRegion(2, {}, 1, {1, 2, 3}));
    replica.outgoing = std::exchange(replica.voters, {PeerOf(2, 1), PeerOf(2, 3), PeerOf(2, 4)});
  }
  EXPECT_EQ(Make().recovered.size(), 1U);
}

TEST_F(PlanTest, AnImpairedVoterMakesAQuorumOnlyWithALogThatHasItsLostEntries) {
  const LogId last = Add(1, MakeRegion(2, {}, 1, {1, 2, 3})).last;
  ReplicaState& impaired = Add(2, MakeRegion(2, {}, 1, {1, 2, 3}));
  impaired.is_impaired = true;
  impaired.last = {};
  EXPECT_EQ(Make().recovered.size(), 1U) << "a replica of an earlier release does not vote";
  impaired.impaired_until = LogId{last.term, last.index.Next()};
  EXPECT_EQ(Make().recovered.size(), 1U);
  impaired.impaired_until = last;
  EXPECT_THAT(Make().recovered, IsEmpty());
}

TEST_F(PlanTest, ALearnerIsRecovered) {
  Add(1, MakeRegion(2, {}, 1, {1, 3, 4, 5})).voters = {PeerOf(2, 3), PeerOf(2, 4), PeerOf(2, 5)};
  const Plan plan = Make();
  EXPECT_EQ(plan.recovered.size(), 1U);
  EXPECT_THAT(plan.lost, IsEmpty());
}

TEST_F(PlanTest, AStaleReplicaKeepsOnlyKeysWithoutANewerCopy) {
  Add(1, MakeRegion(2, {}, 1, {1, 3, 4}));
  Add(2, MakeRegion(7, {"f", "m"}, 3, {2, 3, 4}));
  surveys_[1].routes.push_back({.region = MakeRegion(2, {"m", ""}, 9, {3, 4, 5})});
  const Plan plan = Make();
  ASSERT_EQ(plan.replacements.size(), 2U);
  EXPECT_THAT(plan.replacements[1].kept, ElementsAre(KeyRange{"", "f"}, KeyRange{"m", ""}));
  ASSERT_EQ(plan.recovered.size(), 3U);
  EXPECT_FALSE(plan.recovered[1].is_stale);
  EXPECT_TRUE(plan.recovered[2].is_stale);
  EXPECT_GT(plan.version, 9U);
}

TEST_F(PlanTest, RangesWithoutAReplicaAreNamedByTheirRoutes) {
  Add(1, MakeRegion(2, {"m", ""}, 3, {1}));
  surveys_[0].routes.push_back({.region = MakeRegion(7, {"f", "m"}, 3, {3, 4, 5})});
  EXPECT_THAT(Make().lost,
              ElementsAre(LostRange{RegionId(), {"", "f"}}, LostRange{RegionId(7), {"f", "m"}}));
}

TEST_F(PlanTest, AMergeSourceWhoseTargetIsLostIsReplacedDespiteItsQuorum) {
  Region source = MakeRegion(7, {"", "m"}, 2, {1, 2, 3});
  source.pending_merge =
      store::PendingMerge{.target = RegionId(2), .epoch = {.conf_version = 1, .version = 2}};
  Add(1, source);
  Add(2, source);
  EXPECT_EQ(Make().replacements.size(), 2U);
  Add(1, MakeRegion(2, {"m", ""}, 2, {1, 2, 3}));
  EXPECT_TRUE(Make().empty());
}

TEST_F(PlanTest, ALaggingLiveRegionBlocksTheRemovalOfANewerReplica) {
  Add(1, MakeRegion(2, {}, 1, {1, 2, 3}));
  Add(2, MakeRegion(7, {"", "m"}, 2, {2, 3, 4}));
  EXPECT_NE(Make().blocked, "");
  // Region 2 has no leader and does not catch up, so it is replaced after the timeout.
  const Plan plan = Make(CatchUpPolicy::kTimedOut);
  EXPECT_EQ(plan.blocked, "");
  EXPECT_EQ(plan.recovered.size(), 2U);
}

TEST_F(PlanTest, ARegionThatAnEarlierReleaseLeftBehindANewerRouteIsReplaced) {
  Add(1, MakeRegion(2, {}, 1, {1})).is_leader = true;
  EXPECT_TRUE(Make().empty());
  surveys_[1].routes.push_back({.region = MakeRegion(7, {"", "m"}, 2, {1, 3, 4})});
  EXPECT_EQ(Make().recovered.size(), 1U);
}

TEST_F(PlanTest, PlacementSkipsIdsAndTimestampsThatMayHaveBeenGranted) {
  surveys_.pop_back();
  surveys_[0].clock_ms = 5000;
  Add(1, MakeRegion(9'000'000, {}, 1, {1}));
  const Plan plan = Make();
  ASSERT_TRUE(plan.placement);
  EXPECT_GT(plan.min_next_id, PeerOf(9'000'000, 1).value() + 1'000'000);
  EXPECT_GT(plan.min_timestamp_ms, 5000U + 3000);
  surveys_[0].replicas.clear();
  EXPECT_EQ(MakePlan(surveys_, CatchUpPolicy::kWait).status().code(), Code::kFailedPrecondition);
}

TEST_F(PlanTest, ARangeIsServedOnlyIfEverySurvivorsRouteLeadsToAProbedLeader) {
  const Region region = MakeRegion(2, {}, 4, {1});
  Add(1, region).serves = true;
  surveys_[0].routes = {{.region = region, .leader = StoreId(1)}};
  surveys_[1].routes = {{.region = MakeRegion(2, {}, 5, {3}), .leader = StoreId(3)}};
  EXPECT_THAT(FindServedRanges(surveys_), IsEmpty());
  surveys_[1].routes = surveys_[0].routes;
  EXPECT_THAT(FindServedRanges(surveys_), ElementsAre(KeyRange()));
  surveys_[0].replicas.back().serves = false;
  EXPECT_THAT(FindServedRanges(surveys_), IsEmpty());
}

// Generates a random history of splits, merges and replica moves over the keys "a" to "t". Each
// survivor has stopped at a random point in that history.
class History {
 public:
  static constexpr std::uint64_t kStores = 6;

  explicit History(std::uint64_t seed) : random_(seed) {
    std::vector<Region> regions = {MakeRegion(2, {}, 1, RandomStores())};
    for (std::uint64_t time = 0, end = 1 + random_.Below(30); time < end; ++time) {
      Change(&regions);
      states_.push_back(regions);
    }
  }

  std::vector<NodeSurvey> Survivors() {
    std::vector<NodeSurvey> surveys;
    for (std::uint64_t store = 1; store <= kStores; ++store) {
      if (store > 1 && random_.OneIn(2)) continue;
      NodeSurvey& survey = surveys.emplace_back(NodeSurvey{.store = StoreId(store)});
      survey.replicas.push_back(MakeReplica(MakeRegion(1, {}, 1, {1}), store, 1));
      const std::size_t time = random_.Below(states_.size());
      for (const Region& region : states_[time]) {
        survey.routes.push_back({.region = region});
        if (region.PeerOn(survey.store) == nullptr) continue;
        survey.replicas.push_back(MakeReplica(region, store, 1 + time));
      }
    }
    return surveys;
  }

 private:
  std::vector<std::uint64_t> RandomStores() {
    std::set<std::uint64_t> stores;
    while (stores.size() < 3) stores.insert(1 + random_.Below(kStores));
    return {stores.begin(), stores.end()};
  }

  void Change(std::vector<Region>* regions) {
    const auto at = regions->begin() + static_cast<std::ptrdiff_t>(random_.Below(regions->size()));
    const std::string key(1, static_cast<char>('a' + random_.Below(20)));
    if (random_.OneIn(4) && at + 1 != regions->end()) {
      at[1].start_key = at->start_key;
      at[1].epoch.version = std::max(at->epoch.version, at[1].epoch.version) + 1;
      regions->erase(at);
    } else if (at->Contains(key) && key != at->start_key) {
      const Region child =
          MakeRegion(++last_id_, {at->start_key, key}, ++at->epoch.version, RandomStores());
      at->start_key = key;
      regions->insert(at, child);
    } else {
      at->peers = MakeRegion(at->id.value(), {}, 0, RandomStores()).peers;
      ++at->epoch.conf_version;
    }
  }

  SeededRandom random_;
  std::uint64_t last_id_ = 2;
  std::vector<std::vector<Region>> states_;
};

// Updates the surveys as if the nodes had executed the plan.
void ApplyPlan(const Plan& plan, std::uint64_t* next_id, std::vector<NodeSurvey>* surveys) {
  const auto create = [&](NodeSurvey& survey, const KeyRange& keys) {
    const std::uint64_t store = survey.store.value();
    survey.replicas.push_back(
        MakeReplica(MakeRegion((*next_id)++, keys, plan.version, {store}), store, 1));
  };
  for (const Replacement& one : plan.replacements) {
    NodeSurvey& survey = *std::ranges::find(*surveys, one.store, &NodeSurvey::store);
    const auto old = std::ranges::find(survey.replicas, one.peer, &ReplicaState::self);
    ASSERT_NE(old, survey.replicas.end());
    survey.tombstones.push_back({.peer = one.peer, .last = old->region});
    survey.replicas.erase(old);
    for (const KeyRange& keys : one.kept) create(survey, keys);
  }
  for (const LostRange& range : plan.lost) create(surveys->front(), range.keys);
}

void CheckKey(const std::string& key, const Plan& plan, const std::vector<NodeSurvey>& surveys) {
  const auto has_key = [&](const auto& range) { return range.keys.Contains(key); };
  const auto recovered = std::ranges::find_if(plan.recovered, has_key);
  const auto lost = std::ranges::count_if(plan.lost, has_key);
  ASSERT_LE(std::ranges::count_if(plan.recovered, has_key) + lost, 1);
  std::uint64_t newest_replaced = 0, chosen = 0;
  bool is_kept = false;
  for (const NodeSurvey& survey : surveys) {
    for (const ReplicaState& replica : survey.replicas) {
      const Region& region = replica.region;
      if (region.id == store::kPlacementRegion || !region.Contains(key)) continue;
      ASSERT_GT(plan.version, region.epoch.version);
      if (std::ranges::count(plan.replacements, replica.self, &Replacement::peer) == 0) {
        is_kept = true;
        if (recovered == plan.recovered.end()) chosen = std::max(chosen, region.epoch.version);
        continue;
      }
      newest_replaced = std::max(newest_replaced, region.epoch.version);
      if (recovered != plan.recovered.end() && recovered->store == survey.store) {
        chosen = region.epoch.version;
      }
    }
  }
  // A key is lost only if no replaced replica has it, and the newest data is never deleted.
  ASSERT_TRUE(lost == 0 || newest_replaced == 0);
  ASSERT_TRUE(is_kept || lost == 1 || recovered != plan.recovered.end());
  if (plan.blocked.empty()) {
    ASSERT_GE(chosen, newest_replaced);
  }
}

TEST(PlanProperties, EveryKeyGetsItsNewestCopyAndASecondPlanIsEmpty) {
  const char* const scale = std::getenv("RUTILE_TEST_SCALE");
  const std::uint64_t seeds = 400 * (scale == nullptr ? 1 : std::strtoull(scale, nullptr, 10));
  std::uint64_t with_losses = 0, with_stale_copies = 0;
  for (std::uint64_t seed = 1; seed <= seeds; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    std::vector<NodeSurvey> surveys = History(seed).Survivors();
    const CatchUpPolicy policy = seed % 2 == 0 ? CatchUpPolicy::kWait : CatchUpPolicy::kTimedOut;
    const Plan plan = MakePlan(surveys, policy).value();
    for (char key = 'a' - 1; key <= 'u'; ++key) {
      ASSERT_NO_FATAL_FAILURE(CheckKey(std::string(1, key), plan, surveys)) << key;
    }
    with_losses += plan.lost.empty() ? 0U : 1U;
    with_stale_copies += std::ranges::any_of(plan.recovered, &RecoveredRange::is_stale) ? 1U : 0U;
    // A plan is not executed while replicas are catching up.
    if (!plan.blocked.empty() || !plan.unsettled.empty()) continue;
    std::uint64_t next_id = 1000;
    ASSERT_NO_FATAL_FAILURE(ApplyPlan(plan, &next_id, &surveys));
    ASSERT_TRUE(MakePlan(surveys, policy).value().empty());
  }
  EXPECT_GT(with_losses, seeds / 20);
  EXPECT_GT(with_stale_copies, seeds / 20);
}

}  // namespace
}  // namespace rutile::recovery
