#include "placement/rules/rule_compiler.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <iterator>
#include <map>
#include <optional>
#include <set>
#include <span>
#include <string_view>
#include <utility>

#include "base/hex.h"
#include "placement/cluster/move.h"

namespace rutile::placement {
namespace {

// Visits the segments between the boundaries of some ranges in key order, and tracks which ranges
// cover the current one. The ranges are numbered in the order in which they are added.
class RangeSweep {
 public:
  // `range` is not empty, and outlives the sweep.
  void Add(const KeyRange& range) {
    edges_.emplace_back(range.lower, size_);
    if (!range.upper.empty()) edges_.emplace_back(range.upper, size_);
    ++size_;
  }
  std::size_t size() const { return size_; }

  // Calls `visit` with the bounds of each segment. Together they cover all keys.
  void Run(const std::function<void(std::string_view, std::string_view)>& visit) {
    std::ranges::sort(edges_, {}, &Edge::first);
    std::string_view start;
    for (const auto& [key, range] : edges_) {
      if (key != start) visit(std::exchange(start, key), key);
      if (covering_.erase(range) == 0) covering_.insert(range);
    }
    visit(start, {});
  }

  // Returns the last range in [begin, end) that covers the current segment.
  std::optional<std::size_t> LastCovering(std::size_t begin, std::size_t end) const {
    const auto after = covering_.lower_bound(end);
    if (after == covering_.begin() || *std::prev(after) < begin) return std::nullopt;
    return *std::prev(after);
  }

 private:
  using Edge = std::pair<std::string_view, std::size_t>;
  std::vector<Edge> edges_;
  std::set<std::size_t> covering_;
  std::size_t size_ = 0;
};

// Resolves the overrides among the placement rules, which must be the first ranges of the sweep.
class SweptRules {
 public:
  SweptRules(const RuleSet& rules, const KeyRange& range, RangeSweep& sweep) : sweep_(sweep) {
    Entry entry;
    for (const Rule* rule : rules.RulesOverlapping(range)) {
      if (entry.rule == nullptr || entry.rule->group != rule->group) {
        entry.group_begin = entries_.size();
        entry.group_overrides = rules.Group(rule->group).overrides;
      }
      entry.rule = rule;
      entries_.push_back(entry);
      sweep.Add(rule->range);
    }
  }

  // Returns the rules in force in the current segment. It stops once there are too many.
  std::vector<const Rule*> InForce() const {
    std::vector<const Rule*> rules;
    std::size_t begin = 0, end = entries_.size();
    while (rules.size() <= kMaxRuleReplicas) {
      const std::optional<std::size_t> last = sweep_.LastCovering(begin, end);
      if (!last) break;
      const Entry& entry = entries_[*last];
      rules.push_back(entry.rule);
      if (entry.group_overrides) begin = entry.group_begin;
      end = entry.rule->overrides ? entry.group_begin : *last;
    }
    std::ranges::reverse(rules);
    return rules;
  }

 private:
  struct Entry {
    const Rule* rule = nullptr;
    std::size_t group_begin = 0;
    bool group_overrides = false;
  };
  const RangeSweep& sweep_;
  std::vector<Entry> entries_;
};

// Tracks whether one region label has the value "deny". `rules` are in the order of their indexes.
class SweptLabel {
 public:
  SweptLabel(const std::vector<const LabelRule*>& rules, std::string_view key, RangeSweep& sweep)
      : sweep_(sweep), begin_(sweep.size()) {
    for (const LabelRule* rule : rules) {
      std::optional<bool> denies;
      for (const auto& [name, value] : rule->labels) {
        if (name == key) denies = value == "deny";
      }
      if (!denies) continue;
      for (const KeyRange& range : rule->ranges) sweep.Add(range);
      denies_.insert(denies_.end(), rule->ranges.size(), *denies);
    }
  }

  bool IsDenied() const {
    const std::optional<std::size_t> last = sweep_.LastCovering(begin_, begin_ + denies_.size());
    return last && denies_[*last - begin_];
  }

