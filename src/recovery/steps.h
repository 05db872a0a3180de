#pragma once

#include <vector>

#include "recovery/plan.h"
#include "recovery/recovery.h"
#include "recovery/survivors.h"

namespace rutile::recovery {

// Executes the steps of a plan as blocking calls to the survivors. After an error, some calls may
// have taken effect; the next plan accounts for that. Not thread-safe.
class Steps {
 public:
  Steps(Environment& environment, Survivors& survivors)
      : environment_(environment), survivors_(survivors) {}

  // Fences the lost stores on each survivor that has not done so yet.
  Status Begin(const std::vector<NodeSurvey>& surveys);
  // Makes the replica in `plan.placement` the only member and leader of placement.
  Status TakeOverPlacement(const Plan& plan);
  // Marks the lost stores as removed. Succeeds only once the survey of placement's leader shows
  // them as removed.
  Status RemoveLostNodes(const NodeSurvey& leader);
  // Makes each replica in `plan.replays` commit and apply its whole log.
  Status ReplayLogs(const Plan& plan);
  // Replaces replicas of regions without a quorum by new regions. `leader` is the store that leads
  // placement, which allocates the new ids.
  Status ReplaceReplicas(const Plan& plan, StoreId leader);
  // Creates an empty region for each lost range, on the survivors with the fewest replicas.
  Status CreateEmptyRegions(const Plan& plan, StoreId leader,
                            const std::vector<NodeSurvey>& surveys);
  // Ends the recovery on every survivor.
  Status Finish(const std::vector<NodeSurvey>& surveys);

 private:
  // Allocates ids for `regions` new regions with one peer each, and returns the first id.
  Result<std::uint64_t> AllocateIds(StoreId leader, std::size_t regions);

  Environment& environment_;
  Survivors& survivors_;
};

}  // namespace rutile::recovery
