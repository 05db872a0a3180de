#pragma once

#include <cstdint>
#include <vector>

#include "base/diagnostics/problem.h"
#include "base/ids.h"
#include "base/key_range.h"
#include "schedule/balance/cluster_info.h"

// Reports how well the regions follow their placement rules.
namespace rutile::schedule {

// The stores of a region's replicas, by the rule that each serves.
struct RegionFit {
  struct Rule {
    std::vector<StoreId> stores = {};
    std::vector<StoreId> wrong_role = {};  // This is a subset of `stores`.
    double isolation_score = 0;
  };
  std::vector<Rule> rules = {};  // Parallel to the policy of the region's start key.
  std::vector<StoreId> orphans = {};
};
RegionFit FitRegion(const ClusterInfo& cluster, std::uint32_t region);

// A range is pending if it breaks a rule and no store can help.
enum class ReplicationState : std::uint8_t { kReplicated, kInProgress, kPending };
ReplicationState ReplicationStateOf(const placement::Placement& placement, Duration max_down_time,
                                    const KeyRange& range);

// Returns a warning for each of the first few rules that the stores cannot satisfy, even if all
// that are not down or being removed are running, or whose leader has no store at present. It does
// not read the regions.
std::vector<Problem> FindUnsatisfiableRules(const placement::Placement& placement,
                                            Duration max_down_time);

}  // namespace rutile::schedule
