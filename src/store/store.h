#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "store/apply/apply_queue.h"
#include "store/disk/disk_guard.h"
#include "store/liveness/store_heartbeat.h"
#include "store/liveness/transfer_reason.h"
#include "store/load_samples.h"
#include "store/log/log_memory.h"
#include "store/log/log_metrics.h"
#include "store/read/read_delegate.h"
#include "store/read/read_view.h"
#include "store/region_access.h"
#include "store/replica/replica_host.h"
#include "store/replica/replica_requests.h"
#include "store/replica/replica_status.h"
#include "store/request_header.h"
#include "store/store_deps.h"
#include "store/store_observer.h"
#include "store/store_watcher.h"
#include "store/traffic.h"
#include "wal/log_streams.h"

namespace rutile::store {

class DamageRepair;
class DiskMonitor;
class LocalReader;
class LogLimiter;
class MembershipExchange;
class RegionBoundaries;
class ReplicaCreator;
class ReplicaDestroyer;
class ReplicaRegistry;
class ReplicaRuntime;
class SnapshotManager;
class UnsafeRecovery;
class WatcherList;

// The regions of one node. It corresponds to TiKV's raftstore.
//
// Store is a facade. It owns what the replicas share, validates writes, and routes client requests,
// messages from other stores and the replicas' own calls (ReplicaHost) to a replica or to one of
// these components:
//
//   ReplicaRegistry      records the replicas, their key ranges and the tombstones
//   ReplicaRuntime       constructs replicas and binds them to executors
//   ReplicaCreator       creates replicas for messages, splits and re-replication
//   ReplicaDestroyer     removes replicas from the disk
//   MembershipExchange   lets stale and uninitialized peers learn their region's descriptor
//   MergeHandover        passes the keys of a merge source to its target
//   LocalReader          serves reads
//   LogLimiter           bounds the size of the Raft logs
//   SnapshotManager      sends and receives snapshots
//   DamageRepair         gets rid of damaged SSTs
//   UnsafeRecovery       recovers regions that have lost their quorum
//
// Thread-safe. Call Start() once. Call Stop() before the executors are shut down, and destroy the
// store only after they have stopped.
class Store final : public RegionAccess, private ReplicaHost {
 public:
  using Options = StoreOptions;
  using Executors = StoreExecutors;
  using Deps = StoreDeps;
  using Observer = StoreObserver;
  using Watcher = StoreWatcher;

  // Opens the store and creates the replicas of the regions in the engine. `opened` is the
  // recovered Raft log. `initial` lists the regions of a new cluster; those that the store already
  // knows are skipped.
  static Result<std::unique_ptr<Store>> Open(Options options, Deps deps,
                                             wal::LogStreams::Opened opened,
                                             const std::vector<Region>& initial, Observer observer);
  ~Store() override;
  Store(const Store&) = delete;
  Store& operator=(const Store&) = delete;

  void Start();
  // Stops serving requests.
  void Stop();

  // RegionAccess.
  StoreId id() const override { return options_.id; }
  const Clock& clock() const override { return deps_.clock; }
  Logger& logger() const override { return deps_.logger; }
  void Watch(std::weak_ptr<Watcher> watcher) override;
  void SetReadAdmission(std::weak_ptr<ReadAdmission> admission) override;
  void Write(const RequestHeader& header, Command command, WriteDone done,
             Task on_step_down = {}) override;
  void Read(const RequestHeader& header, Reader reader,
            std::string admission_request = {}) override;
  bool ReadApplied(const RequestHeader& header, Reader& reader) override;
  void CatchUp(RegionId region, UniqueFunction<void(std::optional<RegionError>)> done) override;
  std::optional<LeaseState> GetLeaseState(RegionId region) const override;
  std::optional<LeaseState> SeekRegion(std::string_view key) const override;
  std::vector<LeaseState> ListLeaseStates(RegionId after = {},
                                          std::size_t limit = SIZE_MAX) const override;
  std::vector<LeaseState> ListLeaderLeaseStates() const override;
  std::vector<RegionId> ListActiveSince(std::uint64_t* cursor) override;
  std::uint64_t changes() const override;
  Region LastKnownDescriptor(RegionId region) const override;
  std::optional<std::uint64_t> RecordsChanged(RegionId region) const override;
  bool IsRebuilding() const override;
  void SendDatagram(StoreId to, const Datagram& datagram) override;
  admission::BackgroundPacer& pacer() override { return pacer_; }
  TaskPool& read_pool() const { return *deps_.executors.reads; }
  bool AdmitBulkWrite(std::uint64_t bytes) override;
  bool HasDiskSpace(RegionId region, bool uses_reserve) const override;
  Duration LongestLogWait() const override { return logs_->LongestWait(); }

