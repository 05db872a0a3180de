#include "node/health/health.h"

#include <fmt/core.h>

#include <algorithm>
#include <chrono>
#include <map>
#include <set>
#include <span>
#include <utility>

#include "base/printable.h"
#include "base/units.h"

namespace rutile::node {
namespace {

using Severity = Problem::Severity;

// A leader of an earlier release does not say whether its followers have caught up, so a node
// that has started gives them this much time.
constexpr Duration kCatchUpTimeUnderOldLeader = Seconds(10);
// The smallest number of voters that survives the loss of one.
constexpr std::size_t kMinRedundantVoters = 3;

// Returns "region 2" or "14 regions (2, 5, 9, ...)".
std::string NameRegions(const RegionSample& regions) {
  if (regions.count == 1 && regions.ids.size() == 1) return "region " + ToString(regions.ids[0]);
  std::string ids;
  for (const RegionId id : regions.ids) ids += (ids.empty() ? "" : ", ") + ToString(id);
  if (regions.count > regions.ids.size()) ids += ", ...";
  return fmt::format("{} regions ({})", regions.count, ids);
}

std::string RegionsHave(const RegionSample& regions) {
  return NameRegions(regions) + (regions.count == 1 ? " has " : " have ");
}

std::string QuoteBoundary(const std::string& key, const char* if_empty) {
  return key.empty() ? if_empty : "\"" + Printable(key) + "\"";
}

// Looks up the nodes of one HealthInput, with their liveness and their reports.
class NodeDirectory {
 public:
  explicit NodeDirectory(const HealthInput& input) : input_(input) {
    for (const NodeHealthView& node : input.nodes) {
      if (node.status.state == placement::StoreState::kTombstone) continue;
      members_[node.status.info.id] = &node;
      if (node.status.state != placement::StoreState::kDecommissioning) ++staying_;
    }
  }

  // The nodes that have not been removed.
  const std::map<StoreId, const NodeHealthView*>& members() const { return members_; }
  // The number of members that are not being decommissioned.
  std::size_t staying() const { return staying_; }

  const NodeHealthView* Find(StoreId store) const {
    const auto found = members_.find(store);
    return found == members_.end() ? nullptr : found->second;
  }
  // A node that has never sent a heartbeat counts as disconnected since this process started.
  bool IsUp(StoreId store) const {
    const NodeHealthView* node = Find(store);
    return node != nullptr && (store == input_.self || node->status.heartbeat_age.value_or(
                                                           input_.uptime) <= kNodeDownAfter);
  }
  // Returns the node's report if it is up and the report is recent, and otherwise null.
  const HealthReport* FreshReport(StoreId store) const {
    const NodeHealthView* node = Find(store);
    if (!IsUp(store) || !node->report || !node->report_age) return nullptr;
    return *node->report_age <= kMaxReportAge ? &*node->report : nullptr;
  }
  // Returns whether the node runs a release that sends no health reports.
  bool IsOldRelease(StoreId store) const {
    const NodeHealthView* node = Find(store);
    return node != nullptr && store != input_.self && node->status.heartbeat_age &&
           !node->status.heartbeat.abilities.reports_health;
  }
  std::size_t CountUp(const std::vector<StoreId>& stores) const {
    return static_cast<std::size_t>(
        std::ranges::count_if(stores, [this](StoreId store) { return IsUp(store); }));
  }
  bool HasQuorum(const RegionLayout& layout) const {
    return CountUp(layout.voters) * 2 > layout.voters.size();
  }
  void CollectDown(const std::vector<StoreId>& stores, std::set<StoreId>* down) const {
    for (const StoreId store : stores) {
      if (!IsUp(store)) down->insert(store);
    }
  }
  std::string Name(StoreId store) const {
    for (const NodeHealthView& node : input_.nodes) {
      if (node.status.info.id == store) return node.status.info.name;
    }
    return "store " + ToString(store);
  }
  std::string Names(const std::set<StoreId>& stores) const {
    std::string names;
    for (const StoreId store : stores) names += (names.empty() ? "" : ", ") + Name(store);
    return names;
  }

