#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "engine/kv_engine.h"
#include "placement/etcd/persistent_set.h"
#include "placement/rules/policy_map.h"
#include "placement/rules/rule.h"

namespace rutile::placement {

// The placement rules, rule groups and label rules in placement's state.
//
// Each item has its own record in the engine, and copies share their items. A change therefore
// costs in proportion to what it changes. Returned pointers are valid until the set changes.
//
// The const methods are thread-safe.
class RuleSet {
 public:
  // The names of all its records begin with this.
  static constexpr std::string_view kRecordPrefix = "rules/";

  // Returns the rules of `state`. Until the first change, there is only DefaultRule().
  static const RuleSet& Of(const State& state);

  // Creates a set without any rule, for Load().
  RuleSet();

  std::uint64_t revision() const { return revision_; }  // It counts the applied patches.
  std::size_t bytes() const { return bytes_; }          // It is the sum of ChargedBytes().

  // These return null if there is no such rule.
  const Rule* FindRule(std::string_view group, std::string_view id) const;
  const Rule* FindDefaultRule() const { return FindRule(kDefaultRuleGroup, kDefaultRuleId); }
  const LabelRule* FindLabelRule(std::string_view id) const { return labels_.Find(id).get(); }

  // These return rules in the order in which they apply, including those that are hidden.
  std::vector<const Rule*> RulesOverlapping(const KeyRange& range) const;
  std::vector<const Rule*> RulesOfGroup(std::string_view group,
                                        std::string_view id_prefix = {}) const;

  RuleGroup Group(std::string_view id) const;
  // Returns the groups that are configured or have rules, in the order in which they apply.
  std::vector<RuleGroup> Groups() const;
  std::vector<const LabelRule*> LabelRules() const;

  // Implements PoliciesOf().
  std::shared_ptr<const PolicyMap> Policies(std::uint64_t replicas) const;

  // Applies `patch` without checking it, and adds its records to `changes` unless that is null.
  void Apply(const RulePatch& patch, engine::WriteBatch* changes);
  // Adds a record. Returns false if it is unknown or malformed.
  bool Load(std::string_view name, std::string_view value);

 private:
  using RuleName = std::pair<std::string_view, std::string_view>;
  struct ByName {
    static RuleName Key(const Rule& rule) { return {rule.group, rule.id}; }
    static std::string_view Key(const RuleGroup& group) { return group.id; }
    static std::string_view Key(const LabelRule& rule) { return rule.id; }
  };
  template <class T>
  using Items = PersistentSet<T, ByName>;
  struct Cache;
  class KeyIndex;

  // Returns the rules that overlap `range`, by group and id.
  std::vector<const Rule*> FindOverlapping(const KeyRange& range) const;

  template <class T>
  void Put(Items<T>& items, T item, engine::WriteBatch* changes);
  template <class T, class Key>
  void Erase(Items<T>& items, const Key& key, engine::WriteBatch* changes);

  Items<Rule> rules_;
  Items<RuleGroup> groups_;  // It has no group with the default values.
  Items<LabelRule> labels_;
  std::uint64_t revision_ = 0;
  std::size_t bytes_ = 0;
  // Unless the index is null, each rule is in it or in `unindexed_`. Both may have obsolete rules.
  std::shared_ptr<KeyIndex> index_;
  Items<Rule> unindexed_;
  std::size_t changes_since_index_ = 0;
  std::shared_ptr<Cache> cache_;  // Copies share it until they change.
};

}  // namespace rutile::placement