  // Works like Write(), but proposes bytes that the group's own state machine understands.
  void WritePayload(const RequestHeader& header, std::string payload, WriteDone done,
                    Task on_step_down);
  // This overload has no step-down callback.
  void WritePayload(const RequestHeader& header, std::string payload, WriteDone done);

  // These two count only user regions, not the placement group.
  std::size_t CountLeaders() const;
  std::size_t CountReplicas() const;
  // Returns the number of reads and writes since the last call, for each region that had any.
  std::map<RegionId, std::uint64_t> TakeRequests();
  // Returns the traffic since the last call, for each region that had any.
  std::map<RegionId, Traffic> TakeTraffic();
  LoadSamples& samples() { return samples_; }
  // Passes a descriptor that was applied on some store to the region's replica here, which destroys
  // itself if the descriptor shows that it was removed.
  void OnDescriptorLearned(Region region);
  void TransferLeadership(RegionId region, PeerId to,
                          TransferReason reason = TransferReason::kRequest);
  UnsafeRecovery& unsafe_recovery() { return *unsafe_recovery_; }
  // Changes the region's membership by all of `steps` or none (see PlanChange). The ids of new
  // peers must be freshly allocated by placement. `done` runs on an executor of the store, or
  // immediately.
  void ChangeMembers(const RequestHeader& header, std::vector<MemberStep> steps, ChangeDone done);
  // Splits a user region; see SplitRequest.
  void Split(const RequestHeader& header, SplitRequest request);
  // Proposes one step of a merge to the log of `region`.
  void Merge(RegionId region, MergeRequest request);
  // Collects the status of every replica. `done` runs on the executor of the last one to reply.
  void CollectStatus(UniqueFunction<void(std::vector<ReplicaStatus>)> done);
  // Like the above, for those of `regions` that have a replica here.
  void CollectStatus(const std::vector<RegionId>& regions,
                     UniqueFunction<void(std::vector<ReplicaStatus>)> done);
  // Collects the status of one replica. `done` runs on its executor, or immediately with no status
  // if the region has no replica here.
  void CollectStatus(RegionId region, UniqueFunction<void(std::optional<ReplicaStatus>)> done);
  // Gives the callback a view of the region's data at exactly the applied index `at`; see
  // ApplyQueue::PushViewRequest(). Does nothing unless `peer` is the replica here.
  void InspectAtIndex(RegionId region, PeerId peer, Index at, ApplyQueue::ViewCallback callback);

  const StoreLiveness& liveness() const { return *liveness_; }
  const DiskGuard& disk() const { return disk_; }
  const DiskMonitor& disk_monitor() const { return *disk_monitor_; }
  const wal::LogStreams& logs() const { return *logs_; }
  const LogMemory& log_memory() const { return log_memory_; }
  const LogMetrics& log_metrics() const { return log_metrics_; }
  const LongReads& long_reads() const;
  const SnapshotManager& snapshots() const { return *snapshots_; }
  LogTotals log_totals() const;
  // Returns one line for each piece of disk damage that has not been repaired yet.
  std::vector<std::string> damage() const;
  // Reports that the data of `peer` differed from the majority's at index `at`. If the peer is here
  // and has not installed a snapshot since, it is rebuilt as if its data were damaged.
  void OnConsistencyCheckFailed(RegionId region, PeerId peer, Index at);

