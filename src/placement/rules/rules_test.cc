#include <fmt/format.h>
#include <gmock/gmock.h>

#include <algorithm>
#include <map>
#include <tuple>

#include "base/hex.h"
#include "base/random.h"
#include "codec/keys.h"
#include "placement/command_limits.h"
#include "placement/rules/rule_change.h"
#include "placement/rules/rule_compiler.h"
#include "placement/state_machine.h"

namespace rutile::placement {
namespace {

class RulesTest : public ::testing::Test, public store::ApplyBatch {
 public:
  engine::WriteBatch& changes() override { return changes_; }
  Result<std::optional<std::string>> Get(engine::ColumnFamily, std::string_view) override {
    return Status(Code::kInternal, "placement reads from memory");
  }

 protected:
  using Role = ReplicaRule::Role;
  using Op = LabelConstraint::Op;

  void SetUp() override { Execute(SetReplicas{3}); }

  static Rule NewRule(const std::string& group, const std::string& id, const KeyRange& range,
                      std::size_t count, Role role = Role::kVoter) {
    return {.group = group, .id = id, .range = range, .replicas = {.role = role, .count = count}};
  }
  std::string Execute(const Command& command) {
    const std::string bytes = EncodeCommand(command);
    EXPECT_EQ(CheckProposal(*machine_.View(), bytes).message(), "");
    return std::get<store::CommandResult>(machine_.Apply({}, bytes, *this).value()).payload;
  }
  // Returns the reason for a rejection, or an empty string.
  std::string Change(const RulePatch& patch) {
    const Result<ChangeRules> change = PrepareRuleChange(*machine_.View(), replicas(), patch);
    if (!change.ok()) return std::string(change.status().message());
    return change.value().patch.empty() || Execute(change.value()) == "1" ? "" : "conflict";
  }
  std::uint64_t replicas() const { return machine_.View()->replicas; }
  const RuleSet& rules() const { return RuleSet::Of(*machine_.View()); }
  std::shared_ptr<const PolicyMap> Compiled() const {
    return PoliciesOf(*machine_.View(), replicas());
  }
  Policy PolicyAt(const std::string& key) const {
    return Compiled()->policies[Compiled()->Find(key).policy];
  }
  std::map<std::string, std::string> Records() const {
    std::map<std::string, std::string> records;
    for (const engine::WriteBatch::Change& change : changes_.changes()) {
      const std::string name = change.key.substr(codec::PlacementKey("").size());
      records[name] = change.value;
      if (change.kind != engine::WriteBatch::Kind::kPut || name == "replicas") records.erase(name);
    }
    return records;
  }

  // Applies the overrides in the obvious way, from the first rule to the last.
  static Policy ExpectedPolicy(const RuleSet& set, const std::string& key) {
    std::vector<const Rule*> all = set.RulesOverlapping({}), kept;
    std::ranges::sort(all, {}, [&set](const Rule* rule) {
      return std::tuple(set.Group(rule->group).index, rule->group, rule->index, rule->id);
    });
    for (const Rule* rule : all) {
      if (!rule->range.Contains(key)) continue;
      std::erase_if(kept, [&](const Rule* earlier) {
        return earlier->group == rule->group ? rule->overrides : set.Group(rule->group).overrides;
      });
      kept.push_back(rule);
    }
    Policy policy;
    for (const Rule* rule : kept) {
      policy.push_back(
          {.role = rule->replicas.role, .count = rule->Count(3), .location_labels = {"zone"}});
    }
    return policy;
  }

