#include "placement/rules/rule_set.h"

#include <algorithm>
#include <map>
#include <mutex>
#include <set>
#include <tuple>

#include "base/mutex.h"
#include "codec/keys.h"
#include "placement/rules/rule_compiler.h"
#include "placement/state.h"

namespace rutile::placement {
namespace {

constexpr std::string_view kRuleRevisionRecord = "rules/revision";
constexpr std::string_view kRuleRecords = "rules/rule/";
constexpr std::string_view kRuleGroupRecords = "rules/group/";
constexpr std::string_view kLabelRuleRecords = "rules/label/";

std::string RuleRecordKey(const Rule& rule) {
  return codec::PlacementKey(std::string(kRuleRecords) + codec::EncodeFields(rule.group, rule.id));
}
std::string RuleRecordKey(const RuleGroup& group) {
  return codec::PlacementKey(std::string(kRuleGroupRecords) + group.id);
}
std::string RuleRecordKey(const LabelRule& rule) {
  return codec::PlacementKey(std::string(kLabelRuleRecords) + rule.id);
}

std::string_view CommonPrefixOf(const KeyRange& range) {
  return {range.lower.begin(), std::ranges::mismatch(range.lower, range.upper).in1};
}

}  // namespace

// Finds the rules of one snapshot that may overlap a range. All keys of a range have the common
// prefix of its bounds, so two ranges overlap only if one of those prefixes begins with the other.
//
// The first search builds it, so applying a patch does not pay for it. Thread-safe.
class RuleSet::KeyIndex {
 public:
  explicit KeyIndex(Items<Rule> rules) : rules_(std::move(rules)) {}

  void VisitCandidates(std::string_view prefix, const auto& visit) {
    std::call_once(built_, [this] {
      rules_.VisitAll(
          [this](const Rule& rule) { by_prefix_[CommonPrefixOf(rule.range)].push_back(&rule); });
    });
    for (std::size_t length = 0; length < prefix.size(); ++length) {
      const auto found = by_prefix_.find(prefix.substr(0, length));
      if (found != by_prefix_.end()) std::ranges::for_each(found->second, visit);
    }
    for (auto at = by_prefix_.lower_bound(prefix);
         at != by_prefix_.end() && at->first.starts_with(prefix); ++at) {
      std::ranges::for_each(at->second, visit);
    }
  }

