#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "base/ids.h"
#include "base/mutex.h"
#include "env/env.h"
#include "placement/cluster/membership.h"
#include "placement/cluster/region_directory.h"
#include "placement/cluster/region_heartbeats.h"
#include "placement/cluster/region_report.h"
#include "placement/cluster/store_heartbeat.h"
#include "placement/cluster/store_tracker.h"
#include "placement/group/proposer.h"
#include "placement/group/raft_group.h"
#include "placement/tso/clock_sync.h"
#include "placement/tso/cluster_clock.h"

namespace rutile::placement {

// Exchanges store and region heartbeats with the other nodes.
//
// Unlike TiKV, which reports only to PD's leader, every node sends its heartbeats to all nodes, so
// any member can answer route lookups and a new leader has nothing to learn. Each round consists of
// a store heartbeat and a report with the regions that have changed and a rotating share of the
// others. A node that has restarted or reconnected gets all regions immediately. Incoming
// heartbeats, including this node's own, update the StoreTracker, the RegionDirectory and the
// ClockSync.
//
// Thread-safe, except for Broadcast(). Nothing blocks.
class Heartbeats {
 public:
  // The store that the heartbeats describe. Implementations are thread-safe.
  class LocalStore {
   public:
    virtual ~LocalStore() = default;
    // These four are the methods of store::Store with the same names.
    virtual std::optional<store::LeaseState> GetLeaseState(RegionId region) const = 0;
    virtual std::vector<store::LeaseState> ListLeaseStates(RegionId after,
                                                           std::size_t limit) const = 0;
    virtual std::vector<store::LeaseState> ListLeaderLeaseStates() const = 0;
    virtual std::size_t CountReplicas() const = 0;
    // Sets the fields of `heartbeat` that describe the disk.
    virtual void DescribeDisk(StoreHeartbeat* heartbeat) const = 0;
    // Sends a message on kChannel. It may be lost.
    virtual void Send(StoreId to, std::string payload) = 0;
  };

  // The constant fields of the store heartbeat; see StoreHeartbeat.
  struct Options {
    Labels labels = {};
    bool is_encrypted = false;
    std::uint64_t cluster_version = cluster_version::kNewest;
    // It receives the fence revision of each store heartbeat, on any thread.
    std::function<void(std::uint64_t)> on_fence_revision = [](std::uint64_t) {};
  };

  // These must outlive the object and the tasks that it posts.
  struct Deps {
    LocalStore& store;
    const RaftGroup& group;
    Proposer& proposer;
    Membership& membership;
    StoreTracker& stores;
    RegionDirectory& regions;
    ClockSync& clock_sync;
    const ClusterClock& clock;
    Executor& executor;
    std::uint64_t process = 0;  // A random number that identifies this process.
  };

  // The datagram channel of heartbeats.
  static constexpr std::uint8_t kChannel = 1;

  Heartbeats(Options options, const Deps& deps);

  // Sends a regular round of heartbeats. The owner calls it periodically on the executor.
  void Broadcast() { SendRound(/*is_regular=*/true); }
  // Reports a region whose leader or epoch has changed without waiting for the next regular round.
  void ReportSoon(RegionId region);

  // These set fields of all later store heartbeats.
  void SetStatusAddress(std::string address);
  void SetLoad(const NodeLoad& load);
  void ReportTransactionalKeys();
  void SetGcLife(Duration life_time);
  // Announces the process immediately, and in all later store heartbeats.
  void SetProcessInfo(ProcessInfo process);
  ProcessInfo process_info() const;
  // Announces immediately that this node is shutting down.
  void AnnounceShutdown();

  // These send all nodes the sizes, or the requests per second, of regions that are led here.
  void ReportSizes(const RegionNumbers& kib);
  void ReportLoads(const RegionNumbers& requests);
  // Asks the scheduler, wherever it runs, to spread the regions' replicas over random stores.
  void Scatter(const std::vector<RegionId>& regions);
  // Notifies a store that it is a tombstone, which makes its node stop permanently.
  void NotifyRemoved(StoreId store);

  // Handles a message that has arrived on kChannel. Unknown kinds of messages are ignored.
  void OnReport(std::string_view payload);

 private:
  void SendRound(bool is_regular);
  std::vector<store::LeaseState> SelectRegions(bool is_regular);
  StoreHeartbeat NextStoreHeartbeat();
  void SendStoreHeartbeat();
  void SendStats(RegionStats::Kind kind, const RegionNumbers& values);
  void SendFullReport(StoreId to);
  void SendToOthers(const std::string& payload);

  void HandleStoreHeartbeat(const StoreHeartbeat& heartbeat);
  // Passes the heartbeat's times to ClockSync, and answers a node that lacks the cluster time.
  void HandleTimes(const StoreHeartbeat& heartbeat, Instant now);
  // Returns false if `payload` is another kind of message.
  bool HandleStats(std::string_view payload);
  void HandleRegionReport(std::string_view payload);
  // On the leader, proposes the store's record unless the replicated state already has it.
  void RegisterStore(const StoreInfo& info);
  // Does the same for the labels that the store was started with.
  void RegisterLabels(const StoreHeartbeat& heartbeat);
  // Proposes `command` unless another registration of the store is in flight.
  void Register(StoreId store, const Command& command);

  const StoreInfo& self() const { return deps_.membership.self(); }

  const Options options_;
  const Deps deps_;
  const std::uint64_t process_;  // See StoreHeartbeat::process.

  // The next rotating share starts after this region. It is used only on the executor.
  RegionId rotation_cursor_ = {};

  mutable Mutex mutex_;
  RegionHeartbeatQueue changed_regions_ GUARDED_BY(mutex_);
  // True from ReportSoon() until the next round, so that a burst of changes posts only one task.
  bool is_round_scheduled_ GUARDED_BY(mutex_) = false;
  std::string status_address_ GUARDED_BY(mutex_);
  ProcessInfo process_info_ GUARDED_BY(mutex_);
  NodeLoad load_ GUARDED_BY(mutex_);
  Duration gc_life_ GUARDED_BY(mutex_) = {};
  bool is_stopping_ GUARDED_BY(mutex_) = false;
  bool has_transactional_keys_ GUARDED_BY(mutex_) = false;
  // The stores for which a registration is in flight.
  std::set<StoreId> registering_ GUARDED_BY(mutex_);
};

}  // namespace rutile::placement
