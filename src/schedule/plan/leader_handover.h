#pragma once

#include <map>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "placement/placement.h"
#include "store/read/read_delegate.h"

namespace rutile::schedule {

struct Handover {
  RegionId region = {};
  PeerId to = {};

  friend bool operator==(const Handover&, const Handover&) = default;
};

// Finds out who is to lead what a node leads that wants to lead nothing: voters on nodes that are
// up and want to, each as many as the others.
class LeaderHandover {
 public:
  // What is to be handed over now: not what nobody else can lead, and not what was handed over just
  // before, since that takes a moment.
  std::vector<Handover> Next(StoreId self, const std::vector<store::GateState>& gates,
                             const std::vector<placement::StoreStatus>& stores, Instant now);

 private:
  std::map<RegionId, Instant> begun_;
};

}  // namespace rutile::schedule
