#pragma once

#include <algorithm>

#include "placement/cluster/cluster_version.h"
#include "placement/state.h"
#include "schedule/balance/cluster_info.h"
#include "store/admin/merge.h"

namespace rutile::schedule {

// Returns whether a merge may be proposed. Regions with learners need rules for learners: earlier
// releases would ignore the Prepare entry, and MoveHistory cannot trace a learner across a merge.
inline bool MayProposeMerge(const placement::State& state, const store::Region& source,
                            const store::Region& target) {
  if (!CanMerge(source, target)) return false;
  return std::ranges::count(source.peers, store::PeerRole::kLearner, &store::Peer::role) == 0 ||
         (state.cluster_version >= placement::cluster_version::kPlacementRules &&
          state.etcd.Find(kRulesOwnLearnersKey) != nullptr);
}

}  // namespace rutile::schedule
