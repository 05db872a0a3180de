#pragma once

#include <functional>
#include <map>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "placement/placement.h"
#include "store/read/read_delegate.h"

namespace rutile::schedule {

// A transfer of a region's leadership to the peer `to`.
struct Handover {
  RegionId region = {};
  PeerId to = {};

  friend bool operator==(const Handover&, const Handover&) = default;
};

// Chooses new leaders for the regions of a store that is draining or shutting down, like PD's
// evict-leader scheduler. It distributes them evenly over the voters on serving stores, preferring
// the healthiest disks and then the roles in placement rules.
//
// Not thread-safe.
class LeaderHandover {
 public:
  // See Fitter::LeaderRank().
  using LeaderRank = std::function<int(const store::Region&, StoreId)>;

  // Returns the transfers to start now. It skips regions that no other store can lead, and those
  // whose last transfer may still be in progress.
  std::vector<Handover> Next(StoreId self, const std::vector<store::LeaseState>& replicas,
                             const std::vector<placement::StoreStatus>& stores, Instant now,
                             const LeaderRank& leader_rank = {});

 private:
  std::map<RegionId, Instant> started_at_;  // When each recent transfer was started.
};

}  // namespace rutile::schedule
