#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/key_range.h"
#include "base/status.h"
#include "placement/cluster/route_table.h"
#include "placement/etcd/etcd_store.h"
#include "schedule/plan/cluster_view.h"

// PD's affinity groups, which TiDB creates for a table or partition with the AFFINITY option.
//
// All regions that overlap a group's range should have their voters on the same stores, and their
// leaders on one store. Those stores are not recorded anywhere: they are the stores of the group's
// first region, its anchor. So a group needs no update when the anchor is repaired or loses its
// leader.
namespace rutile::schedule {

struct AffinityGroup {
  KeyRange range = {};
  std::uint64_t created_at_seconds = 0;  // In the cluster's wall time.

  friend bool operator==(const AffinityGroup&, const AffinityGroup&) = default;
};

// The key is the group id.
using AffinityGroups = std::map<std::string, AffinityGroup>;

// The etcd key of all groups. They are not part of SchedulingRules, because a node of an earlier
// release would drop them when it rewrites that value. docs/internals/formats/placement.md gives
// the encoding.
inline constexpr char kAffinityGroupsKey[] = "/rutile/affinity_groups";
inline constexpr std::size_t kMaxAffinityGroupsBytes = std::size_t{256} << 10;

// Returns kInvalidArgument if two groups overlap, or if the encoding would be too large.
Result<std::string> EncodeAffinityGroups(const AffinityGroups& groups);
std::optional<AffinityGroups> DecodeAffinityGroups(std::string_view bytes);
// Returns the stored groups. An etcd client can overwrite the value, so one that does not decode
// counts as no groups.
AffinityGroups ReadAffinityGroups(const placement::EtcdStore& etcd);

// Returns the value of ClusterView::affinities. Groups that share a region become one span, because
// that region can only be in one place. REQUIRES: `routes` is in key order.
std::vector<ClusterView::Span> FindAffinitySpans(const AffinityGroups& groups,
                                                 std::span<const placement::Route> routes);

// How far the regions of one group have converged.
struct AffinityProgress {
  // These two describe the anchor. They are empty if its leader is unknown.
  StoreId leader = {};
  std::vector<StoreId> voters = {};  // They are sorted.
  std::size_t regions = 0;
  std::size_t colocated_regions = 0;  // The regions that have this leader and these voters.
};
// REQUIRES: `routes` are those that overlap the group's range, in key order.
AffinityProgress MeasureAffinity(std::span<const placement::Route> routes);

}  // namespace rutile::schedule