 private:
  const HealthInput& input_;
  std::map<StoreId, const NodeHealthView*> members_;
  std::size_t staying_ = 0;
};

// A node that has always been alone is not expected to have the default three replicas.
std::uint64_t WantedReplicas(const HealthInput& input, const RegionLayout& layout = {}) {
  if (input.is_replicas_default && input.nodes.size() == 1) return 1;
  return layout.wanted != 0 ? layout.wanted : input.replicas;
}

// Decides whether the other nodes can rely on the evaluating node.
//
// A node becomes ready only on proof that nothing at all is wrong with its replicas. It then stays
// ready until a defect of its own is overdue. So readiness does not flap on elections and moves,
// and the survivors stay ready while another node is down.
class ReadinessCheck {
 public:
  ReadinessCheck(const HealthInput& input, const NodeDirectory& nodes)
      : input_(input), nodes_(nodes), own_(nodes.FreshReport(input.self)) {}

  // Returns why the node is not ready, or an empty string.
  std::string Run() const {
    if (nodes_.Find(input_.self) == nullptr) return "it has been removed from the cluster";
    if (input_.survey == nullptr) return "it has not checked its replicas yet";
    if (own_ == nullptr) return "its replicas do not respond";
    const bool needs_proof = own_->readiness != Readiness::kReady;
    for (const Problem& problem : own_->problems) {
      if (problem.severity == Severity::kNotReady) return problem.what;
    }
    if (std::string defect = FindOwnDefect(needs_proof); !defect.empty()) return defect;
    if (!nodes_.HasQuorum(input_.placement)) return "it does not reach a majority of placement";
    if (!needs_proof) return {};
    if (input_.survey->unrouted_ranges > 0) return "it does not know the routes of all keys yet";
    std::string obstacle = FindObstacle(input_.placement, "placement");
    for (const auto& [layout, regions] : input_.survey->layouts) {
      if (!obstacle.empty()) break;
      obstacle = FindObstacle(layout, NameRegions(regions));
    }
    return obstacle;
  }

 private:
  // Describes an overdue defect of this node's replicas, or a recent one too if `counts_recent` is
  // set. Returns an empty string if there is none.
  std::string FindOwnDefect(bool counts_recent) const {
    for (const auto& [store, node] : nodes_.members()) {
      const HealthReport* report = nodes_.FreshReport(store);
      if (report == nullptr) continue;
      for (const Finding& finding : report->findings) {
        if (finding.store != input_.self || finding.kind == Finding::Kind::kStaleRoute) continue;
        if (finding.overdue.count > 0) {
          return DescribeFinding(finding.kind, finding.overdue, nodes_.Name(input_.self))
              .problem.what;
        }
        if (counts_recent) return "its replicas have not caught up yet";
      }
    }
    return {};
  }

  // Returns what keeps the node from becoming ready as far as these regions are concerned.
  std::string FindObstacle(const RegionLayout& layout, const std::string& name) const {
    const bool is_voter = std::ranges::binary_search(layout.voters, input_.self);
    if (is_voter && !IsConfirmedBy(layout.leader)) {
      return "the leader of " + name + " has not confirmed that it has caught up";
    }
    // A replacement node has no replicas at first, but the next node must not be stopped before
    // the regions are redundant again. Without three nodes they never will be.
    const bool can_be_redundant = WantedReplicas(input_, layout) >= kMinRedundantVoters &&
                                  nodes_.staying() >= kMinRedundantVoters;
    // Right after a start, IsUp() is also true for nodes that have sent no heartbeat yet. Those
    // must not count here.
    const auto up =
        static_cast<std::size_t>(std::ranges::count_if(layout.voters, [this](StoreId store) {
          return store == input_.self ||
                 (nodes_.IsUp(store) && nodes_.Find(store)->status.heartbeat_age);
        }));
    const bool survives_a_loss = up > 0 && (up - 1) * 2 > layout.voters.size();
    if (!can_be_redundant || survives_a_loss) return {};
    // The missing voters of an unsatisfiable rule never come.
    if (!input_.unsatisfiable_rules.empty() && up == layout.voters.size()) return {};
    // If a fellow voter is merely down, that node is the one that is not ready.
    const auto members = std::ranges::count_if(
        layout.voters, [this](StoreId store) { return nodes_.Find(store) != nullptr; });
    if (is_voter && static_cast<std::size_t>(members) >= kMinRedundantVoters) return {};
    return name + " would not survive the loss of another node";
  }

