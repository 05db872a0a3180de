#include <gtest/gtest.h>

#include <algorithm>
#include <string>
#include <string_view>

#include "base/random.h"
#include "schedule/plan/planner.h"

namespace rutile::schedule {
namespace {

// Plans for one region, which starts on the first stores. Each letter is the zone of one store.
class Rules : public ::testing::Test {
 protected:
  using Rule = placement::ReplicaRule;
  using Role = Rule::Role;
  using StoreState = ClusterView::Store::State;

  static Rule In(std::string_view zones, std::size_t count, Role role = Role::kVoter) {
    Rule rule{.role = role, .count = count, .location_labels = {"zone"}};
    if (!zones.empty()) rule.constraints.push_back({.key = "zone"});
    for (const char zone : zones) rule.constraints.back().values.emplace_back(1, zone);
    return rule;
  }

  void Start(std::string_view zones, std::size_t voters, const placement::Policy& policy) {
    zones_ = zones;
    view_ = {.regions = {{}}, .policies = {policy}, .rules_own_learners = true};
    for (const char zone : zones) {
      view_.stores.push_back({.capacity_mib = 1000, .free_mib = 900});
      if (zone != '?') view_.stores.back().labels["zone"] = std::string(1, zone);
    }
    while (region().voters < voters) region() = After(region(), {.to = region().voters});
  }

  // Returns the zones of the voters, and after a plus sign those of the learners.
  std::string Settle() {
    for (int step = 0; step < 100; ++step) {
      Planner planner(view_, {});
      std::vector<Operator> ops = planner.Repair();
      if (ops.empty()) ops = planner.Spread();
      if (ops.empty()) ops = planner.Scatter();
      if (ops.empty()) ops = planner.BalanceLeaders();
      if (ops.empty())
        return ZonesOf(region().voter_stores()) + (region().count > region().voters ? "+" : "") +
               ZonesOf(region().learner_stores());
      region() = After(region(), ops.front());
    }
    ADD_FAILURE() << "the moves do not end";
    return {};
  }

  std::string ZonesOf(std::span<const ClusterView::StoreIndex> stores) const {
    std::string zones;
    for (const ClusterView::StoreIndex store : stores) zones += zones_[store];
    std::ranges::sort(zones);
    return zones;
  }

  // Tries all assignments of the stores from `next` on. `taken` has the zones of each rule.
  std::size_t MaxFilled(std::size_t next, std::vector<std::string>& taken) const {
    if (next == zones_.size()) return 0;
    std::size_t best = MaxFilled(next + 1, taken);
    for (std::size_t i = 0; i < taken.size(); ++i) {
      const Rule& rule = view_.policies[0][i];
      if (taken[i].size() == rule.count || !rule.Matches(view_.stores[next].labels)) continue;
      if (!rule.isolation_level.empty() && std::ranges::count(taken[i], zones_[next]) > 0) continue;
      taken[i] += zones_[next];
      best = std::max(best, 1 + MaxFilled(next + 1, taken));
      taken[i].pop_back();
    }
    return best;
  }

  ClusterView::Region& region() { return view_.regions.front(); }
  char LeaderZone() { return zones_[region().leader_store()]; }

