#include "schedule/plan/bound_policy.h"

#include <algorithm>
#include <map>
#include <string>

#include "base/text.h"

namespace rutile::schedule {
namespace {

constexpr std::size_t kNoRule = SIZE_MAX;
constexpr double kUncertainDifference = 0.625;
// A double adds up the isolation scores of this many levels exactly, and so in any order.
constexpr std::size_t kMaxLevels = 7;

std::vector<std::uint32_t> NumberDomains(const std::vector<ClusterView::Store>& stores,
                                         std::span<const std::string> keys) {
  std::map<std::vector<std::string>, std::uint32_t> numbers;
  std::vector<std::uint32_t> domains;
  for (const ClusterView::Store& store : stores) {
    std::vector<std::string> path;
    for (const std::string& key : keys) {
      const auto label = store.labels.find(key);
      path.push_back(label == store.labels.end() ? "" : AsciiLower(label->second));
    }
    const auto next =
        static_cast<std::uint32_t>(2 * numbers.size() + (path.back().empty() ? 0 : 1));
    domains.push_back(numbers.try_emplace(std::move(path), next).first->second);
  }
  return domains;
}

}  // namespace

BoundPolicy::BoundPolicy(const placement::Policy& rules,
                         const std::vector<ClusterView::Store>& stores)
    : rules_(rules), matches_(stores.size()), isolated_(rules.size()) {
  for (std::size_t rule = 0; rule < rules.size(); ++rule) {
    for (std::size_t store = 0; store < stores.size(); ++store) {
      if (rules[rule].Matches(stores[store].labels)) matches_[store] |= 1U << rule;
    }
    const std::vector<std::string>& keys = rules[rule].location_labels;
    const auto level = std::ranges::find(keys, rules[rule].isolation_level);
    if (level != keys.end()) isolated_[rule] = NumberDomains(stores, {keys.begin(), level + 1});
  }
  // While a cluster is being labeled, its first labeled stores must not attract every region.
  const auto is_common = [&](const std::string& key) {
    int balance = 0;
    for (std::size_t store = 0; store < stores.size(); ++store) {
      if (matches_[store] == 0 || !stores[store].Stays()) continue;
      balance += stores[store].labels.contains(key) ? 1 : -1;
    }
    return balance >= 0;
  };
  std::vector<std::string> keys;
  for (const placement::ReplicaRule& rule : rules) {
    for (const std::string& key : rule.location_labels) {
      if (keys.size() == kMaxLevels || std::ranges::count(keys, key) > 0 || !is_common(key))
        continue;
      keys.push_back(key);
      levels_.push_back(NumberDomains(stores, keys));
    }
  }
}

RuleMask BoundPolicy::RulesWith(placement::ReplicaRule::Role role) const {
  RuleMask mask = 0;
  for (std::size_t rule = 0; rule < rules_.size(); ++rule) {
    if (rules_[rule].role == role) mask |= 1U << rule;
  }
  return mask;
}

double BoundPolicy::IsolationOf(std::span<const StoreIndex> stores) const {
  double score = 0;
  for (std::size_t i = 1; i < stores.size(); ++i) {
    for (const StoreIndex other : stores.first(i)) {
      double pair = 0;
      for (const Domains& level : levels_) {
        const std::uint32_t a = level[stores[i]], b = level[other];
        pair *= 100;
        if (pair == 0 && a != b) pair = (a & b & 1) != 0 ? 1 : kUncertainDifference;
      }
      score += pair;
    }
  }
  return score;
}

double BoundPolicy::ScaledIsolationOf(std::span<const StoreIndex> stores) const {
  double score = IsolationOf(stores);
  for (std::size_t level = levels_.size(); level < kMaxLevels; ++level) score *= 100;
  return score;
}

std::size_t BoundPolicy::CountSurvivedLevels(std::span<const StoreIndex> voters) const {
  return static_cast<std::size_t>(std::ranges::count_if(levels_, [&](const Domains& level) {
    std::map<std::uint32_t, std::size_t> sizes;
    return std::ranges::all_of(
        voters, [&](StoreIndex store) { return 2 * ++sizes[level[store]] < voters.size(); });
  }));
}

bool BoundPolicy::MayBeTrapped(std::span<const StoreIndex> voters) const {
  if (rules_.size() < 2 || levels_.empty()) return false;
  const auto domain = [this](StoreIndex store) { return WidestDomainOf(store); };
  return std::ranges::any_of(voters, [&](StoreIndex store) {
    return 2 * std::ranges::count(voters, domain(store), domain) >= std::ssize(voters);
  });
}

bool RuleAssignment::Add(ClusterView::StoreIndex store, RuleMask rules) {
  if (count_ == members_.size()) return false;
  members_[count_++] = {
      .store = store, .allowed = rules & policy_.RulesFor(store), .rule = kNoRule};
  std::uint32_t visited = 0;
  if (Place(count_ - 1, &visited)) return true;
  --count_;
  return false;
}

bool RuleAssignment::Place(std::size_t member, std::uint32_t* visited) {
  *visited |= 1U << member;
  Member& placed = members_[member];
  for (std::size_t rule = 0; rule < policy_.rules().size(); ++rule) {
    if ((placed.allowed >> rule & 1) == 0) continue;
    std::uint32_t holders = 0, conflicts = 0;
    std::size_t taken = 0;
    for (std::size_t i = 0; i < count_; ++i) {
      if (members_[i].rule != rule) continue;
      ++taken;
      holders |= 1U << i;
      if (policy_.Conflict(rule, members_[i].store, placed.store)) conflicts |= 1U << i;
    }
    placed.rule = rule;
    if (conflicts == 0 && taken < policy_.rules()[rule].count) return true;
    // Another member must move to make space.
    const std::uint32_t movable = conflicts != 0 ? conflicts : holders;
    for (std::size_t i = 0; i < count_; ++i) {
      if (((movable & ~*visited) >> i & 1) == 0) continue;
      members_[i].rule = kNoRule;
      if (Place(i, visited)) return true;
      members_[i].rule = rule;
    }
    placed.rule = kNoRule;
  }
  return false;
}

}  // namespace rutile::schedule