  StateMachine machine_;
  engine::WriteBatch changes_;
};

TEST_F(RulesTest, ConstraintsCompareValuesExactlyAndSomeLabelsReserveAStore) {
  const auto matches = [](Op op, const Labels& labels) {
    return WithLowercaseKeys({.constraints = {{"Disk", op, {"ssd"}}}}).Matches(labels);
  };
  EXPECT_TRUE(matches(Op::kIn, {{"disk", "ssd"}}));
  EXPECT_FALSE(matches(Op::kIn, {{"disk", "SSD"}}));
  EXPECT_TRUE(matches(Op::kNotIn, {}));
  EXPECT_FALSE(matches(Op::kNotIn, {{"disk", "ssd"}}));
  EXPECT_TRUE(matches(Op::kExists, {{"disk", "hdd"}}));
  EXPECT_FALSE(matches(Op::kNotExists, {{"disk", "hdd"}}));
  for (const char* key : {"engine", "exclusive", "$team"}) {
    EXPECT_FALSE(ReplicaRule().Matches({{key, "x"}}));
    EXPECT_TRUE((ReplicaRule{.constraints = {{key, Op::kExists}}}.Matches({{key, "x"}})));
  }
}

TEST_F(RulesTest, RandomPatchesAreCheckedCompiledAndStoredLikeASimpleModel) {
  SeededRandom random(1);
  const auto letter = [&random](std::uint64_t count) {
    return std::string(1, static_cast<char>('a' + random.Below(count)));
  };
  int rejected = 0;
  for (int step = 0; step < 1000; ++step) {
    const auto role = static_cast<Role>(random.Below(4));
    Rule rule = NewRule(letter(4), letter(4), {letter(6), letter(6)},
                        role == Role::kLeader ? 1 : 1 + random.Below(4), role);
    if (rule.range.empty()) rule.range.upper.clear();
    rule.index = static_cast<std::int64_t>(random.Below(3)) - 1;
    rule.overrides = random.Below(4) == 0;
    RulePatch patch;
    switch (random.Below(8)) {
      case 0: patch.cleared_groups = {rule.group}; break;
      case 1: patch.deleted_rules = {{rule.group, rule.id}}; break;
      case 2: patch.groups = {{rule.group, rule.index, !rule.overrides}}; break;
      default: patch.rules = {rule};
    }
    // A change checks only the keys that it affects, but must agree with a check of all keys.
    RuleSet after = rules();
    after.Apply(patch, nullptr);
    const bool is_valid = CheckRuleCoverage(after, 3, {}).ok();
    ASSERT_EQ(Change(patch).empty(), is_valid) << step;
    rejected += is_valid ? 0 : 1;
    for (const char* key : {"", "a", "b", "bb", "c", "d", "e", "f"}) {
      ASSERT_EQ(PolicyAt(key), ExpectedPolicy(rules(), key)) << step << " " << key;
    }
  }
  EXPECT_GT(rejected, 50);
  RuleSet loaded;
  for (const auto& [name, value] : Records()) ASSERT_TRUE(loaded.Load(name, value)) << name;
  EXPECT_EQ(loaded.bytes(), rules().bytes());
  EXPECT_EQ(loaded.revision(), rules().revision());
  EXPECT_EQ(loaded.Policies(3)->policies, Compiled()->policies);
}

TEST_F(RulesTest, ASearchByKeysFindsWhatAScanFinds) {
  SeededRandom random(1);
  const auto new_range = [&random] {
    const std::string lower = fmt::format("{:b}", random.Below(64));
    const std::string upper = fmt::format("{:b}", random.Below(64));
    return KeyRange{lower, lower < upper ? upper : lower + "1"};
  };
  RuleSet set;
  for (int step = 0; step < 2000; ++step) {
    set.Apply({.deleted_rules = {{"g", std::to_string(random.Below(400))}},
               .rules = {NewRule("g", std::to_string(random.Below(400)), new_range(), 1)}},
              nullptr);
    if (step % 10 != 0) continue;
    const KeyRange range = new_range();
    std::vector<const Rule*> expected = set.RulesOverlapping({});
    std::erase_if(expected, [&](const Rule* rule) { return range.Intersect(rule->range).empty(); });
    ASSERT_EQ(set.RulesOverlapping(range), expected) << step;
  }
}

TEST_F(RulesTest, FailureDomainsComeFromAllRulesInUse) {
  using Hierarchies = std::vector<FailureDomains::Hierarchy>;
  // Replaces all rules with one for each of `counts`, on nodes with their own value of `key`.
  const auto divide = [&](const std::string& key, const std::vector<std::size_t>& counts,
                          const std::vector<std::string>& location_labels) {
    RulePatch patch{.cleared_groups = {"pd"}};
    for (const std::size_t count : counts) {
      const std::string id = std::to_string(patch.rules.size());
      ReplicaRule& rule = patch.rules.emplace_back(NewRule("pd", id, {}, count)).replicas;
      rule.constraints = {{.key = key, .values = {id}}};
      rule.location_labels = location_labels;
    }
    RuleSet rules;
    rules.Apply(patch, nullptr);
    return rules.Policies(3)->domains;
  };
  EXPECT_EQ(divide("dc", {1, 1, 1}, {"DC"}).hierarchies, (Hierarchies{{"zone"}, {"dc"}}));
  EXPECT_EQ(divide("hall", {2, 2, 1}, {"rack"}).hierarchies,
            (Hierarchies{{"zone"}, {"hall", "rack"}}));
  EXPECT_EQ(divide("az", {2, 1}, {"host"}).hierarchies, (Hierarchies{{"zone"}, {"az", "host"}}));
  const FailureDomains hardware = divide("disk", {2, 1}, {"zone", "host"});
  EXPECT_EQ(hardware.hierarchies, (Hierarchies{{"zone", "host"}}));
  EXPECT_THAT(hardware.constrained_labels, ::testing::ElementsAre("disk"));

  Rule table = NewRule("x", "1", {"a", "b"}, 2), learner = NewRule("x", "2", {}, 1, Role::kLearner);
  table.replicas.location_labels = {"region"};
  learner.replicas.location_labels = {"shelf"};
  ASSERT_EQ(Change({.rules = {table, learner}}), "");
  EXPECT_EQ(PoliciesOf(*machine_.View(), 3)->domains.hierarchies,
            (Hierarchies{{"zone"}, {"region"}}));
}

TEST_F(RulesTest, TheDefaultRuleAndTheReplicationFactorAreOneSetting) {
  Rule base = DefaultRule();
  base.replicas = {.count = 5, .location_labels = {"Region", "rack"}};
  ASSERT_EQ(Change({.rules = {base, NewRule("x", "1", {"a", "b"}, 5, Role::kLearner)}}), "");
  EXPECT_EQ(replicas(), 5U);
  EXPECT_THAT(PolicyAt("a")[1].location_labels, ::testing::ElementsAre("region", "rack"));
  Execute(SetReplicas{6});
  EXPECT_EQ(PolicyAt("")[0].count, 6U);
  EXPECT_FALSE(CheckProposal(*machine_.View(), EncodeCommand(SetReplicas{7})).ok());
  EXPECT_THAT(Change({.cleared_groups = {"pd"}}), ::testing::HasSubstr("no rule for range {, 61}"));
  ASSERT_EQ(Change({.cleared_groups = {"pd"}, .rules = {NewRule("x", "2", {}, 2)}}), "");
  EXPECT_EQ(PolicyAt("")[0].count, 2U);
  EXPECT_FALSE(CheckProposal(*machine_.View(), EncodeCommand(SetReplicas{3})).ok());
}

TEST_F(RulesTest, AChangeFromAStaleViewHasNoEffect) {
  ChangeRules change = PrepareRuleChange(*machine_.View(), 3, {.groups = {{"a", 1}}}).value();
  change.put = {.key = "k", .expected = "other", .value = "v"};
  EXPECT_EQ(Execute(change), "0");
  change.put->expected.reset();
  ASSERT_EQ(Change({.groups = {{"b", 1}}}), "");
  EXPECT_EQ(Execute(change), "0");
  EXPECT_EQ(rules().Group("a").index, 0);
  EXPECT_EQ(machine_.View()->etcd.Find("k"), nullptr);
}

TEST_F(RulesTest, AttributesAddBoundariesAndTheHighestIndexWins) {
  ASSERT_EQ(Change({.label_rules = {{"table", 2, {{"merge_option", "deny"}}, {{"a", "d"}}},
                                    {"part", 3, {{"merge_option", "allow"}}, {{"b", "c"}}},
                                    {"other", 9, {{"owner", "deny"}}, {{"c", "e"}}},
                                    {"pause", 0, {{"schedule", "deny"}}, {{"f", ""}}}}}),
            "");
  std::string text;
  const auto map = Compiled();
  for (const PolicyMap::Range& range : map->ranges) {
    text +=
        fmt::format("{}:{:d}{:d} ", range.start_key, range.denies_merge, range.denies_scheduling);
  }
  EXPECT_EQ(text, ":00 a:10 b:00 c:10 d:00 e:00 f:01 ");
}

TEST_F(RulesTest, ATableOf8192PartitionsFitsIntoOneCommandAndLaterChangesStaySmall) {
  RulePatch patch{.groups = {{"TiDB_DDL_100000", 40, true}}};
  for (int i = 0; i < 8192 * 5; ++i) {
    const KeyRange range{fmt::format("{:018}", i / 5), fmt::format("{:018}", i / 5 + 1)};
    patch.rules.push_back(
        NewRule("TiDB_DDL_100000", fmt::format("partition_rule_{:06}_{}", i / 5, i % 5), range, 1));
    patch.rules.back().replicas.constraints = {
        {"region", Op::kIn, {fmt::format("us-east-{}", i % 5)}}};
  }
  ASSERT_EQ(Change(patch), "");
  EXPECT_EQ(Compiled()->ranges.size(), 8194U);
  EXPECT_EQ(Compiled()->policies.size(), 2U);
  const std::size_t written = changes_.changes().size();
  ASSERT_EQ(Change({.rules = {NewRule("TiDB_DDL_100000", "more", {"a", "b"}, 1)}}), "");
  EXPECT_EQ(changes_.changes().size(), written + 2);
}

TEST_F(RulesTest, TheTotalSizeIsLimitedEvenIfTheCommandIsSmall) {
  RulePatch patch;
  for (int i = 0; i < 1200; ++i) {
    patch.rules.push_back(NewRule("g", std::to_string(i), {}, 1));
    patch.rules.back().replicas.constraints = {{std::string(60'000, 'k')}};
  }
  EXPECT_THAT(Change(patch), ::testing::HasSubstr("exceed their limit"));
  EXPECT_FALSE(
      CheckProposal(State(), EncodeCommand(ChangeRules{.patch = EncodeRulePatch(patch)})).ok());
}

TEST_F(RulesTest, CommandsAndRecordsHaveGoldenBytes) {
  const ReplicaRule learners{Role::kLearner, 2, {{"k", Op::kNotIn, {"v"}}}, {"z"}, "z"};
  const RulePatch patch{.cleared_groups = {"c"},
                        .deleted_rules = {{"d", "e"}},
                        .groups = {{"g", 40, true}},
                        .rules = {{"g", "r", 1, false, {"a", "b"}, learners}},
                        .deleted_label_rules = {"l"},
                        .label_rules = {{"m", 2, {{"k", "v"}}, {{"a", ""}}}}};
  const std::string wanted = "030201016b0101017601017a017a", label = "016d0201016b017601016100";
  const ChangeRules change{.patch = EncodeRulePatch(patch), .replicas = 5};
  EXPECT_EQ(ToHex(EncodeCommand(change)), "12003c0101630101640165010167280103016704016101620e" +
                                              wanted + "010001720100010201016c01" + label + "0500");
  EXPECT_EQ(ClusterVersionFor(EncodeCommand(change)), 7U);
  EXPECT_EQ(DecodeRulePatch(change.patch).value(), patch);
  Execute(change);
  std::map<std::string, std::string> records = Records();
  for (auto& [name, value] : records) value = ToHex(value);
  const std::map<std::string, std::string> expected = {
      {"rules/revision", "01"},
      {"rules/group/g", "01672801"},
      {"rules/label/m", label},
      {"rules/rule/\1g\1r", "01670172010001610162" + wanted},
      {"rules/rule/\2pd\7default", "0270640764656661756c740000000000000001047a6f6e6500"}};
  EXPECT_EQ(records, expected);
}

}  // namespace
}  // namespace rutile::placement
