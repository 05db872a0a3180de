#include "node/status/health_status.h"

namespace rutile::node {
namespace {

OutageStatus DescribeLoss(const Outage& outage) {
  return {.effect = outage.Describe(), .stops = outage.certain, .may_stop = outage.possible};
}

SurvivalStatus ToSurvivalStatus(const Survival& survival) {
  SurvivalStatus status{.unreliable_nodes = survival.unreliable};
  for (const Survival::Level& level : survival.levels) {
    status.levels.push_back({.domain = level.domain,
                             .domains = level.domains,
                             .survives = level.survives,
                             .summary = level.Describe()});
    for (const Survival::Loss& loss : level.losses) {
      status.levels.back().losses.emplace_back(loss.name, DescribeLoss(loss.outage));
    }
  }
  return status;
}

}  // namespace

bool SurvivalStatus::IsInDoubt(const std::string& node) const {
  const auto found = unreliable_nodes.find(node);
  return found != unreliable_nodes.end() && found->second != kHasBrokenLink;
}

OutageStatus ToOutageStatus(const Outage& outage) {
  OutageStatus status = DescribeLoss(outage);
  status.can_stop = outage.is_harmless();
  return status;
}

HealthStatus ToHealthStatus(const Health& health) {
  HealthStatus status{.healthy = health.healthy(),
                      .ready = health.ready(),
                      .not_ready_reason = health.not_ready_reason,
                      .survival = ToSurvivalStatus(health.survival)};
  for (const auto& [problem, node] : health.problems) {
    (problem.severity == Problem::Severity::kWarning ? status.warnings : status.problems)
        .push_back(
            {.kind = problem.kind, .node = node, .what = problem.what, .action = problem.action});
  }
  return status;
}

std::vector<HealthProblem> ProblemsOf(const HealthStatus& status) {
  std::vector<HealthProblem> all;
  const auto add = [&all](const std::vector<ListedProblem>& listed, Problem::Severity severity) {
    for (const ListedProblem& one : listed) {
      all.push_back({.problem = {.kind = one.kind,
                                 .severity = severity,
                                 .what = one.what,
                                 .action = one.action},
                     .node = one.node});
    }
  };
  add(status.problems, Problem::Severity::kUnhealthy);
  add(status.warnings, Problem::Severity::kWarning);
  return all;
}

}  // namespace rutile::node
