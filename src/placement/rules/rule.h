#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "base/key_range.h"
#include "base/status.h"
#include "codec/fields.h"
#include "placement/rules/policy.h"

// Placement rules and label rules as clients state them. Their keys are encoded like region
// boundaries. docs/internals/formats/placement.md gives the encodings.
namespace rutile::placement {

// Limits the memory of all rules of a cluster, and thereby the cost of applying a patch.
inline constexpr std::size_t kMaxRuleSetBytes = std::size_t{64} << 20;

inline constexpr char kDefaultRuleGroup[] = "pd";
inline constexpr char kDefaultRuleId[] = "default";

// Rules apply in the order of their group's index, their group, their index and their id.
struct Rule {
  std::string group = {};
  std::string id = {};
  std::int64_t index = 0;
  bool overrides = false;  // It hides the earlier rules of its group.
  KeyRange range = {};
  // The default rule may have the count zero, which stands for the replication factor.
  ReplicaRule replicas = {};

  bool is_default() const { return group == kDefaultRuleGroup && id == kDefaultRuleId; }
  std::string name() const { return group + "/" + id; }
  std::size_t Count(std::uint64_t replication_factor) const {
    return replicas.count == 0 ? replication_factor : replicas.count;
  }

  friend bool operator==(const Rule&, const Rule&) = default;
};

// A group that has not been configured has the default values.
struct RuleGroup {
  std::string id = {};
  std::int64_t index = 0;
  bool overrides = false;  // It hides all earlier groups wherever it has a rule.

  friend bool operator==(const RuleGroup&, const RuleGroup&) = default;
};

// Attaches labels to key ranges, like TiDB's table attributes. Where rules disagree on a label, the
// highest index wins.
struct LabelRule {
  std::string id = {};
  std::int64_t index = 0;
  std::vector<std::pair<std::string, std::string>> labels = {};
  std::vector<KeyRange> ranges = {};

  friend bool operator==(const LabelRule&, const LabelRule&) = default;
};

// An atomic change. Its parts apply in this order, and each item replaces any of the same name.
struct RulePatch {
  std::vector<std::string> cleared_groups = {};  // These lose all their rules.
  std::vector<std::pair<std::string, std::string>> deleted_rules =
      {};  // Each is a group and an id.
  std::vector<RuleGroup> groups = {};
  std::vector<Rule> rules = {};
  std::vector<std::string> deleted_label_rules = {};
  std::vector<LabelRule> label_rules = {};

  friend bool operator==(const RulePatch&, const RulePatch&) = default;
};

void Fields(auto& io, codec::Is<LabelConstraint> auto& c) { io(c.key, c.op, c.values); }
void Fields(auto& io, codec::Is<ReplicaRule> auto& rule) {
  io(rule.role, rule.count, rule.constraints, rule.location_labels, rule.isolation_level);
}
void Fields(auto& io, codec::Is<Rule> auto& rule) {
  io(rule.group, rule.id, rule.index, rule.overrides, rule.range, rule.replicas);
}
void Fields(auto& io, codec::Is<RuleGroup> auto& group) {
  io(group.id, group.index, group.overrides);
}
void Fields(auto& io, codec::Is<LabelRule> auto& rule) {
  io(rule.id, rule.index, rule.labels, rule.ranges);
}

// Returns the only rule of a new cluster, which spreads the replicas of all keys over zones.
Rule DefaultRule();

// Label keys ignore case, but ReplicaRule::Matches() needs them in lowercase.
ReplicaRule WithLowercaseKeys(ReplicaRule rule);

// These estimate the memory of a stored item. The results do not depend on the platform.
std::size_t ChargedBytes(const Rule& rule);
std::size_t ChargedBytes(const RuleGroup& group);
std::size_t ChargedBytes(const LabelRule& rule);

// Checks each item by itself. The error is kInvalidArgument.
Status CheckRulePatch(const RulePatch& patch);

// The encoding has each distinct group, range and ReplicaRule once, so that the rules of a table
// with 8,192 partitions fit into one command. Decoding fails if they exceed kMaxRuleSetBytes.
std::string EncodeRulePatch(const RulePatch& patch);
Result<RulePatch> DecodeRulePatch(std::string_view bytes);

}  // namespace rutile::placement
