#pragma once

#include <cstddef>
#include <optional>
#include <set>

#include "base/ids.h"
#include "placement/cluster/move.h"
#include "placement/cluster/route_table.h"
#include "schedule/balance/operator_step.h"

namespace rutile::schedule {

// What the steps of a replica move need to know about the stores.
struct UsableStores {
  std::set<StoreId> live = {};      // The stores that serve, are connected and have a healthy disk.
  std::set<StoreId> expected = {};  // The stores that may keep a new replica, even if disconnected.
  std::set<StoreId> up = {};        // The stores that have not been declared down.
  std::size_t wanted_voters = 0;    // See Demand::wanted_voters.
  bool prefers_leaders = false;     // A leader then hands over to the voter that replaces it.
  // The replica that the move would remove may be the last right one, so the move is canceled.
  bool keeps_source = false;
};

// Returns the next step of `move`. Returns nullopt if the region has no leader or is in a joint
// configuration, or if the move is finished or canceled; in the last two cases it sets `*is_done`.
// It also returns nullopt while AwaitedLearner() is on a usable store.
//
// The region may have lost voters since the move was planned. No step removes a voter on a store
// that is up if that leaves the region under-replicated. Such a move only adds its new replica.
std::optional<OperatorStep> NextStep(const placement::Route& route, const placement::Move& move,
                                     const UsableStores& nodes, bool* is_done);

// Returns the peer that a kAddLearner move has added, or zero. No promotion proves that this peer
// has its data, so the move waits for a LearnerCheck.
PeerId AwaitedLearner(const store::Region& region, const placement::Move& move);
// Returns the step that follows the confirmation of AwaitedLearner(), or nullopt if the move is
// finished.
std::optional<OperatorStep> StepAfterLearnerCheck(const store::Region& region,
                                                  const placement::Move& move);

}  // namespace rutile::schedule