  std::string zones_;
  ClusterView view_;
};

TEST_F(Rules, FiveVotersLeaveNoMajorityInOneZone) {
  Start("aaabcb", 5, {In("", 5)});
  EXPECT_EQ(Settle(), "aabbc");
}

TEST_F(Rules, AStoreWithoutALabelRanksBetweenANewZoneAndAUsedOne) {
  Start("aab?", 3, {In("", 3)});
  EXPECT_EQ(Settle(), "?ab");
  Start("a?b?c", 3, {In("", 3)});
  EXPECT_EQ(Settle(), "abc");
}

TEST_F(Rules, AReplicaMakesWayIfTheBestLayoutIsTwoMovesAway) {
  Start("accba", 3, {In("", 3), In("ab", 1, Role::kLearner)});
  region() = After(region(), {.kind = Operator::Kind::kAddLearner, .to = 3});
  EXPECT_EQ(Settle(), "abc+a");

  Start("abcd", 1, {In("ab", 1), In("a", 1, Role::kLearner), In("bc", 1, Role::kLearner)});
  region() = After(region(), {.kind = Operator::Kind::kAddLearner, .to = 1});
  EXPECT_EQ(Settle(), "b+ac");
}

TEST_F(Rules, TheFirstLabeledStoresAttractNothing) {
  Start("????ab", 3, {In("", 3)});
  EXPECT_EQ(Settle(), "???");
}

TEST_F(Rules, AWiderDomainComesFirst) {
  Start("abca", 3, {{.count = 3, .location_labels = {"region", "zone"}}});
  for (ClusterView::Store& store : view_.stores) store.labels["region"] = "east";
  view_.stores[3].labels["region"] = "west";
  Settle();
  EXPECT_TRUE(region().IsOn(3));
}

TEST_F(Rules, AVoterReturnsAfterAnOutageAndAnIsolationLevelKeepsItThere) {
  Start("abca", 3, {In("", 3)});
  view_.stores[2].state = StoreState::kDown;
  EXPECT_EQ(Settle(), "aab");
  view_.stores[2].state = StoreState::kUp;
  EXPECT_EQ(Settle(), "abc");
  view_.policies[0][0].isolation_level = "zone";
  view_.stores[2].state = StoreState::kDown;
  EXPECT_EQ(Settle(), "abc");
}

TEST_F(Rules, VotersOfDifferentRulesAreSpreadTogether) {
  Start("baac", 3, {In("a", 1, Role::kLeader), In("", 2)});
  EXPECT_EQ(Settle(), "abc");
  EXPECT_EQ(LeaderZone(), 'a');
  view_.stores[region().leader_store()].has_unhealthy_disk = true;
  Settle();
  EXPECT_NE(LeaderZone(), 'a');
}

TEST_F(Rules, AFollowerGivesUpTheLeadership) {
  Start("abc", 3, {In("", 2), In("a", 1, Role::kFollower)});
  Settle();
  EXPECT_NE(LeaderZone(), 'a');
}

TEST_F(Rules, ALooseRuleGivesUpTheStoreThatAStrictOneNeeds) {
  Start("abcd", 3, {In("", 3), In("a", 1, Role::kLearner)});
  EXPECT_EQ(Settle(), "bcd+a");
  view_.policies[0].pop_back();
  view_.rules_own_learners = false;
  EXPECT_EQ(Settle(), "bcd+a");
  view_.rules_own_learners = true;
  EXPECT_EQ(Settle(), "bcd");
}

TEST_F(Rules, ALearnerTradesRolesWithAVoterThatSharesAZone) {
  Start("aabc", 3, {In("", 3), In("", 1, Role::kLearner)});
  EXPECT_EQ(Settle(), "abc+a");
}

TEST_F(Rules, AnUnsatisfiableRuleRemovesNoReplica) {
  Start("aaab", 3, {In("b", 2)});
  EXPECT_EQ(Settle(), "aab");
  Start("aaab", 3, {In("c", 1)});
  view_.stores[2].state = StoreState::kDown;
  EXPECT_EQ(Settle(), "aaa");
}

TEST_F(Rules, ARegionThatSpansRulesIsOnlyRepaired) {
  Start("aaabb", 3, {In("b", 2)});
  region().spans_rules = true;
  EXPECT_EQ(Settle(), "aaa");
  view_.stores[2].state = StoreState::kDown;
  EXPECT_EQ(Settle(), "aab");
}

TEST_F(Rules, AReservedStoreServesOnlyRulesThatNameItsLabel) {
  Start("aabcc", 3, {In("", 3)});
  view_.stores[3].labels["exclusive"] = "restore";
  EXPECT_EQ(Settle(), "abc");
  EXPECT_FALSE(region().IsOn(3));
}

TEST_F(Rules, RandomRulesAreSatisfiedIfAnExhaustiveSearchCanSatisfyThem) {
  for (std::uint64_t seed = 0; seed < 3000; ++seed) {
    SCOPED_TRACE(seed);
    SeededRandom random(seed);
    const auto letters = [&](std::size_t count) {
      std::string text;
      while (text.size() < count) text += "abcd"[random.Below(4)];
      return text;
    };
    placement::Policy policy(1 + random.Below(3));
    std::size_t wanted = 0;
    for (Rule& rule : policy) {
      const std::string zones = letters(random.Below(4));
      rule = In(zones, 1 + random.Below(3));
      if (wanted > 0) rule.role = random.OneIn(2) ? Role::kFollower : Role::kLearner;
      if (random.OneIn(3)) rule.isolation_level = "zone";
      wanted += rule.count;
    }
    Start(letters(3 + random.Below(6)), 3, policy);
    region().scatter = static_cast<std::uint16_t>(seed % 4);
    Settle();
    std::vector<std::string> taken(policy.size());
    const bool is_satisfiable = MaxFilled(0, taken) == wanted;
    const Fitter fitter(view_);
    ASSERT_EQ(fitter.DemandOf(0).IsSatisfiable(), is_satisfiable);
    if (is_satisfiable) {
      const Fit fit = fitter.Score(region());
      EXPECT_EQ(fit.voters + fit.learners, wanted) << zones_ << " " << Settle();
      EXPECT_EQ(region().count, wanted);
    } else {
      EXPECT_GE(region().voters, 3);
    }
  }
}

}  // namespace
}  // namespace rutile::schedule
