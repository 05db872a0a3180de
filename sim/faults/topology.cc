#include "sim/faults/topology.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <utility>

#include "base/check.h"
#include "base/printable.h"
#include "codec/memcomparable.h"
#include "placement/rules/rule_change.h"
#include "placement/rules/rule_set.h"

namespace rutile::sim {
namespace {

std::string RuleGroupName(std::int64_t index) { return fmt::format("group-{}", index); }

placement::ReplicaRule DrawRule(Random& random, placement::ReplicaRule::Role role,
                                std::size_t count) {
  using Op = placement::LabelConstraint::Op;
  placement::ReplicaRule rule{.role = role, .count = count};
  const std::string zone = ZoneName(1 + random.Below(3));
  switch (random.Below(12)) {
    case 0:
    case 1: rule.constraints = {{"zone", Op::kIn, {zone}}}; break;
    case 2:
    case 3: rule.constraints = {{"zone", Op::kNotIn, {zone}}}; break;
    case 4: rule.constraints = {{"rack", Op::kIn, {"r1"}}}; break;
    case 5: rule.constraints = {{"ssd", Op::kExists}}; break;
    case 6: rule.constraints = {{"ssd", Op::kNotExists}, {"zone", Op::kNotIn, {zone}}}; break;
    default: break;
  }
  if (random.OneIn(2)) return rule;
  rule.location_labels = {"zone", "rack"};
  if (random.OneIn(2)) rule.isolation_level = rule.location_labels[random.Below(2)];
  return rule;
}

placement::Policy DrawPolicy(Random& random, std::size_t voters) {
  using Role = placement::ReplicaRule::Role;
  const bool has_leader = random.OneIn(3);
  const std::size_t first = has_leader ? 1 : 1 + random.Below(voters);
  placement::Policy policy = {DrawRule(random, has_leader ? Role::kLeader : Role::kVoter, first)};
  const Role rest = random.OneIn(2) ? Role::kVoter : Role::kFollower;
  if (first < voters) policy.push_back(DrawRule(random, rest, voters - first));
  if (random.OneIn(4)) policy.push_back(DrawRule(random, Role::kLearner, 1));
  return policy;
}

std::string DescribeRule(const placement::ReplicaRule& rule) {
  constexpr std::array kRoles = {"voter", "leader", "follower", "learner"};
  constexpr std::array kOps = {"=", "!=", " exists", " is missing"};
  std::string text = fmt::format("{} {}", rule.count, kRoles[static_cast<std::size_t>(rule.role)]);
  for (const placement::LabelConstraint& one : rule.constraints) {
    text += fmt::format(", {}{}{}", one.key, kOps[static_cast<std::size_t>(one.op)],
                        fmt::join(one.values, "|"));
  }
  if (!rule.isolation_level.empty()) text += fmt::format(", one per {}", rule.isolation_level);
  return text;
}

// Without the default rule, there is nothing to inherit the label from.
placement::ReplicaRule WithZoneLabel(placement::ReplicaRule rule, const std::string& name) {
  const std::string zone = placement::kZoneLabel;
  if (name == zone) return rule;
  if (rule.location_labels.empty()) rule.location_labels = {zone};
  std::ranges::replace(rule.location_labels, zone, name);
  if (rule.isolation_level == zone) rule.isolation_level = name;
  for (placement::LabelConstraint& constraint : rule.constraints) {
    if (constraint.key == zone) constraint.key = name;
  }
  return rule;
}

}  // namespace

std::string ZoneName(std::uint64_t number) { return fmt::format("z{}", number); }

std::vector<placement::Labels> EvenZones(std::size_t zones) {
  if (zones == 0) return {};
  std::vector<placement::Labels> labels(kMaxSimulatedNodes);
  for (std::size_t i = 0; i < labels.size(); ++i) {
    labels[i]["zone"] = ZoneName(1 + i % zones);
    labels[i]["rack"] = i / zones % 2 == 0 ? "r1" : "r2";
    if (i % 4 != 1) labels[i]["ssd"] = "true";
  }
  return labels;
}

std::vector<placement::Labels> DrawLabels(Random& random) {
  constexpr std::array<std::size_t, 8> kZones = {0, 0, 2, 3, 3, 3, 4, 5};
  std::vector<placement::Labels> labels = EvenZones(kZones[random.Below(kZones.size())]);
  if (labels.empty()) return labels;
  // Most clusters have only the first few nodes, so a shuffle of all makes their zones uneven.
  constexpr std::size_t kUsualNodes = 6;
  for (std::size_t i = random.OneIn(2) ? labels.size() : kUsualNodes; i > 1; --i) {
    labels[i - 1].swap(labels[random.Below(i)]);
  }
  for (int i = 0; i < 2 && random.OneIn(4); ++i) labels[random.Below(kUsualNodes)].clear();
  return labels;
}

Topology::Topology(World& world, Cluster& cluster) : world_(world), cluster_(cluster) {
  if (replaces_default_rule()) OnChanged();
}

placement::Labels Topology::labels(std::size_t node) const {
  placement::Labels labels = cluster_.labels(node);
  if (new_zones_.contains(node)) labels[placement::kZoneLabel] = new_zones_.at(node);
  return labels;
}

void Topology::MoveToZone(std::size_t node, const std::string& zone) {
  new_zones_[node] = zone;
  OnChanged();
}

void Topology::ChangeRules(std::uint64_t choice) {
  using Role = placement::ReplicaRule::Role;
  SeededRandom random(choice);
  const auto index = static_cast<std::int64_t>(1 + random.Below(3));
  if (random.OneIn(6)) return SetBundle(index, {});
  RuleBundle bundle{.overrides = index < 3};
  if (index > 1) {
    // The ranges divide the keys of the workloads.
    bundle.range = {.lower = codec::EncodeMemcomparable(random.OneIn(2) ? "key-1" : "set-2"),
                    .upper = random.OneIn(2) ? "" : codec::EncodeMemcomparable("txn-account-1")};
  }
  if (bundle.overrides) {
    const std::size_t more = random.OneIn(2) ? 0 : random.Below(3);
    bundle.rules = DrawPolicy(random, cluster_.replicas() + more);
  } else {
    const Role role = random.OneIn(3) ? Role::kFollower : Role::kLearner;
    bundle.rules = {DrawRule(random, role, 1)};
  }
  SetBundle(index, bundle);
}

void Topology::SetBundle(std::int64_t index, const RuleBundle& bundle) {
  groups_.insert(RuleGroupName(index));
  bundles_.erase(index);
  if (!bundle.rules.empty()) bundles_[index] = bundle;
  OnChanged();
}

void Topology::DeleteUnsatisfiable(const std::set<std::size_t>& absent) {
  for (const auto& [index, bundle] : std::exchange(bundles_, {})) {
    bundles_[index] = bundle;
    if (!LayoutChecker(Expectation(absent)).AreRulesGuaranteed()) SetBundle(index, {});
  }
}

LayoutChecker::Options Topology::Expectation(const std::set<std::size_t>& absent) const {
  LayoutChecker::Options options{.replicas = cluster_.replicas(), .bundles = bundles_};
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!absent.contains(i)) options.nodes[i] = labels(i);
  }
  return options;
}

