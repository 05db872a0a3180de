#include "sim/checkers/layout_checker.h"

#include <gtest/gtest.h>

namespace rutile::sim {
namespace {

// Each node has one letter for its zone, and one for its replica: leader, follower, "o" for a
// learner, or "-".
std::string JudgeLayout(const std::string& zones, const std::string& replicas,
                        const RuleBundle& bundle, RegionId id = store::kFirstUserRegion) {
  LayoutChecker::Options options{.bundles = {{1, bundle}}};
  LedRegion led{.region = {.id = id}, .leader = replicas.find('l')};
  for (std::size_t i = 0; i < zones.size(); ++i) {
    options.nodes[i]["zone"] = zones.substr(i, 1);
    if (replicas[i] == '-') continue;
    led.region.peers.push_back(
        {PeerId(i + 1), StoreId(i + 1),
         replicas[i] == 'o' ? store::PeerRole::kLearner : store::PeerRole::kVoter});
  }
  return LayoutChecker(options).Check(led);
}

TEST(LayoutChecker, RequiresZoneSurvivalOnlyWhereItIsPossible) {
  const RuleBundle five{.rules = {{.count = 5}}};
  const std::string at_risk = "needlessly depends on the zone 'a'";
  EXPECT_EQ(JudgeLayout("aaabcb", "lffff-", five), at_risk);
  EXPECT_EQ(JudgeLayout("aaabcb", "lf-fff", five), "");
  EXPECT_EQ(JudgeLayout("aaabca", "lffff-", five), "");
  EXPECT_EQ(JudgeLayout("aaabca", "lffffo", five, store::kPlacementRegion), at_risk);
}

TEST(LayoutChecker, RequiresOfSeveralRulesOnlyWhatTheSchedulerGuarantees) {
  RuleBundle several{.rules = {{.count = 1}, {.count = 2}}};
  EXPECT_NE(JudgeLayout("aaabc", "lff--", {.rules = {{.count = 3}}}), "");
  EXPECT_EQ(JudgeLayout("aaabc", "lff--", several), "");
  EXPECT_NE(JudgeLayout("aaabc", "lf-f-", several), "");

  LayoutChecker::Options options;
  for (std::size_t i = 0; i < 5; ++i) options.nodes[i]["zone"] = "a";
  for (const bool is_guaranteed : {true, false}) {
    several.rules.push_back({.role = placement::ReplicaRule::Role::kLearner, .count = 1});
    options.bundles[1] = several;
    EXPECT_EQ(LayoutChecker(options).AreRulesGuaranteed(), is_guaranteed);
  }
}

TEST(LayoutChecker, ChecksRolesCountsAndBoundaries) {
  using Role = placement::ReplicaRule::Role;
  RuleBundle bundle{
      .rules = {
          {.count = 2},
          {.role = Role::kLeader, .count = 1, .constraints = {{.key = "zone", .values = {"b"}}}},
          {.role = Role::kLearner, .count = 1}}};
  EXPECT_EQ(JudgeLayout("abcde", "flfo-", bundle), "");
  for (const char* replicas : {"lffo-", "flf--", "flffo", "flfoo", "fl-o-"}) {
    EXPECT_EQ(JudgeLayout("abcde", replicas, bundle), "does not follow its rules") << replicas;
  }
  bundle.range.upper = "m";
  EXPECT_EQ(JudgeLayout("abcde", "flfo-", bundle), "spans the boundary of a rule");
}

TEST(LayoutChecker, ChecksTheIsolationLevelIfItCanBeMet) {
  const RuleBundle apart{
      .rules = {{.count = 2, .location_labels = {"zone"}, .isolation_level = "zone"}}};
  EXPECT_EQ(JudgeLayout("aab", "lf-", apart), "does not follow its rules");
  EXPECT_EQ(JudgeLayout("aab", "l-f", apart), "");
  EXPECT_EQ(JudgeLayout("aaa", "lf-", apart), "");
}

}  // namespace
}  // namespace rutile::sim
