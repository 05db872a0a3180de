#include "node/health/survival.h"

#include <fmt/core.h>

#include <algorithm>
#include <functional>
#include <span>
#include <tuple>
#include <utility>

#include "base/text.h"
#include "node/health/health.h"
#include "node/status/status_codec.h"

namespace rutile::node {
namespace {

// Nodes send a heartbeat every second.
constexpr Duration kMaxReliableHeartbeatAge = Milliseconds(2500);

bool IsRemovedNode(const NodeHealthView& node) {
  return node.status.state == placement::StoreState::kTombstone;
}

const HealthReport* CurrentReportOf(const NodeHealthView& node) {
  const bool is_current = node.report && node.report_age && *node.report_age <= kMaxReportAge &&
                          node.status.heartbeat_age <= kMaxReliableHeartbeatAge;
  return is_current && !IsRemovedNode(node) ? &*node.report : nullptr;
}

// Counts the Raft groups that lose their quorum with a set of nodes. Each query reads only the
// layouts that have a voter on those nodes, or that are at risk already.
class QuorumCounter {
 public:
  // Whether the voters on a node work.
  struct Condition {
    const char* defect = nullptr;  // It is null if they are known to work.
    bool is_certain = false;       // They are known not to work.
    bool reports = false;          // The node reports on the followers of its leaders.
  };

  explicit QuorumCounter(const HealthInput& input)
      : is_complete_(input.survey != nullptr && input.survey->unrouted_ranges == 0) {
    for (const NodeHealthView& node : input.nodes) {
      Condition& condition = conditions_[node.status.info.id] = JudgeNode(node);
      condition.reports = CurrentReportOf(node) != nullptr;
    }
    for (const NodeHealthView& node : input.nodes) {
      if (const HealthReport* report = CurrentReportOf(node))
        ReadReport(node.status.info.id, *report);
    }
    AddGroups(input.placement, {.placement = true});
    if (input.survey == nullptr) return;
    for (const auto& [layout, regions] : input.survey->layouts)
      AddGroups(layout, {.regions = regions.count});
  }

  Condition ConditionOf(StoreId store) const {
    const auto found = conditions_.find(store);
    return found == conditions_.end() ? Condition{.defect = "is unknown"} : found->second;
  }

  // Returns whether `store` hears all running nodes directly, apart from those in `stopped`.
  bool HasLinks(StoreId store, const std::set<StoreId>& stopped) const {
    const auto found = unheard_.find(store);
    return found == unheard_.end() || std::ranges::includes(stopped, found->second);
  }

  Outage Without(const std::set<StoreId>& stopped, const std::set<StoreId>& doubted) const {
    std::set<std::size_t> affected = at_risk_;
    for (const auto& [store, groups] : by_store_) {
      if (stopped.contains(store) || doubted.contains(store))
        affected.insert(groups.begin(), groups.end());
    }
    const auto may_work = [&](StoreId id) {
      return !stopped.contains(id) && !ConditionOf(id).is_certain;
    };
    Outage outage{.is_complete = is_complete_};
    for (const std::size_t index : affected) {
      const auto& [layout, extent] = groups_[index];
      if (IsSafe(*layout, stopped, doubted)) continue;
      Add(extent, &outage.possible);
      if (!HasMajority(layout->voters, may_work) || !HasMajority(layout->outgoing, may_work)) {
        Add(extent, &outage.certain);
      }
    }
    return outage;
  }

