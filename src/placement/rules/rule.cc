#include "placement/rules/rule.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "base/text.h"
#include "placement/cluster/move.h"

namespace rutile::placement {
namespace {

constexpr std::size_t kRuleItemBytes = 320;  // This is the overhead of an item and its tree node.
constexpr std::size_t kRuleStringBytes = 32;

// A rule in an encoded patch. `group`, `range` and `replicas` are positions in a table of strings.
struct PackedRule {
  std::size_t group = 0;
  std::string id = {};
  std::int64_t index = 0;
  bool overrides = false;
  std::size_t range = 0;
  std::size_t replicas = 0;

  friend void Fields(auto& io, codec::Is<PackedRule> auto& rule) {
    io(rule.group, rule.id, rule.index, rule.overrides, rule.range, rule.replicas);
  }
};

Status InvalidRule(std::string_view why) { return Status(Code::kInvalidArgument, why); }

Status CheckRuleId(std::string_view what, const std::string& id) {
  constexpr std::size_t kMaxBytes = 1024;
  if (!id.empty() && id.size() <= kMaxBytes) return {};
  return InvalidRule(fmt::format("{} should not be empty or exceed {} bytes", what, kMaxBytes));
}

Status CheckRuleRange(const KeyRange& range) {
  constexpr std::size_t kMaxBytes = 8192;
  if (range.empty()) return InvalidRule("endKey should be greater than startKey");
  if (std::max(range.lower.size(), range.upper.size()) <= kMaxBytes) return {};
  return InvalidRule(fmt::format("a key should not exceed {} bytes", kMaxBytes));
}

Status CheckOneRule(const Rule& rule) {
  constexpr std::size_t kMaxLocationLabels = 8;
  constexpr std::size_t kMaxBytes = std::size_t{64} << 10;
  RUTILE_RETURN_IF_ERROR(CheckRuleId("group ID", rule.group));
  RUTILE_RETURN_IF_ERROR(CheckRuleId("ID", rule.id));
  RUTILE_RETURN_IF_ERROR(CheckRuleRange(rule.range));
  const ReplicaRule& wanted = rule.replicas;
  if (wanted.role > ReplicaRule::Role::kLearner) return InvalidRule("invalid role");
  if ((wanted.count == 0 && !rule.is_default()) || wanted.count > kMaxRuleReplicas) {
    return InvalidRule(fmt::format("invalid count {}; a region has 1 to {} replicas", wanted.count,
                                   kMaxRuleReplicas));
  }
  if (wanted.role == ReplicaRule::Role::kLeader && wanted.count != 1) {
    return InvalidRule(fmt::format("define multiple leaders by count {}", wanted.count));
  }
  for (const LabelConstraint& constraint : wanted.constraints) {
    if (constraint.op > LabelConstraint::Op::kNotExists) return InvalidRule("invalid op");
  }
  if (wanted.location_labels.size() > kMaxLocationLabels || ChargedBytes(rule) > kMaxBytes) {
    return InvalidRule(fmt::format("a rule may have {} location labels and {} bytes",
                                   kMaxLocationLabels, kMaxBytes));
  }
  if (!wanted.isolation_level.empty() &&
      std::ranges::count(wanted.location_labels, wanted.isolation_level) == 0) {
    return InvalidRule("the isolation level must be one of the location labels");
  }
  return {};
}

Status CheckOneLabelRule(const LabelRule& rule) {
  RUTILE_RETURN_IF_ERROR(CheckRuleId("ID", rule.id));
  if (rule.labels.empty() || rule.ranges.empty()) return InvalidRule("no labels or no key ranges");
  for (const auto& [key, value] : rule.labels) {
    if (key.empty() || value.empty()) return InvalidRule("empty region label key or value");
  }
  for (const KeyRange& range : rule.ranges) RUTILE_RETURN_IF_ERROR(CheckRuleRange(range));
  return {};
}

}  // namespace

Rule DefaultRule() {
  return {.group = kDefaultRuleGroup,
          .id = kDefaultRuleId,
          .replicas = {.location_labels = {kZoneLabel}}};
}

ReplicaRule WithLowercaseKeys(ReplicaRule rule) {
  for (LabelConstraint& constraint : rule.constraints) constraint.key = AsciiLower(constraint.key);
  for (std::string& key : rule.location_labels) key = AsciiLower(key);
  rule.isolation_level = AsciiLower(rule.isolation_level);
  return rule;
}

std::size_t ChargedBytes(const Rule& rule) {
  std::size_t strings = rule.replicas.location_labels.size();
  for (const LabelConstraint& c : rule.replicas.constraints) strings += 2 + c.values.size();
  return kRuleItemBytes + strings * kRuleStringBytes + codec::EncodeFields(rule).size();
}

std::size_t ChargedBytes(const RuleGroup& group) { return kRuleItemBytes + group.id.size(); }

std::size_t ChargedBytes(const LabelRule& rule) {
  // A range costs as much to compile as a placement rule.
  return rule.ranges.size() * kRuleItemBytes + 2 * rule.labels.size() * kRuleStringBytes +
         codec::EncodeFields(rule).size();
}

Status CheckRulePatch(const RulePatch& patch) {
  for (const RuleGroup& group : patch.groups) {
    RUTILE_RETURN_IF_ERROR(CheckRuleId("group ID", group.id));
  }
  for (const Rule& rule : patch.rules) {
    if (Status status = CheckOneRule(rule); !status.ok()) {
      return std::move(status).WithContext(fmt::format("rule {:.200}", rule.name()));
    }
  }
  for (const LabelRule& rule : patch.label_rules) {
    if (Status status = CheckOneLabelRule(rule); !status.ok()) {
      return std::move(status).WithContext(fmt::format("label rule {:.200}", rule.id));
    }
  }
  return {};
}

std::string EncodeRulePatch(const RulePatch& patch) {
  std::map<std::string, std::size_t> positions;
  std::vector<std::string_view> table;
  const auto intern = [&](std::string text) {
    const auto [entry, is_new] = positions.try_emplace(std::move(text), table.size());
    if (is_new) table.emplace_back(entry->first);
    return entry->second;
  };
  std::vector<PackedRule> rules;
  rules.reserve(patch.rules.size());
  for (const Rule& rule : patch.rules) {
    rules.push_back({.group = intern(rule.group),
                     .id = rule.id,
                     .index = rule.index,
                     .overrides = rule.overrides,
                     .range = intern(codec::EncodeFields(rule.range)),
                     .replicas = intern(codec::EncodeFields(rule.replicas))});
  }
  return codec::EncodeFields(patch.cleared_groups, patch.deleted_rules, patch.groups, table, rules,
                             patch.deleted_label_rules, patch.label_rules);
}

Result<RulePatch> DecodeRulePatch(std::string_view bytes) {
  const Status malformed(Code::kCorruption, "rule patch: malformed or too large");
  RulePatch patch;
  std::vector<std::string> table;
  std::vector<PackedRule> rules;
  if (!codec::DecodeFields(bytes, patch.cleared_groups, patch.deleted_rules, patch.groups, table,
                           rules, patch.deleted_label_rules, patch.label_rules)) {
    return malformed;
  }
  std::size_t total = 0;
  for (PackedRule& packed : rules) {
    if (std::max({packed.group, packed.range, packed.replicas}) >= table.size()) return malformed;
    Rule rule{.group = table[packed.group],
              .id = std::move(packed.id),
              .index = packed.index,
              .overrides = packed.overrides};
    if (!codec::DecodeFields(table[packed.range], rule.range) ||
        !codec::DecodeFields(table[packed.replicas], rule.replicas)) {
      return malformed;
    }
    total += ChargedBytes(rule);
    if (total > kMaxRuleSetBytes) return malformed;
    patch.rules.push_back(std::move(rule));
  }
  return patch;
}

}  // namespace rutile::placement