 private:
  Store(Options options, Deps deps, std::unique_ptr<wal::LogStreams> logs, Observer observer);

  // Finishes construction. `boundaries` is what the engine knows of the regions' key ranges.
  void CreateComponents(std::shared_ptr<RegionBoundaries> boundaries);
  // Decodes and routes a message from another store. Runs on a thread of the transport.
  void Receive(StoreId from, std::string_view bytes);
  void ReceiveLeasePromiseQuery(StoreId from, LeasePromiseQuery query);
  void ReleaseLog(RegionId region, Index index);
  // Runs periodically on the background executor.
  void Maintain();

  // ReplicaHost.
  void Send(StoreId to, std::string message) override;
  void SendSnapshot(RegionId region, PeerId from, const Peer& to, Term term) override;
  void DropSnapshot(RegionId region, PeerId to) override;
  void OnFailure(const Status& status) override;
  void OnActive(RegionId region, std::uint64_t* recorded_in) override;
  void OnStateChanged(const Replica& replica) override;
  void OnReplicaStopped(const Replica& replica) override;
  void OnRegionApplied(const Region& region, const std::vector<Region>& children,
                       bool leads) override;
  void AcquireRange(RangeExpansion expansion, Executor& executor,
                    UniqueFunction<void(RangeTransfer)> done) override;
  void OnMergeSourceStopped(RegionId target, RangeTransfer result) override;
  void OnMergeCommitted(const Region& source) override;
  bool IsAwaitingMergeSource(const PendingMerge& merge) const override;
  void CampaignInChildren(const std::vector<RegionId>& children) override;
  std::vector<Region> RegionsSplitSince(const RegionEpoch& known,
                                        const Region& region) const override;
  std::string AdmitRead(RegionId region, std::string_view admission_request) override;
  void NotifyRemovedPeer(StoreId to, PeerId peer, const Region& region) override;
  void QueryMembership(RegionId region, PeerId self, const std::vector<StoreId>& stores) override;
  void OnRetired(PeerId self, const Region& applied, const Region& last, bool is_removed) override;
  void OnStuck(RegionId region) override;
  void OnReadyToRebuild(const Region& applied, PeerId self, const raft::HardState& state) override;

  const Options options_;
  const Deps deps_;
  Observer observer_;

  // The replicas use these, so they must be declared before the components that hold replicas.
  const std::unique_ptr<wal::LogStreams> logs_;
  DiskGuard disk_;
  std::unique_ptr<DiskMonitor> disk_monitor_;
  std::unique_ptr<StoreLiveness> liveness_;
  LogMemory log_memory_;
  LogMetrics log_metrics_;
  LoadSamples samples_;
  admission::BackgroundPacer pacer_{deps_.clock, deps_.executors.cpus};

  // The components are never null after construction. They refer to each other, but their
  // destructors do not, so only one thing matters for their order: the registry releases the
  // replicas before the components that the replicas use are destroyed.
  std::unique_ptr<LocalReader> reader_;
  std::unique_ptr<ReplicaRuntime> runtime_;
  std::unique_ptr<LogLimiter> log_limiter_;
  std::unique_ptr<SnapshotManager> snapshots_;
  std::unique_ptr<DamageRepair> repair_;
  std::unique_ptr<ReplicaDestroyer> destroyer_;
  std::unique_ptr<MembershipExchange> membership_;
  std::unique_ptr<ReplicaCreator> creator_;
  std::unique_ptr<UnsafeRecovery> unsafe_recovery_;
  std::unique_ptr<WatcherList> watchers_;
  std::unique_ptr<ReplicaRegistry> registry_;
};

}  // namespace rutile::store
