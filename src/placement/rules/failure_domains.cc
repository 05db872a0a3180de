#include "placement/rules/failure_domains.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <map>
#include <string_view>
#include <utility>

namespace rutile::placement {
namespace {

// Each one costs time in every health check.
constexpr std::size_t kMaxHierarchies = 8;
constexpr std::size_t kMaxConstrainedLabels = 8;

// Two sites cannot be told from two kinds of hardware by the rules alone.
constexpr std::array<std::string_view, 8> kSiteLabels = {"az",  "city",   "datacenter", "dc",
                                                         "idc", "region", "site",       "zone"};

bool RuleVotes(const ReplicaRule& rule) { return rule.role != ReplicaRule::Role::kLearner; }

// Returns the labels by whose values the rules divide the voters among sites, as with one rule for
// each data center.
FailureDomains::Hierarchy FindSiteLabels(const Policy& policy) {
  std::size_t voters = 0;
  std::map<std::string, std::map<std::vector<std::string>, std::size_t>> shares;
  for (const ReplicaRule& rule : policy) {
    if (!RuleVotes(rule)) continue;
    voters += rule.count;
    for (const LabelConstraint& constraint : rule.constraints) {
      if (constraint.op != LabelConstraint::Op::kIn) continue;
      shares[constraint.key][constraint.values] += rule.count;
    }
  }
  FailureDomains::Hierarchy labels;
  for (const auto& [key, sites] : shares) {
    const auto is_minority = [voters](const auto& site) {
      return site.first.size() > 1 || 2 * site.second < voters;
    };
    if (sites.size() > 1 &&
        (std::ranges::all_of(sites, is_minority) || std::ranges::count(kSiteLabels, key) > 0)) {
      labels.push_back(key);
    }
  }
  return labels;
}

void AddHierarchy(FailureDomains::Hierarchy added, std::vector<FailureDomains::Hierarchy>* all) {
  for (FailureDomains::Hierarchy& known : *all) {
    const auto [in_known, in_added] = std::ranges::mismatch(known, added);
    if (in_added == added.end()) return;
    if (in_known != known.end()) continue;
    known = std::move(added);
    return;
  }
  if (all->size() < kMaxHierarchies) all->push_back(std::move(added));
}

}  // namespace

void FailureDomains::Add(const Policy& policy) {
  const Hierarchy sites = FindSiteLabels(policy);
  for (const ReplicaRule& rule : policy) {
    if (!RuleVotes(rule)) continue;
    // A rule for one site spreads its replicas within that site.
    Hierarchy labels = sites;
    std::erase_if(
        labels, [&](const auto& key) { return std::ranges::count(rule.location_labels, key) > 0; });
    labels.insert(labels.end(), rule.location_labels.begin(), rule.location_labels.end());
    AddHierarchy(std::move(labels), &hierarchies);
    for (const LabelConstraint& constraint : rule.constraints) {
      if (constrained_labels.size() < kMaxConstrainedLabels &&
          std::ranges::count(constrained_labels, constraint.key) == 0) {
        constrained_labels.push_back(constraint.key);
      }
    }
  }
  std::erase_if(constrained_labels, [this](const std::string& key) {
    return std::ranges::any_of(
        hierarchies, [&](const Hierarchy& labels) { return std::ranges::count(labels, key) > 0; });
  });
}

}  // namespace rutile::placement
