#include "api/pd_http/pd_rule_json.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>
#include <nlohmann/json.hpp>
#include <utility>

#include "api/pd_http/pd_body.h"
#include "base/hex.h"
#include "base/json.h"
#include "base/text.h"

namespace rutile::rpc {
namespace {

using placement::Rule;
using placement::RulePatch;
using RuleJson = nlohmann::ordered_json;

// These are in the order of their enums.
using RuleEnumNames = std::array<std::string_view, 4>;
constexpr RuleEnumNames kRuleRoles = {"voter", "leader", "follower", "learner"};
constexpr RuleEnumNames kConstraintOps = {"in", "notIn", "exists", "notExists"};

template <class Enum>
Status ReadEnumMember(const BodyJson& json, const char* name, const RuleEnumNames& names,
                      Enum* out) {
  RUTILE_ASSIGN_OR_RETURN(const std::string text, OptionalStringMember(json, name));
  const auto* found = std::ranges::find(names, text);
  if (found == names.end()) {
    return MalformedBody(fmt::format("invalid {} {:.100}; use {}, {}, {} or {}", name, text,
                                     names[0], names[1], names[2], names[3]));
  }
  *out = static_cast<Enum>(found - names.begin());
  return {};
}

Result<placement::ReplicaRule> ReadReplicaRule(const BodyJson& json) {
  placement::ReplicaRule rule;
  RUTILE_RETURN_IF_ERROR(ReadEnumMember(json, "role", kRuleRoles, &rule.role));
  RUTILE_ASSIGN_OR_RETURN(const std::int64_t count, IntegerMember(json, "count"));
  if (count < 1) return MalformedBody(fmt::format("invalid count {}", count));
  rule.count = static_cast<std::size_t>(count);
  RUTILE_ASSIGN_OR_RETURN(const bool is_witness, BoolMember(json, "is_witness"));
  if (is_witness) return Status(Code::kUnimplemented, "Rutile has no witnesses; use a follower");
  const BodyJson& constraints = MemberOf(json, "label_constraints");
  if (!IsList(constraints)) return MalformedBody("'label_constraints' must be an array");
  for (const BodyJson& item : constraints) {
    placement::LabelConstraint& constraint = rule.constraints.emplace_back();
    RUTILE_ASSIGN_OR_RETURN(constraint.key, OptionalStringMember(item, "key"));
    RUTILE_RETURN_IF_ERROR(ReadEnumMember(item, "op", kConstraintOps, &constraint.op));
    RUTILE_ASSIGN_OR_RETURN(constraint.values, ReadStrings(MemberOf(item, "values"), "'values'"));
  }
  RUTILE_ASSIGN_OR_RETURN(rule.location_labels,
                          ReadStrings(MemberOf(json, "location_labels"), "'location_labels'"));
  RUTILE_ASSIGN_OR_RETURN(rule.isolation_level, OptionalStringMember(json, "isolation_level"));
  return rule;
}

// Returns the member group_id. If `outer` is not empty, it is the default and the only valid value.
Result<std::string> ReadGroupId(const BodyJson& json, const std::string& outer) {
  RUTILE_ASSIGN_OR_RETURN(std::string group, OptionalStringMember(json, "group_id"));
  if (group.empty()) return outer;
  if (outer.empty() || group == outer) return group;
  return MalformedBody(
      fmt::format("rule group {:.200} does not match group ID {:.200}", group, outer));
}

// Reads the rules of one request, and fails once they could no longer be stored.
class RuleReader {
 public:
  Result<Rule> Read(const BodyJson& json, const std::string& group = {}) {
    Rule rule;
    RUTILE_ASSIGN_OR_RETURN(rule.group, ReadGroupId(json, group));
    RUTILE_ASSIGN_OR_RETURN(rule.id, OptionalStringMember(json, "id"));
    RUTILE_ASSIGN_OR_RETURN(rule.index, IntegerMember(json, "index"));
    RUTILE_ASSIGN_OR_RETURN(rule.overrides, BoolMember(json, "override"));
    if (!MemberOf(json, "start_key").is_null()) {
      RUTILE_ASSIGN_OR_RETURN(rule.range.lower, HexMember(json, "start_key"));
    }
    if (!MemberOf(json, "end_key").is_null()) {
      RUTILE_ASSIGN_OR_RETURN(rule.range.upper, HexMember(json, "end_key"));
    }
    RUTILE_ASSIGN_OR_RETURN(rule.replicas, ReadReplicaRule(json));
    bytes_ += ChargedBytes(rule);
    if (bytes_ <= placement::kMaxRuleSetBytes) return rule;
    return MalformedBody(
        fmt::format("the rules exceed their limit of {} bytes", placement::kMaxRuleSetBytes));
  }

  Status ReadList(const ItemizedBody& body, const BodyJson& list, const std::string& group,
                  RulePatch* patch) {
    if (!IsList(list)) return MalformedBody("'rules' must be an array");
    for (const BodyJson& item : list) {
      RUTILE_ASSIGN_OR_RETURN(const BodyJson json, body.Item(item));
      RUTILE_ASSIGN_OR_RETURN(patch->rules.emplace_back(), Read(json, group));
    }
    return {};
  }