  // Returns whether `leader` has surveyed its followers since this process started.
  bool IsConfirmedBy(StoreId leader) const {
    if (leader == input_.self) return true;
    if (!nodes_.IsUp(leader)) return false;
    if (nodes_.IsOldRelease(leader)) return input_.uptime >= kCatchUpTimeUnderOldLeader;
    const HealthReport* report = nodes_.FreshReport(leader);
    // A survey that ran before an election has not seen the followers of that region.
    return report != nullptr && nodes_.Find(leader)->has_surveyed_us &&
           std::ranges::count(report->findings, Finding::Kind::kNoLeader, &Finding::kind) == 0;
  }

  const HealthInput& input_;
  const NodeDirectory& nodes_;
  const HealthReport* const own_;
};

// Collects the problems of the cluster, beginning with the most fundamental ones.
class ProblemCollector {
 public:
  ProblemCollector(const HealthInput& input, const NodeDirectory& nodes)
      : input_(input), nodes_(nodes) {}

  std::vector<HealthProblem> Run(const std::string& own_not_ready_reason) {
    for (const auto& [store, node] : nodes_.members()) CheckNode(*node);
    CheckLinks();
    CheckFindings();
    CheckPlacement();
    if (input_.survey != nullptr) {
      CheckAvailability(*input_.survey);
      std::set<std::uint64_t> counts;
      for (const auto& [layout, regions] : input_.survey->layouts)
        counts.insert(WantedReplicas(input_, layout));
      for (const std::uint64_t wanted : counts) CheckReplication(*input_.survey, wanted);
      CheckLearners(input_.survey->lacking_learners);
    }
    for (const auto& [store, node] : nodes_.members()) {
      const HealthReport* report = nodes_.FreshReport(store);
      if (report == nullptr) continue;
      CheckReadiness(*node, store == input_.self ? own_not_ready_reason : report->not_ready_reason);
    }
    return std::move(problems_);
  }
  // These are valid after Run().
  std::uint64_t unavailable_regions() const { return unavailable_regions_; }
  std::uint64_t under_replicated_regions() const { return under_replicated_regions_; }

 private:
  void Add(HealthProblem problem) {
    if (std::ranges::count(problems_, problem.problem, &HealthProblem::problem) > 0) return;
    problems_.push_back(std::move(problem));
  }
  void Add(const char* kind, std::string what, std::string action, std::string node = {}) {
    Add({.problem = {.kind = kind, .what = std::move(what), .action = std::move(action)},
         .node = std::move(node)});
  }
  // Returns whether `node` has a problem whose kind begins with `prefix`.
  bool HasProblem(const std::string& node, std::string_view prefix) const {
    return std::ranges::any_of(problems_, [&](const HealthProblem& one) {
      return one.node == node && one.problem.kind.starts_with(prefix);
    });
  }
  std::string StartOrRecover(const std::set<StoreId>& down) const {
    return "start " + nodes_.Names(down) + "; if that is impossible, see `rutile recover`";
  }

  void CheckNode(const NodeHealthView& node) {
    const placement::StoreStatus& status = node.status;
    const std::string& name = status.info.name;
    if (!nodes_.IsUp(status.info.id)) {
      const bool is_decommissioning = status.state == placement::StoreState::kDecommissioning;
      return Add(problem_kind::kNodeDown, "node " + name + " is disconnected",
                 is_decommissioning ? "wait until its replicas are replaced and it is removed"
                                    : "start it, or check the network to " + status.info.address +
                                          "; if it is lost, run `rutile node remove " + name + "`",
                 name);
    }
    if (status.heartbeat.is_stopping) {
      Add(problem_kind::kNodeDown, "node " + name + " is stopping", "start it again", name);
    }
    CheckReport(node);
    // Only the first release sends no process id, and it sends no free space either.
    const bool has_no_space = status.heartbeat.process != 0 && status.heartbeat.free_mib == 0;
    if (has_no_space && !HasProblem(name, problem_kind::kDiskFull)) {
      Add(problem_kind::kDiskFull, "the disk of node " + name + " is full",
          "give it more space, or delete data", name);
    }
    if (status.clock_skew) Add({ClockProblem(name, *status.clock_skew), name});
  }

