#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/time.h"
#include "schedule/balance/cluster_info.h"

namespace rutile::schedule {

// The regions that a store leads and whose replicas are known to differ. While there are any, it
// tells all stores once a second. The report shares the channel of OperatorStep.
struct DivergenceReport {
  static constexpr std::uint8_t kFormat = 4;

  std::vector<RegionId> regions = {};
};
std::string Encode(const DivergenceReport& report);
std::optional<DivergenceReport> DecodeDivergenceReport(std::string_view bytes);

// The regions that recent DivergenceReports have named. Any replica of such a region may be the
// last one with the right data, so the scheduler removes none unless its store is gone.
//
// Thread-safe.
class DivergedRegions {
 public:
  // A report outlasts an election in its region.
  static constexpr Duration kLifetime = Seconds(5);

  void Add(const DivergenceReport& report, Instant now);
  std::set<RegionId> At(Instant now) const;

 private:
  mutable Mutex mutex_;
  std::map<RegionId, Instant> until_ GUARDED_BY(mutex_);
};

// Returns whether the data on the store are out of reach for good.
bool IsGone(const ClusterView::Store& store);

// Makes the planner skip the regions in `cluster->diverged`, except those that lack a voter or have
// a replica on a store that is gone.
void FreezeDiverged(ClusterInfo* cluster);

}  // namespace rutile::schedule
