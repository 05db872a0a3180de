#pragma once

#include <array>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "base/diagnostics/problem.h"
#include "base/ids.h"
#include "base/time.h"
#include "node/health/health_report.h"
#include "node/health/region_survey.h"
#include "node/health/survival.h"
#include "placement/placement.h"
#include "placement/rules/policy_map.h"

// The definition of health and readiness. docs/operate/status.md describes it for operators.
namespace rutile::node {

// A node that has sent nothing for longer than this is down.
inline constexpr Duration kNodeDownAfter = Seconds(5);
// A report that is older than this proves nothing.
inline constexpr Duration kMaxReportAge = Seconds(8);

// The kinds of problems that EvaluateHealth() and the health monitor find by themselves.
namespace problem_kind {
inline constexpr char kNodeDown[] = "node_down";
inline constexpr char kNodeStarting[] = "node_starting";
inline constexpr char kNodeNotReady[] = "node_not_ready";
inline constexpr char kLinkDown[] = "link_down";
inline constexpr char kCannotReconnect[] = "cannot_reconnect";
inline constexpr char kHealthUnknown[] = "health_unknown";
inline constexpr char kPlacementUnavailable[] = "placement_unavailable";
inline constexpr char kRegionUnavailable[] = "region_unavailable";
inline constexpr char kKeysUnrouted[] = "keys_unrouted";
inline constexpr char kUnderReplicated[] = "under_replicated";
inline constexpr char kReplicaMissing[] = "replica_missing";
inline constexpr char kReplicaPoisoned[] = "replica_poisoned";
inline constexpr char kReplicaImpaired[] = "replica_impaired";
inline constexpr char kReplicaBehind[] = "replica_behind";
inline constexpr char kDataDamaged[] = "data_damaged";
inline constexpr char kDiskFull[] = "disk_full";
inline constexpr char kDiskLow[] = "disk_low";
inline constexpr char kClockOff[] = "clock_off";
inline constexpr char kOldVersion[] = "old_version";
inline constexpr char kLabelMissing[] = "label_missing";
inline constexpr char kDomainAtRisk[] = "domain_at_risk";

// The kinds for which the metrics always have a series. Components report the last two.
inline constexpr auto kUnhealthy = std::to_array<const char*>(
    {kNodeDown, kNodeStarting, kNodeNotReady, kLinkDown, kHealthUnknown, kPlacementUnavailable,
     kRegionUnavailable, kKeysUnrouted, kUnderReplicated, kReplicaMissing, kReplicaPoisoned,
     kReplicaImpaired, kReplicaBehind, kDataDamaged, kDiskFull, kClockOff, "disk_stalled",
     "operation_stuck"});
}  // namespace problem_kind

// What the evaluating node knows about one node of the cluster.
struct NodeHealthView {
  placement::StoreStatus status = {};
  std::optional<HealthReport> report = {};  // The latest one.
  // An upper bound on the age of the report's contents. It is absent if the report does not show
  // that its sender has received a report from this process.
  std::optional<Duration> report_age = {};
  // Whether the survey behind the report's findings began after this process had started.
  bool has_surveyed_us = false;
};

// Everything that health depends on, as one node knows it.
struct HealthInput {
  StoreId self = {};
  Duration uptime = {};
  // All nodes, including the removed ones and this one. This node's own report has the readiness
  // that the previous evaluation gave it.
  std::vector<NodeHealthView> nodes = {};
  std::uint64_t replicas = 0;        // The number of voters under the default rule.
  bool is_replicas_default = false;  // The operator has never chosen that number.
  RegionLayout placement = {};
  std::shared_ptr<const SurveyResult> survey = {};  // Null until the first pass has finished.
  placement::FailureDomains domains = {};
  std::vector<Problem> unsatisfiable_rules = {};
};

struct HealthProblem {
  Problem problem = {};
  std::string node = {};  // The name of the node that it concerns, or empty for the cluster.

  friend bool operator==(const HealthProblem&, const HealthProblem&) = default;
};

struct Health {
  std::vector<HealthProblem> problems = {};  // Includes the warnings.
  // Says why the evaluating node is not ready. It is empty if the node is ready.
  std::string not_ready_reason = {};
  // The data regions without a leader, and those that have a quorum but too few live replicas.
  std::uint64_t unavailable_regions = 0;
  std::uint64_t under_replicated_regions = 0;
  // Under the default rule, a region with fewer live voters is under-replicated.
  std::uint64_t wanted_replicas = 0;
  Survival survival = {};  // See AddSurvival().

  bool healthy() const;
  bool ready() const { return not_ready_reason.empty(); }
  bool Has(std::string_view kind) const;

  friend bool operator==(const Health&, const Health&) = default;
};

// Returns the health of the cluster and the readiness of the evaluating node. A pure function.
Health EvaluateHealth(const HealthInput& input);
// Adds what the cluster survives, and the warnings about its labels and rules. It is separate
// because the periodic reports do not need it.
void AddSurvival(const HealthInput& input, Health* health);

// Returns the number of voters that the rules ask for at `key`.
std::uint64_t WantedVoters(const placement::PolicyMap& rules, std::string_view key);

// These describe the problems of one node's disk, from DiskGuard::reason() and Store::damage().
Problem DiskFullProblem(const std::string& node, const std::string& reason);
Problem DamageProblem(const std::string& node, const std::string& damage);
// Describes the overdue regions of a finding about the replicas on `node`.
HealthProblem DescribeFinding(Finding::Kind kind, const RegionSample& regions,
                              const std::string& node);
// Describes a wall clock that is ahead of the others by `offset`, or behind if that is negative.
Problem ClockProblem(const std::string& node, Duration offset);

}  // namespace rutile::node
