#pragma once

#include <vector>

#include "recovery/plan.h"
#include "recovery/recovery.h"
#include "recovery/survivors.h"

namespace rutile::recovery {

// Turns the parts of a plan into calls to the survivors. After an error, some calls may have taken
// effect; the next plan accounts for that.
class Steps {
 public:
  Steps(Environment& environment, Survivors& survivors)
      : environment_(environment), survivors_(survivors) {}

  // Fences the lost stores on each survivor that has not done so yet.
  Status Begin(const std::vector<NodeSurvey>& surveys);
  Status TakeOverPlacement(const Plan& plan);
  // Marks the lost stores as removed. Succeeds only if placement's leader already shows them so.
  Status RemoveLostNodes(const NodeSurvey& leader);
  Status ReplayLogs(const Plan& plan);
  // `leader` is the store that leads placement, which allocates the ids of new regions.
  Status ReplaceReplicas(const Plan& plan, StoreId leader);
  Status CreateEmptyRegions(const Plan& plan, StoreId leader,
                            const std::vector<NodeSurvey>& surveys);
  Status Finish(const std::vector<NodeSurvey>& surveys);

 private:
  // Returns the first id for that many new regions, each with one peer.
  Result<std::uint64_t> AllocateIds(StoreId leader, std::size_t regions);

  Environment& environment_;
  Survivors& survivors_;
};

}  // namespace rutile::recovery
