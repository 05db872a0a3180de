#pragma once

#include <string_view>

#include "base/diagnostics/log.h"
#include "base/ids.h"
#include "placement/placement.h"
#include "schedule/plan/cluster_view.h"
#include "store/liveness/leadership_events.h"

// Explains the balancer's operators, and reports them as events.
namespace rutile::schedule {

// Returns the reason for an operator of Planner::Repair().
std::string_view ExplainRepair(const Operator& op, const ClusterView& view);
// Infers why placement wants this node to give up the leadership of `region`. An OperatorStep does
// not say, but this node has the facts from which placement has decided.
store::TransferReason ExplainTransfer(const placement::Placement& placement, RegionId region);

void ReportMove(std::string_view message, std::string_view reason, RegionId region,
                const placement::Move& move, Logger& logger);
// Reports the moves that are in `before` but not in `now`.
void ReportEndedMoves(const placement::State& before, const placement::State& now,
                      const placement::RegionDirectory& regions, Logger& logger);

}  // namespace rutile::schedule