std::string Topology::Describe() const {
  std::string text = "labels (zone stands for " + cluster_.zone_label() + "):";
  for (std::size_t i = 0; i < cluster_.size(); ++i) {
    if (!cluster_.is_up(i)) continue;
    text += fmt::format(" n{}", i + 1);
    for (const auto& [key, value] : labels(i)) text += fmt::format(",{}={}", key, value);
  }
  for (const auto& [index, bundle] : bundles_) {
    text += fmt::format("; [{}, {}) {}", Printable(bundle.range.lower),
                        Printable(bundle.range.upper), bundle.overrides ? "has" : "also has");
    for (const placement::ReplicaRule& rule : bundle.rules)
      text += fmt::format(" ({})", DescribeRule(rule));
  }
  return text;
}

void Topology::OnChanged() {
  is_applied_ = false;
  if (!std::exchange(is_reconciling_, true)) world_.After(Duration(), [this] { Reconcile(); });
}

// It never ends, because an old request may arrive late.
void Topology::Reconcile() {
  world_.After(Milliseconds(500), [this] { Reconcile(); });
  placement::Placement* const placement = cluster_.AnyPlacement();
  if (placement == nullptr || !placement->IsLeader() ||
      placement->View()->cluster_version < placement::cluster_version::kStoreLabels) {
    return;
  }
  const bool has_labels = ReconcileLabels(*placement);
  is_applied_ = ReconcileRules(*placement) && has_labels;
}

bool Topology::ReconcileLabels(placement::Placement& placement) const {
  bool is_done = true;
  for (const placement::StoreStatus& store : placement.Stores()) {
    const auto wanted = new_zones_.find(store.info.id.value() - 1);
    if (wanted == new_zones_.end() ||
        placement::LabelValue(store.labels, cluster_.zone_label()) == wanted->second)
      continue;
    is_done = false;
    placement.Execute(
        placement::SetStoreLabels{.store = store.info.id,
                                  .changes = {{cluster_.zone_label(), wanted->second}}},
        [](const Result<std::string>&) {});
  }
  return is_done;
}

bool Topology::ReconcileRules(placement::Placement& placement) const {
  placement::RulePatch patch{.cleared_groups = {groups_.begin(), groups_.end()}};
  for (const auto& [index, bundle] : bundles_) {
    patch.groups.push_back({RuleGroupName(index), index, bundle.overrides});
    for (std::size_t i = 0; i < bundle.rules.size(); ++i) {
      patch.rules.push_back({.group = RuleGroupName(index),
                             .id = fmt::to_string(i),
                             .range = bundle.range,
                             .replicas = WithZoneLabel(bundle.rules[i], cluster_.zone_label())});
    }
  }
  if (replaces_default_rule()) {
    patch.cleared_groups.emplace_back(placement::kDefaultRuleGroup);
    patch.rules.push_back(
        {.group = std::string(placement::kDefaultRuleGroup),
         .id = "all",
         .replicas = WithZoneLabel({.count = cluster_.replicas()}, cluster_.zone_label())});
  }
  const std::shared_ptr<const placement::State> state = placement.View();
  std::vector<placement::Rule> stored;
  for (const placement::Rule* rule : placement::RuleSet::Of(*state).RulesOverlapping({})) {
    if (!rule->is_default()) stored.push_back(*rule);
  }
  if (std::ranges::is_permutation(stored, patch.rules)) return true;
  const auto change = PrepareRuleChange(*state, placement.replicas(), std::move(patch));
  RUTILE_CHECK(change.ok(), change.status().ToString());
  placement.Execute(change.value(), [](const Result<std::string>&) {});
  return false;
}

}  // namespace rutile::sim
