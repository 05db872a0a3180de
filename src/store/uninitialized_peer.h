#pragma once

#include <optional>

#include "base/ids.h"
#include "base/time.h"
#include "raft/types.h"
#include "store/region/region.h"
#include "store/replica/replica_deps.h"

namespace rutile::store {

// A peer of this store that others speak to, or that has left a log here, and whose data are not
// here. There are two ways to get them, and only one is right:
//   - a region that is here is about to split, and has them: a snapshot would bring them twice, so
//     what comes for the peer has to wait;
//   - a snapshot.
// Which it is shows as soon as a member has told which keys the region has.
struct Newcomer {
  PeerId self = {};
  Region known = {};  // As a member has told it; without peers: nobody has yet.
  Instant asked = {};
  Instant heard = {};
  // What came last, and from which store.
  StoreId from = {};
  std::optional<raft::Message> message = {};
  // What a restart found of its log. The promises hold, however the data come.
  std::optional<RecoveredReplica> recovered = {};
  // The log begins with a snapshot whose file is here: what it brings.
  std::optional<Region> brought = {};
  // The engine was reset, so the log is of no use, and only a snapshot can bring the data.
  bool has_lost_data = false;
  bool is_opened = false;  // The log is being emptied, for a replica that waits for its snapshot.
};

}  // namespace rutile::store
