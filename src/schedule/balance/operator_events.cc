#include "schedule/balance/operator_events.h"

#include <algorithm>
#include <optional>

#include "base/diagnostics/event.h"

namespace rutile::schedule {

std::string_view ExplainRepair(const Operator& op, const ClusterView& view) {
  if (op.from == ClusterView::kNoStore) return "under-replicated";
  const ClusterView::Store& from = view.stores[op.from];
  if (from.state == ClusterView::Store::State::kDecommissioning) return "decommission";
  if (from.state == ClusterView::Store::State::kDown) return "node is down";
  return op.kind == Operator::Kind::kRemove ? "over-replicated" : "placement rule";
}

store::TransferReason ExplainTransfer(const placement::Placement& placement, RegionId region) {
  const std::shared_ptr<const placement::State> state = placement.View();
  if (!IsServing(state->StateOf(placement.self()))) return store::TransferReason::kDrain;
  if (state->moves.contains(region)) return store::TransferReason::kMove;
  const bool is_slow = std::ranges::any_of(placement.Stores(), [&](const auto& store) {
    return store.info.id == placement.self() && store.heartbeat.is_slow;
  });
  return is_slow ? store::TransferReason::kSlowDisk : store::TransferReason::kBalance;
}

void ReportMove(std::string_view message, std::string_view reason, RegionId region,
                const placement::Move& move, Logger& logger) {
  RUTILE_EVENT(logger, kInfo, kMove, message, reason, {"region", ToString(region)},
               {"store", ToString(move.to.IsZero() ? move.from : move.to)},
               {"from_store", ToString(move.from)}, {"to_store", ToString(move.to)});
}

void ReportEndedMoves(const placement::State& before, const placement::State& now,
                      const placement::RegionDirectory& regions, Logger& logger) {
  for (const auto& [region, move] : before.moves) {
    if (now.moves.contains(region)) continue;
    const std::optional<placement::Route> route = regions.FindRoute(region);
    const store::Peer* const from = route ? route->region.PeerOn(move.from) : nullptr;
    const bool has_left = from == nullptr || (move.kind == Operator::Kind::kDemote &&
                                              from->role == store::PeerRole::kLearner);
    const bool is_complete =
        route && has_left && (move.to.IsZero() || route->region.PeerOn(move.to) != nullptr);
    ReportMove("replica move ended", is_complete ? "completed" : "canceled", region, move, logger);
  }
}

}  // namespace rutile::schedule