  void CheckReport(const NodeHealthView& node) {
    const StoreId store = node.status.info.id;
    const std::string& name = node.status.info.name;
    if (const HealthReport* report = nodes_.FreshReport(store)) {
      for (const Problem& problem : report->problems) Add({problem, name});
    } else if (nodes_.IsOldRelease(store)) {
      Add({{.kind = problem_kind::kOldVersion,
            .severity = Severity::kWarning,
            .what = "node " + name + " runs an earlier release that reports less of its health",
            .action = "finish the upgrade"},
           name});
    } else if (!node.report_age && (!node.report || input_.uptime <= kMaxReportAge ||
                                    node.report->sent.uptime <= kMaxReportAge)) {
      Add(problem_kind::kNodeStarting, "node " + name + " has not reported its health yet",
          "wait; if this lasts, read its log", name);
    } else {
      Add(problem_kind::kHealthUnknown,
          "node " + nodes_.Name(input_.self) + " has no current health report of node " + name,
          "check that " + name + " is not overloaded, and that the other nodes can reach it", name);
    }
  }

  void CheckLinks() {
    for (const auto& [store, node] : nodes_.members()) {
      const HealthReport* report = nodes_.FreshReport(store);
      if (report == nullptr) continue;
      std::set<StoreId> unheard;
      for (const StoreId other : report->unheard) {
        if (nodes_.IsUp(other)) unheard.insert(other);
      }
      if (unheard.empty()) continue;
      const std::string& name = node->status.info.name;
      Add(problem_kind::kLinkDown,
          "node " + name + " receives nothing from " + nodes_.Names(unheard),
          "check firewalls, DNS and certificates between them; their logs say why", name);
    }
  }

  void CheckFindings() {
    using Kind = Finding::Kind;
    std::map<std::pair<StoreId, Kind>, RegionSample> by_store;
    RegionSample leaderless;
    for (const auto& [store, node] : nodes_.members()) {
      const HealthReport* report = nodes_.FreshReport(store);
      if (report == nullptr) continue;
      for (const Finding& finding : report->findings) {
        // Every replica of a node that is down is behind, which needs no mention.
        if (finding.overdue.count == 0 || !nodes_.IsUp(finding.store)) continue;
        RegionSample& regions =
            finding.kind == Kind::kNoLeader ? leaderless : by_store[{finding.store, finding.kind}];
        regions.Merge(finding.overdue);
      }
    }
    for (const auto& [key, regions] : by_store) {
      Add(DescribeFinding(key.second, regions, nodes_.Name(key.first)));
    }
    // The placement group has the lowest id, so a sample always includes it.
    placement_is_leaderless_ = std::erase(leaderless.ids, store::kPlacementRegion) > 0;
    if (placement_is_leaderless_) --leaderless.count;
    leaderless_ = std::move(leaderless);
  }

  void CheckPlacement() {
    const RegionLayout& layout = input_.placement;
    if (layout.voters.empty()) return;  // The node is joining, and is not ready.
    std::set<StoreId> down;
    nodes_.CollectDown(layout.voters, &down);
    const std::string effect = ", so transactions cannot begin and nothing is repaired";
    if (!nodes_.HasQuorum(layout)) {
      Add(problem_kind::kPlacementUnavailable,
          "placement has lost its majority and has no leader" + effect, StartOrRecover(down));
    } else if (placement_is_leaderless_) {
      Add(problem_kind::kPlacementUnavailable, "placement has no leader" + effect,
          "a majority of its voters must be working and able to reach each other");
    } else if (nodes_.staying() >= kMinRedundantVoters &&
               layout.voters.size() < kMinRedundantVoters) {
      Add(problem_kind::kUnderReplicated,
          fmt::format("placement has only {} of 3 voters", layout.voters.size()),
          "wait until the other nodes have caught up and are promoted");
    }
  }