 private:
  const RangeSweep& sweep_;
  const std::size_t begin_;
  std::vector<bool> denies_;
};

// Returns an empty string if a region can follow all of `rules`.
std::string ExplainRuleConflict(const std::vector<const Rule*>& rules, std::uint64_t replicas) {
  if (rules.empty()) return "no rule";
  std::size_t total = 0, leaders = 0, voters = 0;
  for (const Rule* rule : rules) {
    total += rule->Count(replicas);
    if (rule->replicas.role == ReplicaRule::Role::kLeader) ++leaders;
    if (rule->replicas.role == ReplicaRule::Role::kVoter) ++voters;
  }
  if (leaders > 1) return "multiple leader replicas";
  if (total > kMaxRuleReplicas) return fmt::format("more than {} replicas", kMaxRuleReplicas);
  return leaders + voters == 0 ? "needs at least one leader or voter" : "";
}

// Returns the default rule if it follows the replication factor, and otherwise a substitute that
// does. The result always has location labels.
Rule BaseRuleOf(const RuleSet& rules) {
  Rule base = DefaultRule();
  const Rule* stored = rules.FindDefaultRule();
  if (stored == nullptr) return base;
  if (stored->replicas.count == 0) base = *stored;
  base.replicas.location_labels = stored->replicas.location_labels;
  if (base.replicas.location_labels.empty()) base.replicas.location_labels = {kZoneLabel};
  return base;
}

}  // namespace

void VisitRulesInForce(const RuleSet& rules, const KeyRange& range, const RuleVisitor& visit) {
  RangeSweep sweep;
  const SweptRules swept(rules, range, sweep);
  sweep.Run([&](std::string_view start, std::string_view end) {
    const KeyRange segment = range.Intersect({std::string(start), std::string(end)});
    if (!segment.empty()) visit(segment, swept.InForce());
  });
}

Status CheckRuleCoverage(const RuleSet& rules, std::uint64_t replicas, const KeyRange& range) {
  Status status;
  VisitRulesInForce(
      rules, range, [&](const KeyRange& segment, const std::vector<const Rule*>& in_force) {
        if (!status.ok()) return;
        const std::string conflict = ExplainRuleConflict(in_force, replicas);
        if (conflict.empty()) return;
        std::string text = fmt::format("{} for range {{{}, {}}}", conflict,
                                       ToUpperHex(segment.lower), ToUpperHex(segment.upper));
        if (segment.lower.empty() && segment.upper.empty()) text += " (all keys)";
        for (const Rule* rule : in_force) {
          text += (rule == in_force.front() ? ", which would follow " : " and ") + rule->name();
        }
        status = Status(Code::kInvalidArgument, text);
      });
  return status;
}

PolicyMap CompileRules(const RuleSet& rules, std::uint64_t replicas) {
  const Rule base = BaseRuleOf(rules);
  PolicyMap map;
  std::map<Policy, std::uint32_t> positions;
  const auto intern = [&](const std::vector<const Rule*>& in_force) {
    Policy policy;
    for (const Rule* rule : in_force) {
      ReplicaRule wanted = rule->replicas;
      wanted.count = rule->Count(replicas);
      if (wanted.location_labels.empty()) wanted.location_labels = base.replicas.location_labels;
      policy.push_back(WithLowercaseKeys(std::move(wanted)));
    }
    const auto next = static_cast<std::uint32_t>(map.policies.size());
    const auto [entry, is_new] = positions.try_emplace(std::move(policy), next);
    if (!is_new) return entry->second;
    map.policies.push_back(entry->first);
    std::ranges::transform(in_force, std::back_inserter(map.names.emplace_back()), &Rule::name);
    return next;
  };
  intern({&base});

  RangeSweep sweep;
  const SweptRules swept(rules, {}, sweep);
  std::vector<const LabelRule*> labels = rules.LabelRules();
  std::ranges::stable_sort(labels, {}, &LabelRule::index);
  const SweptLabel merging(labels, "merge_option", sweep), scheduling(labels, "schedule", sweep);
  // Other labels only add boundaries.
  for (const LabelRule* rule : labels) {
    for (const KeyRange& range : rule->ranges) sweep.Add(range);
  }
  sweep.Run([&](std::string_view start, std::string_view /*end*/) {
    const std::vector<const Rule*> in_force = swept.InForce();
    // A conflict can arise only if the replication factor and the rules change at the same moment.
    const bool is_valid = ExplainRuleConflict(in_force, replicas).empty();
    map.ranges.push_back({.start_key = std::string(start),
                          .policy = is_valid ? intern(in_force) : 0,
                          .denies_merge = merging.IsDenied(),
                          .denies_scheduling = scheduling.IsDenied()});
  });
  map.domains = {.hierarchies = {map.policies.front().front().location_labels},
                 .general = map.policies[map.ranges.back().policy]};
  // This comes first, so that its labels are within the limits.
  map.domains.Add(map.domains.general);
  for (const Policy& policy : std::span(map.policies).subspan(1)) map.domains.Add(policy);
  return map;
}

}  // namespace rutile::placement