 private:
  static Condition JudgeNode(const NodeHealthView& node) {
    const placement::StoreHeartbeat& heartbeat = node.status.heartbeat;
    if (IsRemovedNode(node) || node.status.heartbeat_age > kNodeDownAfter) {
      return {.defect = "is down", .is_certain = true};
    }
    if (heartbeat.is_stopping) return {.defect = "is stopping", .is_certain = true};
    if (heartbeat.disk >= store::DiskCondition::kFull)
      return {.defect = "has a full or stalled disk"};
    const HealthReport* report = CurrentReportOf(node);
    if (report == nullptr) return {.defect = "has not reported its health recently"};
    if (report->readiness != Readiness::kReady) return {.defect = "is not ready"};
    return {};
  }
  static bool HasMajority(const std::vector<StoreId>& voters, const auto& counts) {
    return voters.empty() || std::ranges::count_if(voters, counts) * 2 > std::ssize(voters);
  }
  static void Add(const Outage::Extent& extent, Outage::Extent* sum) {
    sum->regions += extent.regions;
    sum->placement |= extent.placement;
  }

  void ReadReport(StoreId sender, const HealthReport& report) {
    // A finding names only some of its regions, so it puts all replicas of the store in doubt.
    for (const Finding& finding : report.findings) {
      Condition& condition = conditions_[finding.store];
      if (condition.defect == nullptr) condition.defect = "has replicas that are not up to date";
    }
    for (const StoreId store : report.unheard) {
      if (ConditionOf(store).reports) unheard_[sender].insert(store);
    }
    for (const Problem& problem : report.problems) {
      // An earlier release names store zero, so no stop makes up for its broken link.
      if (problem.kind == problem_kind::kLinkDown || problem.kind == problem_kind::kCannotReconnect)
        unheard_[sender].insert(problem.store);
    }
  }

  void AddGroups(const RegionLayout& layout, const Outage::Extent& extent) {
    for (const auto* stores : {&layout.voters, &layout.outgoing, &layout.planned}) {
      for (const StoreId store : *stores) by_store_[store].push_back(groups_.size());
    }
    if (!IsSafe(layout, {}, {})) at_risk_.insert(groups_.size());
    groups_.emplace_back(&layout, extent);
  }

  bool IsSafe(const RegionLayout& layout, const std::set<StoreId>& stopped,
              const std::set<StoreId>& doubted) const {
    const auto works = [&](StoreId id) {
      return !stopped.contains(id) && !doubted.contains(id) && ConditionOf(id).defect == nullptr &&
             HasLinks(id, stopped);
    };
    // Only the leader knows whether the followers keep up.
    return ConditionOf(layout.leader).reports && HasMajority(layout.voters, works) &&
           HasMajority(layout.outgoing, works) && HasMajority(layout.planned, works);
  }

