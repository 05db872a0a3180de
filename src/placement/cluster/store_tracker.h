#pragma once

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "base/time.h"
#include "env/env.h"
#include "placement/cluster/cluster_version.h"
#include "placement/cluster/labels.h"
#include "placement/cluster/membership.h"
#include "placement/cluster/route_table.h"
#include "placement/cluster/store_heartbeat.h"
#include "placement/group/raft_group.h"
#include "placement/state.h"
#include "placement/tso/clock_sync.h"

namespace rutile::placement {

// Stands for the version of a build that does not report its version.
inline constexpr char kOlderRutileVersion[] = "older";

// Everything that this node knows about a store.
struct StoreStatus {
  StoreInfo info = {};
  StoreState state = StoreState::kServing;
  // The time since its last region report, which is part of every heartbeat round. It is absent if
  // there was none since this node started.
  std::optional<Duration> heartbeat_age = {};
  // How far its wall clock is ahead of the others, if that is beyond the tolerance.
  std::optional<Duration> clock_skew = {};
  StoreHeartbeat heartbeat = {};  // Its last store heartbeat.
  Labels labels = {};             // Its labels in effect; see StoreLabels.

  // Returns the labels that the store was started with, if its last heartbeat is recent.
  std::optional<Labels> ConfiguredLabels() const;
  // Returns the release of Rutile that the store ran when it last reported, or kOlderRutileVersion.
  // The result is empty if the store has not announced its process since this node started.
  std::string RutileVersion() const;
};

// The highest cluster version that all stores support.
struct VersionAgreement {
  std::uint64_t version = cluster_version::kFirst;
  // The name of a node with the lowest version. It is empty if all nodes support the newest.
  std::string held_by = {};
  // False if that node has not reported yet, so that its version is only assumed.
  bool is_known = true;
  // True if `version` is that of a stored upgrade hold, which outlasts the nodes.
  bool is_on_hold = false;

  // Returns the error message for an operation that needs a higher version.
  std::string ExplainBelow(std::uint64_t needed) const;
};

// Keeps the latest heartbeats of each store, and derives from them whether the stores are up and
// which cluster version they support. Every node has its own tracker, and nothing is persisted.
//
// Thread-safe.
class StoreTracker {
 public:
  // The references must outlive the object.
  StoreTracker(const RaftGroup& group, const Membership& membership, const ClockSync& clock_sync,
               const Clock& clock)
      : group_(group), membership_(membership), clock_sync_(clock_sync), clock_(clock) {}

  // Returns true if the sender may have missed region reports, because it has restarted or was
  // disconnected.
  bool OnStoreHeartbeat(const StoreHeartbeat& heartbeat, Instant now);
  void OnRegionReport(const StoreInfo& sender, Instant now);

  // Returns the stores of the cluster, sorted by id. `with_tombstones` includes tombstones.
  std::vector<StoreStatus> Stores(bool with_tombstones) const;
  // Returns the stores that have sent this node a region report, whether registered or not.
  std::vector<StoreInfo> Reporters() const;
  std::size_t CountReporters() const;
  // Returns whether reports arrive from the route's leader and from a quorum of its voters. If so,
  // this node would learn of a change to the route, including the election of another leader.
  bool HearsFromRegion(const Route& route) const;
  // Returns whether any store has reported transactional keys since this node started.
  bool HasTransactionalKeys() const { return has_transactional_keys_.load(); }

  // A store whose version is unknown counts as supporting only the first one.
  VersionAgreement AgreedVersion() const;
  // Leaves `store` out of AgreedVersion() until it reports again.
  void ExcludeFromAgreement(StoreId store);

 private:
  struct LastReport {
    StoreInfo sender = {};
    Instant at = {};
  };
  struct LastHeartbeat {
    StoreHeartbeat heartbeat = {};
    Instant at = {};
  };

  const RaftGroup& group_;
  const Membership& membership_;
  const ClockSync& clock_sync_;
  const Clock& clock_;

  std::atomic<bool> has_transactional_keys_ = false;
  mutable Mutex mutex_;
  // A store of the first release sends region reports but no store heartbeats.
  std::map<StoreId, LastReport> reports_ GUARDED_BY(mutex_);
  std::map<StoreId, LastHeartbeat> heartbeats_ GUARDED_BY(mutex_);
  // The stores whose removal was requested at a cluster version that cannot record it yet.
  std::set<StoreId> excluded_ GUARDED_BY(mutex_);
};

}  // namespace rutile::placement