  void CheckAvailability(const SurveyResult& survey) {
    RegionSample without_quorum;
    std::uint64_t with_leader_down = 0;
    std::set<StoreId> down;
    for (const auto& [layout, regions] : survey.layouts) {
      if (!nodes_.HasQuorum(layout)) {
        without_quorum.Add(regions);
        nodes_.CollectDown(layout.voters, &down);
      } else if (!nodes_.IsUp(layout.leader)) {
        leaderless_.Merge(regions);
        with_leader_down += regions.count;
      }
    }
    // The regions that their replicas report as leaderless overlap with those counted here.
    unavailable_regions_ = std::max(without_quorum.count + with_leader_down, leaderless_.count);
    if (without_quorum.count > 0) {
      Add(problem_kind::kRegionUnavailable,
          RegionsHave(without_quorum) + "no leader, because a majority of the replicas is down",
          StartOrRecover(down));
    } else if (leaderless_.count > 0) {
      Add(DescribeFinding(Finding::Kind::kNoLeader, leaderless_, ""));
    }
    // Leaders report their regions right after a start. Until then, this node is not ready.
    if (survey.unrouted_ranges == 0 || input_.uptime <= kNodeDownAfter) return;
    std::string what = "no leader serves the keys from " +
                       QuoteBoundary(survey.unrouted_start, "the first") + " to " +
                       QuoteBoundary(survey.unrouted_end, "the last");
    if (survey.unrouted_ranges > 1) {
      what += fmt::format(", nor {} more ranges", survey.unrouted_ranges - 1);
    }
    Add(problem_kind::kKeysUnrouted, std::move(what),
        "start the nodes that are down; if that is impossible, see `rutile recover`");
  }

  // Checks the regions that should have `wanted` voters.
  void CheckReplication(const SurveyResult& survey, std::uint64_t wanted) {
    RegionSample under_replicated;
    std::size_t min_up = wanted, max_up = 0;
    std::set<StoreId> down;
    for (const auto& [layout, regions] : survey.layouts) {
      if (WantedReplicas(input_, layout) != wanted) continue;
      const std::size_t up = nodes_.CountUp(layout.voters);
      if (up >= wanted || !nodes_.HasQuorum(layout)) continue;
      under_replicated.Add(regions);
      min_up = std::min(min_up, up);
      max_up = std::max(max_up, up);
      nodes_.CollectDown(layout.voters, &down);
    }
    under_replicated_regions_ += under_replicated.count;
    if (under_replicated.count == 0) return;
    std::erase_if(down, [this](StoreId store) {
      const NodeHealthView* node = nodes_.Find(store);
      return node == nullptr || node->status.state == placement::StoreState::kDecommissioning;
    });
    std::string action = "wait until the missing replicas are created; see `rutile node list`";
    if (nodes_.staying() < wanted) {
      action = fmt::format(
          "that takes {} nodes, and the cluster has {}; add nodes (`rutile serve --join`), or "
          "lower the number (`rutile {}`)",
          wanted, nodes_.staying(), wanted == input_.replicas ? "node replicas" : "rule");
    } else if (!down.empty()) {
      action = "start " + nodes_.Names(down) +
               "; the replicas of a node that stays down are replaced if another node has free "
               "space and the placement rules allow it";
    } else if (!input_.unsatisfiable_rules.empty()) {
      action = input_.unsatisfiable_rules.front().action;
    }
    Add(problem_kind::kUnderReplicated,
        fmt::format("{}only {}{} of {} replicas", RegionsHave(under_replicated), min_up,
                    max_up > min_up ? fmt::format(" to {}", max_up) : "", wanted),
        std::move(action));
  }

  void CheckLearners(const RegionSample& lacking) {
    if (lacking.count == 0) return;
    Add(problem_kind::kUnderReplicated,
        fmt::format("{}fewer learners than the placement rules ask for", RegionsHave(lacking)),
        "wait until they are created; if this lasts, add nodes or check `rutile rule list`");
  }