  const bool is_complete_;
  std::map<StoreId, Condition> conditions_;
  std::map<StoreId, std::set<StoreId>> unheard_;  // The other ends of each store's broken links.
  std::vector<std::pair<const RegionLayout*, Outage::Extent>> groups_;
  // These two hold indexes of `groups_`.
  std::map<StoreId, std::vector<std::size_t>> by_store_;
  std::set<std::size_t> at_risk_;
};

Survival::Level SummarizeLosses(std::string domain, std::vector<Survival::Loss> losses) {
  const std::size_t domains = losses.size();
  std::erase_if(losses, [](const Survival::Loss& loss) { return loss.outage.is_harmless(); });
  std::ranges::stable_sort(losses, std::greater<>(), [](const Survival::Loss& loss) {
    return std::tuple(loss.outage.certain.placement, loss.outage.certain, loss.outage.possible);
  });
  const bool survives = losses.empty();
  return {.domain = std::move(domain),
          .domains = domains,
          .survives = survives,
          .losses = std::move(losses)};
}

// Returns the loss of each domain of the last of `keys`. As in PD, racks with the same name in two
// zones are two racks.
std::vector<Survival::Loss> LoseEachDomain(const HealthInput& input, const QuorumCounter& counter,
                                           std::span<const std::string> keys) {
  std::map<placement::Labels, std::string> names;
  for (const NodeHealthView& node : input.nodes) {
    if (IsRemovedNode(node) || !node.status.labels.contains(keys.back())) continue;
    placement::Labels domain;
    std::string name;
    for (const std::string& key : keys) {
      const std::string value = placement::LabelValue(node.status.labels, key);
      if (value.empty()) continue;
      domain[key] = AsciiLower(value);
      name = fmt::format("{} {}{}{}", key, value, name.empty() ? "" : " in ", name);
    }
    names.try_emplace(std::move(domain), std::move(name));
  }
  std::vector<Survival::Loss> losses;
  for (const auto& [domain, name] : names) {
    std::map<InDomain, std::set<StoreId>> stores;
    for (const NodeHealthView& node : input.nodes) {
      stores[IsInDomain(node.status.labels, domain)].insert(node.status.info.id);
    }
    losses.push_back({name, counter.Without(stores[InDomain::kYes], stores[InDomain::kMaybe])});
  }
  return losses;
}

}  // namespace

std::string Outage::Describe() const {
  if (possible.empty())
    return is_complete ? "stops nothing" : "may stop regions whose replicas are not known";
  const char* const verb = certain.empty() ? "may stop" : "stops";
  const Extent& extent = certain.empty() ? possible : certain;
  if (extent.regions == 0) return fmt::format("{} placement", verb);
  return fmt::format("{} {} region{}{}", verb, extent.regions, extent.regions == 1 ? "" : "s",
                     extent.placement ? " and placement" : "");
}

std::string Survival::Level::Describe() const {
  if (losses.empty()) return "survives the loss of any one " + domain;
  std::string text = fmt::format("losing {} {}", losses[0].name, losses[0].outage.Describe());
  if (losses.size() > 1)
    text +=
        fmt::format(" ({} of {} {}s are single points of failure)", losses.size(), domains, domain);
  return text;
}

InDomain IsInDomain(const placement::Labels& node, const placement::Labels& domain) {
  InDomain result = InDomain::kYes;
  for (const auto& [key, value] : domain) {
    const auto label = node.find(key);
    if (label == node.end()) {
      result = InDomain::kMaybe;
    } else if (AsciiLower(label->second) != AsciiLower(value)) {
      return InDomain::kNo;
    }
  }
  return result;
}

Survival EvaluateSurvival(const HealthInput& input) {
  const QuorumCounter counter(input);
  Survival survival;
  std::vector<Survival::Loss> nodes;
  for (const NodeHealthView& node : input.nodes) {
    if (IsRemovedNode(node)) continue;
    const placement::StoreInfo& info = node.status.info;
    nodes.push_back({"node " + info.name, counter.Without({info.id}, {})});
    if (!counter.HasLinks(info.id, {})) survival.unreliable[info.name] = kHasBrokenLink;
    if (const char* defect = counter.ConditionOf(info.id).defect)
      survival.unreliable[info.name] = defect;
  }
  survival.levels.push_back(SummarizeLosses("node", std::move(nodes)));
  // The names of the levels must differ, because they label a metric.
  std::set<std::string> added;
  const auto add_level = [&](std::span<const std::string> keys, bool is_failure_domain) {
    if (!added.insert(keys.back()).second) return;
    std::vector<Survival::Loss> losses = LoseEachDomain(input, counter, keys);
    const auto matters = [&](const Survival::Loss& loss) {
      return is_failure_domain || loss.outage.stops_only_placement();
    };
    if (std::ranges::none_of(losses, matters)) return;
    survival.levels.push_back(
        SummarizeLosses(keys.back() == "node" ? "node label" : keys.back(), std::move(losses)));
  };
  for (const placement::FailureDomains::Hierarchy& labels : input.domains.hierarchies) {
    for (std::size_t depth = 1; depth <= labels.size(); ++depth) {
      add_level(std::span(labels).first(depth), /*is_failure_domain=*/true);
    }
  }
  for (const std::string& key : input.domains.constrained_labels) {
    add_level({&key, 1}, /*is_failure_domain=*/false);
  }
  return survival;
}

Outage PredictOutage(const HealthInput& input, const std::set<StoreId>& stopped,
                     const std::set<StoreId>& doubted) {
  return QuorumCounter(input).Without(stopped, doubted);
}

}  // namespace rutile::node