 private:
  const Items<Rule> rules_;
  std::once_flag built_;
  std::map<std::string_view, std::vector<const Rule*>> by_prefix_;
};

struct RuleSet::Cache {
  Mutex mutex;
  std::uint64_t replicas GUARDED_BY(mutex) = 0;
  std::shared_ptr<const PolicyMap> policies GUARDED_BY(mutex);
};

template <class T>
void RuleSet::Put(Items<T>& items, T item, engine::WriteBatch* changes) {
  if (const auto old = items.Find(ByName::Key(item))) bytes_ -= ChargedBytes(*old);
  bytes_ += ChargedBytes(item);
  if (changes != nullptr) {
    changes->Put(engine::ColumnFamily::kMeta, RuleRecordKey(item), codec::EncodeFields(item));
  }
  items.Insert(std::make_shared<const T>(std::move(item)));
}

template <class T, class Key>
void RuleSet::Erase(Items<T>& items, const Key& key, engine::WriteBatch* changes) {
  const auto old = items.Find(key);
  if (old == nullptr) return;
  bytes_ -= ChargedBytes(*old);
  if (changes != nullptr) changes->Delete(engine::ColumnFamily::kMeta, RuleRecordKey(*old));
  items.Erase(key);
}

const RuleSet& RuleSet::Of(const State& state) {
  // It is never destroyed, because other threads may use it while the process exits.
  static const RuleSet* const initial = [] {
    auto* rules = new RuleSet();
    rules->Put(rules->rules_, DefaultRule(), nullptr);
    return rules;
  }();
  return state.rules == nullptr ? *initial : *state.rules;
}

RuleSet::RuleSet() : cache_(std::make_shared<Cache>()) {}

const Rule* RuleSet::FindRule(std::string_view group, std::string_view id) const {
  return rules_.Find(RuleName(group, id)).get();
}

std::vector<const Rule*> RuleSet::FindOverlapping(const KeyRange& range) const {
  std::vector<const Rule*> found;
  const auto add = [&](const Rule* rule) {
    if (!rule->range.upper.empty() && rule->range.upper <= range.lower) return;
    if (range.upper.empty() || rule->range.lower < range.upper) found.push_back(rule);
  };
  const std::string_view prefix = CommonPrefixOf(range);
  const bool uses_index = index_ != nullptr && !prefix.empty();
  (uses_index ? unindexed_ : rules_).VisitAll([&add](const Rule& rule) { add(&rule); });
  if (!uses_index) return found;
  index_->VisitCandidates(prefix, add);
  std::erase_if(found,
                [this](const Rule* rule) { return FindRule(rule->group, rule->id) != rule; });
  std::ranges::sort(found, {}, [](const Rule* rule) { return ByName::Key(*rule); });
  return found;
}

std::vector<const Rule*> RuleSet::RulesOverlapping(const KeyRange& range) const {
  // The rules arrive by group and id, so the position of a group's first rule stands for its id.
  using Order = std::tuple<std::int64_t, std::size_t, std::int64_t>;
  using Entry = std::pair<Order, const Rule*>;
  std::vector<Entry> found;
  RuleGroup group;
  std::size_t first = 0;
  for (const Rule* rule : FindOverlapping(range)) {
    if (rule->group != group.id) {
      group = Group(rule->group);
      first = found.size();
    }
    found.emplace_back(Order(group.index, first, rule->index), rule);
  }
  std::ranges::stable_sort(found, {}, &Entry::first);
  std::vector<const Rule*> rules(found.size());
  std::ranges::transform(found, rules.begin(), &Entry::second);
  return rules;
}

std::vector<const Rule*> RuleSet::RulesOfGroup(std::string_view group,
                                               std::string_view id_prefix) const {
  std::vector<const Rule*> rules;
  rules_.VisitFrom(RuleName(group, id_prefix), [&](const auto& rule) {
    if (rule->group != group || !rule->id.starts_with(id_prefix)) return false;
    rules.push_back(rule.get());
    return true;
  });
  std::ranges::stable_sort(rules, {}, &Rule::index);
  return rules;
}

RuleGroup RuleSet::Group(std::string_view id) const {
  const auto group = groups_.Find(id);
  return group == nullptr ? RuleGroup{.id = std::string(id)} : *group;
}

std::vector<RuleGroup> RuleSet::Groups() const {
  std::set<std::string_view> ids;
  groups_.VisitAll([&ids](const RuleGroup& group) { ids.insert(group.id); });
  rules_.VisitAll([&ids](const Rule& rule) { ids.insert(rule.group); });
  std::vector<RuleGroup> groups;
  groups.reserve(ids.size());
  for (const std::string_view id : ids) groups.push_back(Group(id));
  std::ranges::stable_sort(groups, {}, &RuleGroup::index);
  return groups;
}

std::vector<const LabelRule*> RuleSet::LabelRules() const {
  std::vector<const LabelRule*> rules;
  labels_.VisitAll([&rules](const LabelRule& rule) { rules.push_back(&rule); });
  return rules;
}

std::shared_ptr<const PolicyMap> RuleSet::Policies(std::uint64_t replicas) const {
  Cache& cache = *cache_;
  {
    MutexLock lock(cache.mutex);
    if (cache.policies != nullptr && cache.replicas == replicas) return cache.policies;
  }
  auto policies = std::make_shared<const PolicyMap>(CompileRules(*this, replicas));
  MutexLock lock(cache.mutex);
  cache.replicas = replicas;
  cache.policies = policies;
  return policies;
}

void RuleSet::Apply(const RulePatch& patch, engine::WriteBatch* changes) {
  cache_ = std::make_shared<Cache>();
  // From the first change on, a default rule without a record has been deleted.
  if (revision_++ == 0) Put(rules_, DefaultRule(), changes);
  if (changes != nullptr) {
    changes->Put(engine::ColumnFamily::kMeta, codec::PlacementKey(kRuleRevisionRecord),
                 codec::EncodeFields(revision_));
  }
  const std::size_t old_size = rules_.size();
  for (const std::string& group : patch.cleared_groups) {
    for (const Rule* rule : RulesOfGroup(group)) Erase(rules_, ByName::Key(*rule), changes);
  }
  for (const auto& [group, id] : patch.deleted_rules) Erase(rules_, RuleName(group, id), changes);
  for (const RuleGroup& group : patch.groups) {
    if (group.index == 0 && !group.overrides) {
      Erase(groups_, group.id, changes);
    } else {
      Put(groups_, group, changes);
    }
  }
  changes_since_index_ += old_size - rules_.size() + patch.rules.size();
  for (const Rule& rule : patch.rules) Put(rules_, rule, changes);
  for (const std::string& id : patch.deleted_label_rules) Erase(labels_, id, changes);
  for (const LabelRule& rule : patch.label_rules) Put(labels_, rule, changes);

  constexpr std::size_t kMaxUnindexedChanges = 512;
  if (changes_since_index_ > kMaxUnindexedChanges) {
    index_ = std::make_shared<KeyIndex>(rules_);
    unindexed_ = {};
    changes_since_index_ = 0;
  } else if (index_ != nullptr) {
    for (const Rule& rule : patch.rules) unindexed_.Insert(rules_.Find(ByName::Key(rule)));
  }
}

bool RuleSet::Load(std::string_view name, std::string_view value) {
  codec::FieldReader reader(value);
  if (name == kRuleRevisionRecord) {
    reader(revision_);
  } else if (name.starts_with(kRuleRecords)) {
    Put(rules_, reader.Read<Rule>(), nullptr);
  } else if (name.starts_with(kRuleGroupRecords)) {
    Put(groups_, reader.Read<RuleGroup>(), nullptr);
  } else if (name.starts_with(kLabelRuleRecords)) {
    Put(labels_, reader.Read<LabelRule>(), nullptr);
  } else {
    return false;
  }
  return reader.Done();
}

}  // namespace rutile::placement