  Status ReadBundle(const ItemizedBody& body, const BodyJson& bundle, const std::string& id,
                    RulePatch* patch) {
    placement::RuleGroup& group = patch->groups.emplace_back();
    RUTILE_ASSIGN_OR_RETURN(group.id, ReadGroupId(bundle, id));
    if (group.id.empty()) return MalformedBody("group ID should not be empty");
    RUTILE_ASSIGN_OR_RETURN(group.index, IntegerMember(bundle, "group_index"));
    RUTILE_ASSIGN_OR_RETURN(group.overrides, BoolMember(bundle, "group_override"));
    patch->cleared_groups.push_back(group.id);
    return ReadList(body, MemberOf(bundle, "rules"), group.id, patch);
  }

 private:
  std::size_t bytes_ = 0;
};

// As in PD, optional members with default values are omitted.
RuleJson RuleToJson(const Rule& rule, std::uint64_t replicas) {
  const placement::ReplicaRule& wanted = rule.replicas;
  RuleJson json = {{"group_id", rule.group}, {"id", rule.id}};
  if (rule.index != 0) json["index"] = rule.index;
  if (rule.overrides) json["override"] = true;
  json["start_key"] = ToHex(rule.range.lower);
  json["end_key"] = ToHex(rule.range.upper);
  json["role"] = kRuleRoles.at(static_cast<std::size_t>(wanted.role));
  json["is_witness"] = false;
  json["count"] = rule.Count(replicas);
  for (const placement::LabelConstraint& constraint : wanted.constraints) {
    RuleJson& item = json["label_constraints"].emplace_back();
    item["key"] = constraint.key;
    item["op"] = kConstraintOps.at(static_cast<std::size_t>(constraint.op));
    if (!constraint.values.empty()) item["values"] = constraint.values;
  }
  if (!wanted.location_labels.empty()) json["location_labels"] = wanted.location_labels;
  if (!wanted.isolation_level.empty()) json["isolation_level"] = wanted.isolation_level;
  return json;
}

}  // namespace

Result<RulePatch> ParseRule(std::string_view body) {
  RUTILE_ASSIGN_OR_RETURN(const BodyJson json, ParseBody(body, BodyType::kObject));
  RUTILE_ASSIGN_OR_RETURN(const Rule rule, RuleReader().Read(json));
  return RulePatch{.rules = {rule}};
}

Result<RulePatch> ParseRules(std::string_view body) {
  RUTILE_ASSIGN_OR_RETURN(const auto json, ItemizedBody::Parse(body, BodyType::kArray, 1));
  RulePatch patch;
  RUTILE_RETURN_IF_ERROR(RuleReader().ReadList(json, *json.root, {}, &patch));
  return patch;
}

Result<RulePatch> ParseRuleGroup(std::string_view body) {
  RUTILE_ASSIGN_OR_RETURN(const BodyJson json, ParseBody(body, BodyType::kObject));
  placement::RuleGroup group;
  RUTILE_ASSIGN_OR_RETURN(group.id, IdMember(json, "id"));
  RUTILE_ASSIGN_OR_RETURN(group.index, IntegerMember(json, "index"));
  RUTILE_ASSIGN_OR_RETURN(group.overrides, BoolMember(json, "override"));
  return RulePatch{.groups = {group}};
}

Result<RulePatch> ParseRuleBatch(std::string_view body, const placement::RuleSet& current) {
  constexpr std::size_t kMaxPrefixMatches = 1'000'000;
  RUTILE_ASSIGN_OR_RETURN(const auto json, ItemizedBody::Parse(body, BodyType::kArray, 1));
  RuleReader reader;
  std::size_t matches = 0;
  // The last operation on a rule counts.
  std::map<std::pair<std::string, std::string>, std::optional<Rule>> outcomes;
  for (const BodyJson& item : *json.root) {
    RUTILE_ASSIGN_OR_RETURN(const BodyJson operation, json.Item(item));
    RUTILE_ASSIGN_OR_RETURN(const std::string action, StringMember(operation, "action"));
    RUTILE_ASSIGN_OR_RETURN(const std::string group, IdMember(operation, "group_id"));
    RUTILE_ASSIGN_OR_RETURN(const std::string id, OptionalStringMember(operation, "id"));
    RUTILE_ASSIGN_OR_RETURN(const bool is_prefix, BoolMember(operation, "delete_by_id_prefix"));
    if (action == "add") {
      RUTILE_ASSIGN_OR_RETURN(Rule rule, reader.Read(operation));
      outcomes[{group, id}] = std::move(rule);
    } else if (action != "del") {
      return MalformedBody("'action' must be add or del");
    } else if (!is_prefix) {
      outcomes[{group, id}].reset();
    } else {
      for (const Rule* rule : current.RulesOfGroup(group, id)) {
        if (++matches > kMaxPrefixMatches) return MalformedBody("the prefixes overlap too much");
        outcomes[{group, rule->id}].reset();
      }
    }
  }
  RulePatch patch;
  for (auto& [name, rule] : outcomes) {
    rule ? patch.rules.push_back(*std::move(rule)) : patch.deleted_rules.push_back(name);
  }
  return patch;
}

Result<RulePatch> ParseRuleBundle(std::string_view body, const std::string& group) {
  RUTILE_ASSIGN_OR_RETURN(const auto json, ItemizedBody::Parse(body, BodyType::kObject, 2));
  RulePatch patch;
  RUTILE_RETURN_IF_ERROR(RuleReader().ReadBundle(json, *json.root, group, &patch));
  return patch;
}

Result<RulePatch> ParseRuleBundles(std::string_view body) {
  RUTILE_ASSIGN_OR_RETURN(const auto json, ItemizedBody::Parse(body, BodyType::kArray, 3));
  RuleReader reader;
  RulePatch patch;
  for (const BodyJson& bundle : *json.root) {
    RUTILE_RETURN_IF_ERROR(reader.ReadBundle(json, bundle, {}, &patch));
  }
  return patch;
}

std::string PdRule(const Rule& rule, std::uint64_t replicas) {
  return DumpJson(RuleToJson(rule, replicas));
}

std::string PdRules(const std::vector<const Rule*>& rules, std::uint64_t replicas) {
  return PdArray(rules, [replicas](const Rule* rule) { return PdRule(*rule, replicas); });
}

std::string PdRuleBundle(const placement::RuleSet& rules, const placement::RuleGroup& group,
                         std::uint64_t replicas, std::string_view state) {
  const std::vector<const Rule*> members = rules.RulesOfGroup(group.id);
  return fmt::format(R"({{"group_id":{},"group_index":{},"group_override":{},{}"rules":{}}})",
                     DumpJson(RuleJson(group.id)), group.index, group.overrides,
                     state.empty() ? "" : fmt::format(R"("state":"{}",)", state),
                     members.empty() ? "null" : PdRules(members, replicas));
}

std::string PdRegionFit(const schedule::RegionFit& fit, const store::Region& region,
                        const std::vector<const Rule*>& rules, std::uint64_t replicas) {
  const auto peers_on = [&region](const std::vector<StoreId>& stores) {
    RuleJson peers;
    for (const store::Peer& peer : region.peers) {
      if (std::ranges::count(stores, peer.store) == 0) continue;
      peers.push_back({{"id", peer.id.value()}, {"store_id", peer.store.value()}});
      if (peer.role == store::PeerRole::kLearner) peers.back()["role"] = 1;
    }
    return peers;
  };
  RuleJson json;
  for (std::size_t i = 0; i < rules.size(); ++i) {
    json["rule-fits"].push_back({{"rule", RuleToJson(*rules[i], replicas)},
                                 {"peers", peers_on(fit.rules[i].stores)},
                                 {"peers-different-role", peers_on(fit.rules[i].wrong_role)},
                                 {"isolation-score", fit.rules[i].isolation_score},
                                 {"witness-score", 0}});
  }
  json["orphan-peers"] = peers_on(fit.orphans);
  return DumpJson(json);
}

std::string PdRuleGroup(const placement::RuleGroup& group) {
  return DumpJson(
      RuleJson{{"id", group.id}, {"index", group.index}, {"override", group.overrides}});
}

std::string_view PdReplicationState(schedule::ReplicationState state) {
  if (state == schedule::ReplicationState::kReplicated) return "REPLICATED";
  return state == schedule::ReplicationState::kPending ? "PENDING" : "INPROGRESS";
}

std::vector<ShownLabelRule> ShowAsLabelRules(const schedule::SchedulingRules& rules,
                                             std::uint64_t now_ms) {
  std::vector<ShownLabelRule> shown;
  shown.reserve(rules.pauses.size() + rules.isolations.size());
  for (const auto& [id, pause] : rules.pauses) {
    shown.push_back({.rule = {id, pause.index, {{"schedule", "deny"}}, pause.ranges},
                     .ttl_ms = pause.expires_at_ms - std::min(pause.expires_at_ms, now_ms)});
  }
  for (const auto& [id, rule] : rules.isolations) {
    shown.push_back({.rule = {id, rule.index, {{"data-type", "meta"}}, rule.ranges}});
  }
  return shown;
}

std::string PdLabelRule(const ShownLabelRule& shown) {
  RuleJson json = {{"id", shown.rule.id}, {"index", shown.rule.index}};
  for (const auto& [key, value] : shown.rule.labels) {
    json["labels"].push_back({{"key", key}, {"value", value}});
    if (shown.ttl_ms) json["labels"].back()["ttl"] = fmt::format("{}ms", *shown.ttl_ms);
  }
  json["rule_type"] = "key-range";
  for (const KeyRange& range : shown.rule.ranges) {
    json["data"].push_back({{"start_key", ToHex(range.lower)}, {"end_key", ToHex(range.upper)}});
  }
  return DumpJson(json);
}

}  // namespace rutile::rpc