  // A node that is not ready always makes the cluster unhealthy. It is mentioned unless another
  // problem already gives the cause.
  void CheckReadiness(const NodeHealthView& node, const std::string& reason) {
    const std::string& name = node.status.info.name;
    const bool is_reported = std::ranges::any_of(problems_, [&](const HealthProblem& one) {
      return one.problem.severity == Severity::kNotReady && one.problem.what == reason;
    });
    if (reason.empty() || is_reported || HasProblem(name, "replica_")) return;
    const bool is_starting = node.report->readiness == Readiness::kStarting;
    const bool is_outage = HasProblem("", problem_kind::kPlacementUnavailable) ||
                           HasProblem("", problem_kind::kRegionUnavailable);
    if (!is_starting && is_outage) return;
    Add(is_starting ? problem_kind::kNodeStarting : problem_kind::kNodeNotReady,
        "node " + name + (is_starting ? " is starting (" : " is not ready (") + reason + ")",
        "stop no other node until it is ready", name);
  }

  const HealthInput& input_;
  const NodeDirectory& nodes_;
  std::vector<HealthProblem> problems_;
  RegionSample leaderless_;
  bool placement_is_leaderless_ = false;
  std::uint64_t unavailable_regions_ = 0;
  std::uint64_t under_replicated_regions_ = 0;
};

}  // namespace

bool Health::healthy() const {
  return std::ranges::all_of(problems, [](const HealthProblem& one) {
    return one.problem.severity == Severity::kWarning;
  });
}

bool Health::Has(std::string_view kind) const {
  return std::ranges::any_of(problems,
                             [&](const HealthProblem& one) { return one.problem.kind == kind; });
}

Health EvaluateHealth(const HealthInput& input) {
  const NodeDirectory nodes(input);
  Health health{.not_ready_reason = ReadinessCheck(input, nodes).Run()};
  ProblemCollector collector(input, nodes);
  health.problems = collector.Run(health.not_ready_reason);
  health.wanted_replicas = WantedReplicas(input);
  health.unavailable_regions = collector.unavailable_regions();
  health.under_replicated_regions = collector.under_replicated_regions();
  if (nodes.Find(input.self) == nullptr) {
    const std::string name = nodes.Name(input.self);
    health.problems.push_back({{.kind = problem_kind::kHealthUnknown,
                                .what = "node " + name + " has been removed from the cluster",
                                .action = "ask another node"},
                               name});
  }
  return health;
}

void AddSurvival(const HealthInput& input, Health* health) {
  health->survival = EvaluateSurvival(input);
  const auto warn = [health](Problem problem) {
    problem.severity = Severity::kWarning;
    health->problems.push_back({.problem = std::move(problem)});
  };
  for (const Problem& problem : input.unsatisfiable_rules) warn(problem);
  const NodeDirectory nodes(input);
  for (const Survival::Level& level : std::span(health->survival.levels).subspan(1)) {
    const std::string& key = level.domain;
    if (key == "node label") continue;
    std::set<StoreId> unlabeled;
    for (const auto& [store, node] : nodes.members()) {
      if (node->status.heartbeat_age && !node->status.labels.contains(key)) unlabeled.insert(store);
    }
    if (!unlabeled.empty() && std::ranges::count(input.domains.constrained_labels, key) == 0) {
      warn({.kind = problem_kind::kLabelMissing,
            .what = fmt::format(
                "the {0} of {1} is unknown, so replicas there may share a {0} with any others", key,
                nodes.Names(unlabeled)),
            .action = fmt::format("run `rutile node label NODE {}=NAME`", key)});
    }
    // In an unhealthy cluster, the problems say what to do first.
    if (level.survives || !health->healthy()) continue;
    const auto needless = std::ranges::find_if(level.losses, [](const Survival::Loss& loss) {
      return loss.outage.stops_only_placement();
    });
    if (needless != level.losses.end()) {
      warn(
          {.kind = problem_kind::kDomainAtRisk,
           .what = fmt::format("losing {} stops placement, and so all transactions, although every "
                               "region would survive it",
                               needless->name),
           .action = fmt::format("if placement's voters are moving, wait; otherwise add nodes with "
                                 "another {0}, or put {0} first in the location labels of a rule",
                                 key)});
      continue;
    }
    if (level.domains == 1 || level.losses[0].outage.certain.empty()) continue;
    warn({.kind = problem_kind::kDomainAtRisk,
          .what = level.Describe(),
          .action =
              level.domains < kMinRedundantVoters
                  ? fmt::format("add nodes in a third {}", key)
                  : fmt::format("if replicas are moving, wait; otherwise look for a rule that has "
                                "few voters, confines them or is not spread across {} (`rutile "
                                "rule list`), and check the free space (`rutile node list`)",
                                key)});
  }
}

std::uint64_t WantedVoters(const placement::PolicyMap& rules, std::string_view key) {
  std::uint64_t voters = 0;
  for (const placement::ReplicaRule& rule : rules.policies[rules.Find(key).policy]) {
    if (rule.role != placement::ReplicaRule::Role::kLearner) voters += rule.count;
  }
  return voters;
}

Problem DiskFullProblem(const std::string& node, const std::string& reason) {
  return {.kind = problem_kind::kDiskFull,
          .what = "node " + node + " refuses writes that need space (" + reason + ")",
          .action = "give its disk more space, or delete data"};
}

Problem DamageProblem(const std::string& node, const std::string& damage) {
  return {.kind = problem_kind::kDataDamaged,
          .severity = Severity::kNotReady,
          .what = "the disk of node " + node + " has damaged data (" + damage + ")",
          .action =
              "check the disk. The node gets the data back by itself if other nodes have working "
              "replicas of the region"};
}

HealthProblem DescribeFinding(Finding::Kind kind, const RegionSample& regions,
                              const std::string& node) {
  const bool is_one = regions.count == 1;
  const std::string replicas = (is_one ? "the replica of " : "the replicas of ") +
                               NameRegions(regions) + " on node " + node +
                               (is_one ? " is " : " are ");
  const auto describe = [&](const char* name, std::string what, const char* action) {
    return HealthProblem{{.kind = name, .what = std::move(what), .action = action}, node};
  };
  switch (kind) {
    case Finding::Kind::kNoLeader:
      return describe(problem_kind::kRegionUnavailable, RegionsHave(regions) + "no leader",
                      "a majority of the replicas must be working and able to reach each other");
    case Finding::Kind::kStaleRoute:
      return describe(problem_kind::kKeysUnrouted,
                      "the routes do not point to the leader of " + NameRegions(regions) +
                          ", as node " + node + " sees it",
                      "start the nodes that are down; after a loss of nodes, see `rutile recover`");
    case Finding::Kind::kMissing:
      return describe(problem_kind::kReplicaMissing, replicas + "missing or empty",
                      "wait for the leader's snapshot; if none arrives, read the node's log");
    case Finding::Kind::kPoisoned:
      return describe(problem_kind::kReplicaPoisoned,
                      replicas + "poisoned and stopped after an internal error",
                      "the node's log names the error; save it, then run `rutile region "
                      "rebuild-peer`");
    case Finding::Kind::kImpaired:
      return describe(problem_kind::kReplicaImpaired,
                      "the disk of node " + node + " has lost entries of " + NameRegions(regions),
                      "check the disk. The replica cannot lead until the other replicas have "
                      "sent the entries again");
    case Finding::Kind::kBehind: break;
  }
  return describe(problem_kind::kReplicaBehind, replicas + "far behind",
                  "wait, and stop no other node; if this lasts, check the node's disk and network");
}

Problem ClockProblem(const std::string& node, Duration offset) {
  const std::int64_t tenths = (ToMilliseconds(std::chrono::abs(offset)) + 50) / 100;
  const std::string amount = tenths < 1200 ? fmt::format("{}.{} s", tenths / 10, tenths % 10)
                                           : FormatDuration(Seconds((tenths + 5) / 10));
  return {.kind = problem_kind::kClockOff,
          .what = fmt::format("the clock of node {} is {}{} the others'", node, amount,
                              offset > Duration() ? " ahead of" : " behind"),
          .action =
              "compare the clocks with a reliable source, and synchronize those that are wrong, "
              "for example with NTP"};
}

}  // namespace rutile::node
