#pragma once

#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "base/ids.h"
#include "base/time.h"
#include "env/env.h"
#include "raft/types.h"
#include "store/region/region.h"
#include "store/region/region_map.h"
#include "store/replica/replica_deps.h"

namespace rutile::store {

// A peer of this store that has no replica yet. Either other peers send messages to it, or a
// restart found its Raft log without its data.
struct UninitializedPeer {
  PeerId self = {};
  // The newest descriptor that a member has reported. It has no peers until the first report.
  Region known = {};
  Instant last_query = {};  // When a descriptor was last requested.
  Instant last_heard = {};  // When the last message arrived.
  // The store that sent the latest message, and the latest message that was small enough to hold.
  StoreId from = {};
  std::optional<raft::Message> message = {};
  // The log that a restart found. Its votes and acknowledgments bind the peer no matter how it gets
  // its data.
  std::optional<RecoveredReplica> recovered = {};
  // If that log begins with a snapshot whose file is still here, this is the snapshot's descriptor.
  std::optional<Region> snapshot_region = {};
  // The engine was reset, so the log is useless and only a snapshot can bring the data.
  bool has_lost_data = false;
  // A replica that waits for a snapshot is being created. Its log may have to be reset first.
  bool is_opening = false;
};

// Tracks the peers that have no replica yet, and decides how each gets its data.
//
// There are two ways, and only one is right for a given peer. If a region on this store is about to
// split and holds the peer's keys, the split brings the data, and a snapshot would bring them
// twice. Otherwise a snapshot brings them. The answer is known once a member has reported the
// region's key range.
//
// No replica is created while another region has its keys here. So a member that has not applied a
// split yet neither votes nor acknowledges for the child; the child gets the latest message when it
// starts. A power loss can also roll the engine back to before a split while the child's log
// survives. Such a peer keeps its log and waits in the same way. If that log begins with a
// snapshot, the peer needs the snapshot's keys, which include those of the children that it has
// split off since. They wait for it, and get their data from its splits.
//
// Not thread-safe: ReplicaRegistry guards it with its mutex.
class UninitializedPeers {
 public:
  // The next step for a peer. At most one of `query` and `open` is set.
  struct Decision {
    // Ask this store for the region's descriptor.
    std::optional<StoreId> query = {};
    // Create a replica for this peer, which then waits for a snapshot.
    std::optional<UninitializedPeer> open = {};
    // The region's keys were claimed for `open`. If not, the peer was removed from its group, and
    // its replica is created only to be destroyed together with its log.
    bool has_range = false;
  };

  explicit UninitializedPeers(const Clock& clock) : clock_(clock) {}

  // Adds a peer whose log a restart found.
  void Add(RegionId region, UninitializedPeer peer);
  // Records a message for a peer of `region`, and adds the peer if it is unknown.
  void OnMessage(RegionId region, StoreId from, raft::Message message);
  // Returns whether a message for `peer` would leave the region's waiting peer as it is.
  bool Covers(RegionId region, PeerId peer) const;
  // Records a descriptor that a member has reported. Returns false if no peer waits for it, or if
  // it is older than the known one.
  bool OnDescriptor(Region descriptor);

  // Decides the peer's next step, and claims its keys in `ranges` if it is to be opened. A peer is
  // opened only once, and stays here until Take(). Queries are rate-limited.
  Decision Decide(RegionId region, bool may_query, RegionMap& ranges);
  // Returns false if the peer cannot use the data that a split would give it.
  bool AcceptsSplit(RegionId region) const;
  // Removes and returns the peer, whose replica now exists.
  std::optional<UninitializedPeer> Take(RegionId region);

  // Forgets the peers that have no log and have not been sent a message for a long time.
  void ExpireIdle();
  // Returns the peers that have a log and are not being opened.
  std::vector<std::pair<RegionId, PeerId>> WaitingWithLog() const;
  bool AnyHasLog() const;

 private:
  // Returns whether a waiting peer is about to claim some keys of `region` for an older snapshot.
  bool AwaitsOlderSnapshot(const Region& region, const RegionMap& ranges) const;

  const Clock& clock_;
  std::map<RegionId, UninitializedPeer> peers_;
  std::set<RegionId> with_snapshot_;  // The peers that were added with a `snapshot_region`.
};

}  // namespace rutile::store
